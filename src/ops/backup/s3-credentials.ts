/** Caches the temporary credentials that an application's function provides, such as one of the AWS SDK's providers. */
import type { Signer } from '../../objects/s3/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

/** The fields of the AWS SDK's `AwsCredentialIdentity` that sign a request. */
export type S3Credentials = {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string | undefined
  readonly expiration?: Date | undefined
}

/** `forceRefresh` asks a provider with a cache of its own to bypass it, because the server has refused its result. */
export type CredentialsProvider = (options?: { readonly forceRefresh: boolean }) => Promise<S3Credentials>

/** An access key that may change while a target is open. */
export interface SignerSource {
  current(): Promise<Signer>
  /** Called after the server has refused a key. Resolves with a newer one, or with the same. */
  replace(refused: Signer, isExpired: boolean): Promise<Signer>
}

const REFRESH_MARGIN_MS = 300_000
const MIN_REFRESH_MS = 1_000
/** A missing permission looks like a revoked key, and must not cause a refresh for each request. */
const REFUSED_REFRESH_MS = 10_000
/** All requests wait for one call of the provider, so it must end. */
const PROVIDER_TIMEOUT_MS = 30_000

type CachedKey = { readonly signer: Signer; readonly expiresMs: number; readonly refreshMs: number }

export function cachedCredentials(
  { clock }: Pick<World, 'clock'>,
  provider: CredentialsProvider,
  region: string,
): SignerSource {
  let cached: CachedKey | undefined
  let refreshing: Promise<Signer> | undefined
  let lastForcedMs = Number.NEGATIVE_INFINITY

  /** A key with less than twice the margin left is refreshed halfway, or each request would call the provider. */
  const keep = (signer: Signer, expiresMs: number): Signer => {
    const leftMs = expiresMs - clock.wallMs()
    const refreshMs = clock.wallMs() + Math.max(leftMs - REFRESH_MARGIN_MS, leftMs / 2, MIN_REFRESH_MS)
    cached = { signer, expiresMs, refreshMs }
    return signer
  }
  const refresh = async (isForced: boolean): Promise<Signer> => {
    refreshing ??= callProvider({ clock }, provider, isForced)
      .then((result) => keep(signerOf(result, region), result.expiration?.getTime() ?? Number.POSITIVE_INFINITY))
      .finally(() => (refreshing = undefined))
    return refreshing
  }
  return {
    async current() {
      const before = cached
      if (before !== undefined && clock.wallMs() < before.refreshMs) return before.signer
      try {
        return await refresh(false)
      } catch (error) {
        if (before === undefined || clock.wallMs() >= before.expiresMs) throw error
        return keep(before.signer, before.expiresMs)
      }
    },
    async replace(refused, isExpired) {
      if (refreshing !== undefined) return refreshing
      if (cached !== undefined && cached.signer !== refused) return cached.signer
      if (!isExpired && clock.monotonicMs() - lastForcedMs < REFUSED_REFRESH_MS) return refused
      lastForcedMs = clock.monotonicMs()
      return refresh(true)
    },
  }
}

async function callProvider(
  { clock }: Pick<World, 'clock'>,
  provider: CredentialsProvider,
  forceRefresh: boolean,
): Promise<S3Credentials> {
  return new Promise((resolve, reject) => {
    const fail = (reason: string): void =>
      reject(
        new SkeinError({
          ...failure('authentication-failed', `the \`credentials\` function of the backup target ${reason}`),
          hint: 'Check the role or the service from which it gets its credentials.',
          retryable: true,
        }),
      )
    const timer = clock.setTimer(PROVIDER_TIMEOUT_MS, () => fail(`took over ${PROVIDER_TIMEOUT_MS / 1_000} seconds`))
    const call = async (): Promise<S3Credentials> => (forceRefresh ? provider({ forceRefresh }) : provider())
    void call()
      .then(resolve, (error: unknown) => fail(`failed: ${error instanceof Error ? error.message : String(error)}`))
      .finally(() => timer.cancel())
  })
}

/** The error names a wrong field but not its value, which may be a secret. */
function signerOf(result: S3Credentials | undefined, region: string): Signer {
  const invalid = (what: string): SkeinError =>
    new SkeinError({
      ...failure('invalid-request', `the \`credentials\` function of the backup target returned ${what}`),
      hint: 'It must resolve with { accessKeyId, secretAccessKey }, and optionally sessionToken and expiration.',
    })
  const checked = (name: 'accessKeyId' | 'secretAccessKey' | 'sessionToken'): string => {
    const value: unknown = result?.[name]
    if (typeof value !== 'string' || value === '') throw invalid(`no ${name}`)
    const isHeader = name !== 'secretAccessKey'
    if (isHeader && /[^\x20-\x7E]/.test(value)) throw invalid(`a character other than printable ASCII in ${name}`)
    return value
  }
  const signer = { id: checked('accessKeyId'), secret: checked('secretAccessKey'), region }
  const expiration = result?.expiration ?? undefined
  if (expiration !== undefined && (typeof expiration.getTime !== 'function' || Number.isNaN(expiration.getTime())))
    throw invalid('an expiration that is not a Date')
  return (result?.sessionToken ?? '') === '' ? signer : { ...signer, token: checked('sessionToken') }
}
