/**
 * Skein's own auth tokens. They are signed with the cluster key, so any server accepts them without a log entry, even
 * after a restart.
 *
 * As in etcd, a token expires when idle. Each server tracks that separately, starting from the issue time by the
 * cluster's median clock.
 *
 * Format, in hex: signature (16 bytes), space generation u64 (0 for all spaces), issuer u32, password revision u32, issue
 * time u64 (ms), user name. The issuer is a part of the cluster's identity, or 0: a restore keeps the cluster key, may
 * keep the generation, and reuses password revisions.
 */
import type { ClusterId, Result } from '../../../platform/base/index.ts'
import {
  concatBytes,
  fromHex,
  memoizeRecent,
  ok,
  SERVER_DEFAULTS,
  strictText,
  toHex,
  utf8,
} from '../../../platform/base/index.ts'
import { equalProofs, signToken } from '../../../replication/transport/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { TokenClock } from './token-time.ts'
import type { Keyring } from './keyring.ts'

/** The default of etcd's `--auth-token-ttl`. */
export const TOKEN_TTL_MS: number = SERVER_DEFAULTS.authTokenTtlMs
/** Size of the LRU cache of each token's last use. An evicted token's expiry is counted from its issue time. */
const MAX_CACHED = 20_000
/** Each server uses one root token at a time. */
const MAX_ROOT_TOKENS = 256
const SIGNATURE_BYTES = 16
const HEADER_BYTES = 24
const ALL_SPACES = 0n

export type Holder = {
  readonly name: string
  /**
   * The revision of the password used to log in. Undefined if a certificate or another server authenticated the user.
   */
  readonly passwordRevision: number | undefined
  /** The auth revision at issue, for tokens that the next change of users or roles invalidates. */
  readonly revision?: number
}

export interface Tokens {
  /**
   * Issues a token. `revision` is the current auth revision. Errors: authentication-failed, if this server cannot sign.
   */
  issue(holder: Holder & { readonly revision: number }): Result<string>
  /** The token's user, or undefined if it is forged, expired or for another space. */
  holderOf(token: string): Holder | undefined
}

export type TokenIssuer = {
  /** The cluster's identity, once this server knows it. */
  readonly identity: () => bigint | undefined
}

/** An identity is odd, so only an unknown one has the tag 0. */
export const tagOf = ({ identity }: TokenIssuer): number => Number(BigInt.asUintN(32, identity() ?? 0n))

export const isOtherIssuer = (issuer: TokenIssuer, tag: unknown): boolean =>
  (tag ?? 0) !== 0 && tagOf(issuer) !== 0 && tag !== tagOf(issuer)

type Clocks = { readonly clock: Pick<World['clock'], 'wallMs'> }

const isRecent = (issuedMs: number, ttlMs: number, clock: Pick<TokenClock, 'readings'>): boolean =>
  clock.readings().some((nowMs) => Math.abs(nowMs - issuedMs) <= ttlMs)

export function createTokens(
  clock: TokenClock & Pick<World['clock'], 'monotonicMs'>,
  keys: Keyring,
  generation: ClusterId,
  ttlMs: number,
  issuer: TokenIssuer,
): Tokens {
  const lastUses = new Map<string, { readonly holder: Holder; readonly tag: number; readonly usedMs: number }>()
  return {
    issue: (holder) => ok(issueToken({ clock }, keys.signing, generation, holder, tagOf(issuer))),
    holderOf(token) {
      const nowMs = clock.monotonicMs()
      const cached = lastUses.get(token)
      lastUses.delete(token)
      // The identity may have become known since the token was cached.
      if (cached !== undefined && isOtherIssuer(issuer, cached.tag)) return undefined
      if (cached !== undefined && nowMs - cached.usedMs <= ttlMs) {
        // Reinsert the token, so that the Map's insertion order is LRU order.
        lastUses.set(token, { ...cached, usedMs: nowMs })
        return cached.holder
      }
      const opened = openToken(keys, generation, token)
      if (opened === undefined || !isRecent(opened.issuedMs, ttlMs, clock)) return undefined
      if (isOtherIssuer(issuer, opened.tag)) return undefined
      if (lastUses.size >= MAX_CACHED) for (const oldest of lastUses.keys()) if (lastUses.delete(oldest)) break
      lastUses.set(token, { holder: opened.holder, tag: opened.tag, usedMs: nowMs })
      return opened.holder
    },
  }
}

/** Issues a root token for all spaces. This grants nothing new: the cluster key already allows acting as a member. */
export function rootToken(clocks: Clocks, clusterKey: Uint8Array): string {
  return issueToken(clocks, clusterKey, ALL_SPACES, { name: 'root', passwordRevision: undefined })
}

/** Returns a check for unexpired root tokens signed with the cluster key. It verifies each token's signature once. */
export function rootTokenCheck(
  clock: Pick<TokenClock, 'readings'>,
  keys: Keyring,
  ttlMs: number = TOKEN_TTL_MS,
): (token: string) => boolean {
  const issuedMsOf = memoizeRecent(MAX_ROOT_TOKENS, (token: string) => {
    const opened = openToken(keys, ALL_SPACES as ClusterId, token)
    return opened?.holder.name === 'root' ? opened.issuedMs : undefined
  })
  return (token) => {
    const issuedMs = issuedMsOf(token)
    return issuedMs !== undefined && isRecent(issuedMs, ttlMs, clock)
  }
}

export function issueToken(
  { clock }: Clocks,
  clusterKey: Uint8Array,
  generation: bigint,
  holder: Holder,
  tag = 0,
): string {
  const header = new DataView(new ArrayBuffer(HEADER_BYTES))
  header.setBigUint64(0, generation)
  header.setUint32(8, tag)
  header.setUint32(12, holder.passwordRevision ?? 0)
  header.setBigUint64(16, BigInt(Math.floor(clock.wallMs())))
  const body = concatBytes([new Uint8Array(header.buffer), utf8(holder.name)])
  return toHex(concatBytes([signToken(clusterKey, body).subarray(0, SIGNATURE_BYTES), body]))
}

function openToken(
  keys: Keyring,
  generation: ClusterId,
  token: string,
): { readonly holder: Holder; readonly issuedMs: number; readonly tag: number } | undefined {
  const bytes = fromHex(token)
  if (bytes === undefined || bytes.length <= SIGNATURE_BYTES + HEADER_BYTES) return undefined
  const body = bytes.subarray(SIGNATURE_BYTES)
  const signature = bytes.subarray(0, SIGNATURE_BYTES)
  const isSignedBy = (key: Uint8Array): boolean =>
    equalProofs(signToken(key, body).subarray(0, SIGNATURE_BYTES), signature)
  if (!keys.verify('token', isSignedBy)) return undefined
  const header = new DataView(body.buffer, body.byteOffset, HEADER_BYTES)
  const name = strictText(body.subarray(HEADER_BYTES))
  const tokenGeneration = header.getBigUint64(0)
  if (name === undefined || (tokenGeneration !== generation && tokenGeneration !== ALL_SPACES)) return undefined
  const revision = header.getUint32(12)
  const holder = { name, passwordRevision: revision === 0 ? undefined : revision }
  return { holder, tag: header.getUint32(8), issuedMs: Number(header.getBigUint64(16)) }
}
