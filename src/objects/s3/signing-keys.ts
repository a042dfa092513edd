/** Finds the secret that has signed a request. During a rotation of the cluster key, each access key has two. */
import { memoizeRecent, ok, type Result } from '../../platform/base/index.ts'
import type { S3Error } from './errors.ts'
import { signingKey } from './sigv4.ts'

/** Signing keys are cached, because deriving one takes five HMACs. Revocation is checked in the metadata (`guard.ts`). */
const MAX_SIGNING_KEYS = 256

type SecretOf = (keyId: string) => string

/** The secrets that derive from the second cluster key. */
export type AcceptedKey = { readonly secretOf: SecretOf; readonly onUse: () => void }

/** Returns the secret whose signing key passes `check`. The chunks of a body are signed with the same one. */
export type FindSecret = (
  credential: { readonly keyId: string; readonly scope: string },
  check: (key: Uint8Array) => Result<unknown, S3Error>,
) => Result<string, S3Error>

export function createFindSecret(secretOf: SecretOf, accepted: AcceptedKey | undefined): FindSecret {
  const trySigning = tryingSecret(secretOf)
  if (accepted === undefined) return trySigning
  const tryAccepted = tryingSecret(accepted.secretOf)
  return (credential, check) => {
    const first = trySigning(credential, check)
    if (first.ok) return first
    const second = tryAccepted(credential, check)
    if (second.ok) accepted.onUse()
    return second
  }
}

function tryingSecret(secretOf: SecretOf): FindSecret {
  // No access key id has a line feed.
  const lookUp = memoizeRecent(MAX_SIGNING_KEYS, (credential: string) => {
    const end = credential.indexOf('\n')
    const secret = secretOf(credential.slice(0, end))
    return { secret, key: signingKey({ scope: credential.slice(end + 1) }, secret) }
  })
  return ({ keyId, scope }, check) => {
    const { secret, key } = lookUp(`${keyId}\n${scope}`)
    const signed = check(key)
    return signed.ok ? ok(secret) : signed
  }
}
