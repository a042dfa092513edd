/**
 * Tokens that authenticate server-to-server RPCs. They expire after minutes by the cluster's median clock, so a server
 * with a skewed clock can still store objects.
 */
import { rootToken, rootTokenCheck, type MemberState } from '../member/index.ts'

/** A token is reused for this long, so that neither side computes an HMAC for each RPC. */
const REUSE_MS = 10_000

export type ServerTokens = {
  /** Issues a token that identifies the caller as a server of this cluster. */
  readonly serverToken: () => string
  /** Verifies a server token. Only servers may access the object metadata space. */
  readonly isServer: (token: string | undefined) => boolean
  /** Like `isServer`, but also true after the token has expired, so it must grant nothing. */
  readonly wasServer: (token: string | undefined) => boolean
}

export function createServerTokens({ keys, clocks }: Pick<MemberState, 'keys' | 'clocks'>): ServerTokens {
  const isRootToken = rootTokenCheck(clocks, keys)
  const wasRootToken = rootTokenCheck(clocks, keys, Number.POSITIVE_INFINITY)
  let current = { token: '', issuedMs: Number.NEGATIVE_INFINITY }
  return {
    serverToken() {
      const nowMs = clocks.agreed.clock.wallMs()
      if (Math.abs(nowMs - current.issuedMs) > REUSE_MS)
        current = { token: rootToken(clocks.agreed, keys.signing), issuedMs: nowMs }
      return current.token
    },
    isServer: (token) => token !== undefined && isRootToken(token),
    wasServer: (token) => token !== undefined && wasRootToken(token),
  }
}
