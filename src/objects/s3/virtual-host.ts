/**
 * Resolves virtual-hosted-style requests such as `photos.localhost`, the default of AWS SDKs.
 *
 * Path-style clients may use any host, so the host names a bucket only if it ends with a cluster host name and the
 * bucket exists. That lookup follows the signature check. For unsigned requests the host name alone decides.
 */
import { ok, type Result } from '../../platform/base/index.ts'
import { isBucketName, type S3Request } from './request.ts'
import { NO_KEY } from './guard.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { Store } from './store.ts'
import { accessKeyKey, bucketRange, range } from '../metadata/index.ts'

/** Normalizes a host: lower case, no port, no trailing dot. */
const normalizeHost = (host: string): string => host.toLowerCase().replace(/\.?(?::\d*)?$/, '')

/** `cluster`: the host names no bucket. `unknown`: an unrecognized host, which may start with a bucket name. */
export type HostKind = 'cluster' | 'unknown' | { readonly bucket: string }

/**
 * Classifies a Host header by the longest cluster host name that it ends with. `known` lists those names, and is called
 * lazily because it scans all members.
 */
export function classifyHost(host: string | undefined, ownHosts: () => readonly string[]): HostKind {
  const normalized = normalizeHost(host ?? '')
  if (!normalized.includes('.') || /^(?:[\d.]+|\[.*)$/.test(normalized)) return 'cluster'
  const names = ['localhost', ...ownHosts().map(normalizeHost)].filter((name) => name !== '')
  if (names.includes(normalized)) return 'cluster'
  const ends = names.filter((name) => normalized.endsWith(`.${name}`)).map((name) => name.length + 1)
  return ends.length === 0 ? 'unknown' : { bucket: normalized.slice(0, -Math.max(...ends)) }
}

/** Returns the bucket of a host name `BUCKET.CLUSTER-HOST`, whether or not it exists. */
export function bucketInHost(host: string | undefined, ownHosts: () => readonly string[]): string | undefined {
  const kind = classifyHost(host, ownHosts)
  return typeof kind === 'object' && isBucketName(kind.bucket) ? kind.bucket : undefined
}

/**
 * Calls back with the bucket if the request is virtual-hosted-style, or undefined if it is path-style. The request was
 * parsed as path-style, and `named` is the candidate bucket from its host.
 */
export function resolveHostBucket(
  store: Store,
  { method, bucket: first, accessKey, untilMs }: S3Request,
  named: string,
  done: (bucket: Result<string | undefined, S3Error>) => void,
): void {
  // A PUT with an empty path is CreateBucket, so the bucket in the host need not exist yet.
  if (method === 'PUT' && first === '') return done(ok(named))
  if (!isBucketName(named)) return done(ok(undefined))
  return store.read([range(accessKeyKey(accessKey)), bucketRange(named), bucketRange(first)], untilMs, (responses) => {
    if (!responses.ok) return done(responses)
    const [isKey, isNamed, isFirst] = responses.value.map(({ kvs }) => kvs.length > 0)
    if (isKey !== true) return done(NO_KEY)
    if (isNamed !== true) return done(ok(undefined))
    return done(isFirst === true && first !== named ? twoBuckets(named, first) : ok(named))
  })
}

const twoBuckets = (named: string, first: string): Result<never, S3Error> =>
  s3Error(
    'InvalidRequest',
    `The host names the bucket ${named}, and the path the bucket ${first}: set your program to path style, and its endpoint to a host without a bucket.`,
  )
