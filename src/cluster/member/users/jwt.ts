/**
 * JWT auth tokens (RFC 7519), like etcd's `--auth-token jwt`. The operator supplies the keys, so other programs can
 * verify or issue tokens. As in etcd, a token carries the auth revision, and any change of users or roles invalidates
 * it.
 *
 * Beside etcd's claims, `cluster` keeps a token from outliving a restore, which winds the auth revision back. Spaces other
 * than `default` have their own users, so their tokens add `space`.
 */
import type { ClusterId, Result } from '../../../platform/base/index.ts'
import { err, failure, fromBase64, ok, strictText, toBase64, utf8 } from '../../../platform/base/index.ts'
import type { Signer, World } from '../../../platform/world/index.ts'
import { isOtherIssuer, tagOf, type Holder, type TokenIssuer, type Tokens } from './tokens.ts'
import type { JwtOptions } from '../types.ts'
import { hasExpired, type TokenClock } from './token-time.ts'

/** The default lifetime of a JWT, as in etcd. */
const TTL_MS = 300_000
/** Size of the cache of verified tokens. */
const MAX_VERIFIED = 20_000

export type JwtSigner = Signer & { readonly method: string; readonly ttlMs: number }

type Claims = {
  readonly username: string
  readonly revision: number
  readonly exp?: number
  readonly space?: string
  readonly cluster?: number
}
type VerifiedToken = {
  readonly holder: Holder
  readonly fromMs: number
  readonly untilMs: number
  readonly tag: unknown
}

const VERIFY_ONLY = err(
  failure(
    'authentication-failed',
    'cannot issue a JWT: this server has only the public key, so authenticate at one that has the private key',
    {
      etcd: 'ErrVerifyOnly',
    },
  ),
)

/** Loads the signing keys. Errors: invalid-request. */
export function openJwtSigner(
  { openSigner }: Pick<World, 'openSigner'>,
  { signMethod, privateKey, publicKey, ttlMs = TTL_MS }: JwtOptions,
): Result<JwtSigner> {
  if (openSigner === undefined)
    return err(failure('invalid-request', 'cannot use the option jwt: this platform has no support for signing keys'))
  if (!(ttlMs > 0)) return err(failure('invalid-request', `an auth token must last for more than 0 ms, not ${ttlMs}`))
  const keys = { ...(privateKey && { privateKey }), ...(publicKey && { publicKey }) }
  const signer = openSigner({ method: signMethod, ...keys })
  return signer.ok ? ok({ ...signer.value, method: signMethod, ttlMs }) : signer
}

/**
 * Issues JWTs, and also accepts Skein's own tokens, which servers use when forwarding calls and during a rolling switch
 * of token type. `generation` is undefined for `default`.
 */
export function createJwtTokens(
  clock: TokenClock,
  signer: JwtSigner,
  generation: ClusterId | undefined,
  simpleTokens: Tokens,
  issuer: TokenIssuer,
): Tokens {
  const space = generation?.toString(16)
  const verified = new Map<string, VerifiedToken>()
  const verify = (token: string): VerifiedToken | undefined => {
    const claims = openToken(signer, token)
    if (claims === undefined || claims['space'] !== space) return undefined
    const { username: name, revision, exp, iat, nbf } = claims
    if (typeof name !== 'string' || !isTime(revision)) return undefined
    const [until, ...since] = [exp ?? Number.POSITIVE_INFINITY, iat ?? 0, nbf ?? 0]
    if (typeof until !== 'number' || !since.every(isTime)) return undefined
    const holder = { name, passwordRevision: undefined, revision }
    return { holder, fromMs: Math.max(...since) * 1_000, untilMs: until * 1_000, tag: claims['cluster'] }
  }

  return {
    issue({ name, revision }) {
      if (signer.sign === undefined) return VERIFY_ONLY
      const exp = Math.floor((clock.wallMs() + signer.ttlMs) / 1_000)
      const cluster = tagOf(issuer)
      const claims: Claims = {
        username: name,
        revision,
        exp,
        ...(cluster !== 0 && { cluster }),
        ...(space !== undefined && { space }),
      }
      const body = `${encodePart({ alg: signer.method, typ: 'JWT' })}.${encodePart(claims)}`
      return ok(`${body}.${toBase64Url(signer.sign(utf8(body)))}`)
    },
    holderOf(token) {
      if (!token.includes('.')) return simpleTokens.holderOf(token)
      const entry = verified.get(token) ?? verify(token)
      if (entry === undefined || isOtherIssuer(issuer, entry.tag)) return undefined
      const readings = clock.readings()
      // Like etcd's, the tokens of this cluster have no issue time.
      const issuedMs = entry.fromMs > 0 ? entry.fromMs : entry.untilMs - signer.ttlMs
      const isExpired = hasExpired({ issuedMs, expiresMs: entry.untilMs }, readings)
      if (isExpired) verified.delete(token)
      else if (!verified.has(token)) {
        if (verified.size >= MAX_VERIFIED) for (const oldest of verified.keys()) if (verified.delete(oldest)) break
        verified.set(token, entry)
      }
      return !isExpired && readings.some((nowMs) => nowMs >= entry.fromMs) ? entry.holder : undefined
    },
  }
}

/** Verifies a token and returns its claims. Only the configured algorithm is accepted, to prevent downgrade attacks. */
function openToken(signer: JwtSigner, token: string): Readonly<Record<string, unknown>> | undefined {
  const [encodedHeader = '', body = '', signature = '', ...extra] = token.split('.')
  const parts = [decodePart(encodedHeader), decodePart(body)]
  const signatureBytes = fromBase64Url(signature)
  const [header, claims] = parts
  if (header === undefined || claims === undefined || signatureBytes === undefined || extra.length > 0) return undefined
  // RFC 7515, section 4.1.11: reject unknown `crit` headers. Skein supports none.
  if (header['alg'] !== signer.method || header['crit'] !== undefined) return undefined
  return signer.verify(utf8(`${encodedHeader}.${body}`), signatureBytes) ? claims : undefined
}

function encodePart(value: object): string {
  return toBase64Url(utf8(JSON.stringify(value)))
}

function decodePart(part: string): Readonly<Record<string, unknown>> | undefined {
  const bytes = fromBase64Url(part)
  const json = bytes && strictText(bytes)
  if (json === undefined) return undefined
  try {
    const value = JSON.parse(json) as unknown
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined
  } catch {
    return undefined
  }
}

function isTime(value: unknown): value is number {
  return typeof value === 'number' && value >= 0
}

/** Encodes as base64url without padding (RFC 4648, section 5). */
function toBase64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '')
}

function fromBase64Url(text: string): Uint8Array | undefined {
  if (!/^[\w-]*$/.test(text)) return undefined
  const base64 = text.replaceAll('-', '+').replaceAll('_', '/')
  return fromBase64(base64.padEnd(Math.ceil(base64.length / 4) * 4, '='))
}
