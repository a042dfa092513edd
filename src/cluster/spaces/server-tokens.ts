/**
 * Tokens that authenticate server-to-server RPCs. They expire after minutes by the cluster's median clock, so a server
 * with a skewed clock can still store objects.
 */
import type { MemberState } from '../member/index.ts'
import { isRootToken, rootToken } from '../member/index.ts'

export type ServerTokens = {
  /** Issues a token that identifies the caller as a server of this cluster. */
  readonly serverToken: () => string
  /** Verifies a server token. Only servers may access the object metadata space. */
  readonly isServer: (token: string | undefined) => boolean
}

export function createServerTokens({ options, clocks }: Pick<MemberState, 'options' | 'clocks'>): ServerTokens {
  return {
    serverToken: () => rootToken(clocks.agreed, options.clusterKey),
    isServer: (token) => token !== undefined && isRootToken(clocks.agreed, options.clusterKey, token),
  }
}
