/**
 * Makes and checks the tokens that say which user calls. They are signed with the cluster key, so every server accepts
 * what another one has issued, without an entry in the log and also after a restart.
 *
 * As in etcd, a token ends if a server has not seen it for some minutes. Each server measures that by itself. When it
 * sees a token for the first time, it knows only when the token was issued, by the time on which most servers agree.
 *
 * Format, in hex: signature (16 bytes), life of the space u64 (0 for all spaces), revision of the password u64, time of
 * issue u64 (ms), name.
 */
import type { ClusterId, Result } from '../../../platform/base/index.ts'
import { concatBytes, fromHex, ok, strictText, toHex, utf8 } from '../../../platform/base/index.ts'
import { equalProofs, signToken } from '../../../replication/transport/index.ts'
import type { World } from '../../../platform/world/index.ts'

/** The default of etcd's `--auth-token-ttl`. */
export const TOKEN_TTL_MS = 300_000
/** The largest number of tokens whose last use is remembered. For others, only the time of issue counts. */
const MAX_SEEN = 20_000
const SIGNATURE_BYTES = 16
const HEAD_BYTES = 24
const ALL_SPACES = 0n

export type Holder = {
  readonly name: string
  /** Undefined if the user did not log in with a password, but was recognised by another server or by a certificate. */
  readonly passwordRevision: number | undefined
  /** The revision of users and roles when the token was issued, if the token ends with their next change. */
  readonly revision?: number
}

export interface Tokens {
  /**
   * Makes a token. `revision` is the present one of users and roles. Failures: authentication-failed, if this server
   * cannot sign tokens.
   */
  issue(holder: Holder & { readonly revision: number }): Result<string>
  /**
   * Returns the holder of a token. Returns undefined if the token is forged, belongs to another space, or has ended.
   */
  holderOf(token: string): Holder | undefined
}

type Clocks = { readonly clock: Pick<World['clock'], 'wallMs'> }

export function createTokens(
  { clock }: Pick<World, 'clock'>,
  clusterKey: Uint8Array,
  life: ClusterId,
  ttlMs: number,
): Tokens {
  const seen = new Map<string, { readonly holder: Holder; readonly usedMs: number }>()
  return {
    issue: (holder) => ok(issueToken({ clock }, clusterKey, life, holder)),
    holderOf(token) {
      const nowMs = clock.monotonicMs()
      const known = seen.get(token)
      seen.delete(token)
      if (known !== undefined && nowMs - known.usedMs <= ttlMs) {
        // A Map keeps the order of insertion. So the token that was not used for the longest time stays first, and is
        // forgotten first.
        seen.set(token, { holder: known.holder, usedMs: nowMs })
        return known.holder
      }
      const opened = openToken(clusterKey, life, token)
      if (opened === undefined || Math.abs(clock.wallMs() - opened.issuedMs) > ttlMs) return undefined
      if (seen.size >= MAX_SEEN) for (const oldest of seen.keys()) if (seen.delete(oldest)) break
      seen.set(token, { holder: opened.holder, usedMs: nowMs })
      return opened.holder
    },
  }
}

/**
 * Makes a token that gives all rights in all spaces. It takes the cluster key, with which a program could be a member
 * as well.
 */
export function rootToken(clocks: Clocks, clusterKey: Uint8Array): string {
  return issueToken(clocks, clusterKey, ALL_SPACES, { name: 'root', passwordRevision: undefined })
}

/** Returns whether a program with the cluster key has made this token recently. */
export function isRootToken({ clock }: Clocks, clusterKey: Uint8Array, token: string): boolean {
  const opened = openToken(clusterKey, ALL_SPACES as ClusterId, token)
  return opened?.holder.name === 'root' && Math.abs(clock.wallMs() - opened.issuedMs) <= TOKEN_TTL_MS
}

export function issueToken({ clock }: Clocks, clusterKey: Uint8Array, life: bigint, holder: Holder): string {
  const head = new DataView(new ArrayBuffer(HEAD_BYTES))
  head.setBigUint64(0, life)
  head.setBigUint64(8, BigInt(holder.passwordRevision ?? 0))
  head.setBigUint64(16, BigInt(Math.floor(clock.wallMs())))
  const body = concatBytes([new Uint8Array(head.buffer), utf8(holder.name)])
  return toHex(concatBytes([signToken(clusterKey, body).subarray(0, SIGNATURE_BYTES), body]))
}

function openToken(
  clusterKey: Uint8Array,
  life: ClusterId,
  token: string,
): { readonly holder: Holder; readonly issuedMs: number } | undefined {
  const bytes = fromHex(token)
  if (bytes === undefined || bytes.length <= SIGNATURE_BYTES + HEAD_BYTES) return undefined
  const body = bytes.subarray(SIGNATURE_BYTES)
  const signature = signToken(clusterKey, body).subarray(0, SIGNATURE_BYTES)
  if (!equalProofs(signature, bytes.subarray(0, SIGNATURE_BYTES))) return undefined
  const head = new DataView(body.buffer, body.byteOffset, HEAD_BYTES)
  const name = strictText(body.subarray(HEAD_BYTES))
  const valid = head.getBigUint64(0)
  if (name === undefined || (valid !== life && valid !== ALL_SPACES)) return undefined
  const revision = Number(head.getBigUint64(8))
  const holder = { name, passwordRevision: revision === 0 ? undefined : revision }
  return { holder, issuedMs: Number(head.getBigUint64(16)) }
}
