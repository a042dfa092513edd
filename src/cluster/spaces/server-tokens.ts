/**
 * The tokens by which servers recognise each other at their ports. They are valid for minutes, by the median of the
 * members' clocks. So a server whose own clock is wrong goes on keeping files.
 */
import type { MemberState } from '../member/index.ts'
import { isRootToken, rootToken } from '../member/index.ts'

export type ServerTokens = {
  /** Returns a token that shows other servers that a server of the cluster asks. */
  readonly serverToken: () => string
  /** Returns whether a server of this cluster asks. Only servers may use the space for files. */
  readonly isServer: (token: string | undefined) => boolean
}

export function createServerTokens({ options, clocks }: Pick<MemberState, 'options' | 'clocks'>): ServerTokens {
  return {
    serverToken: () => rootToken(clocks.agreed, options.clusterKey),
    isServer: (token) => token !== undefined && isRootToken(clocks.agreed, options.clusterKey, token),
  }
}
