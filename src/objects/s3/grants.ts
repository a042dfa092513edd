/** Per-bucket user permissions. They are stored in the object metadata space, so that transactions can check them. */
import { latin1, ok, type Done, type Result } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { OperationContext } from './context.ts'
import type { Store } from './store.ts'
import {
  bucketExists,
  bucketRange,
  encodeCreation,
  grantKey,
  grantPrefix,
  deleteOp,
  exists,
  putOp,
  range,
  prefixRange,
} from '../metadata/index.ts'

/** There is no write-only permission, because S3 clients also read what they write. */
export type Grant = 'read' | 'readwrite'

export const NO_BUCKET: Result<never, S3Error> = s3Error('NoSuchBucket', 'There is no such bucket.')

type Grantee = { readonly bucket: string; readonly user: number }

/** Grants a user a permission on a bucket, replacing any earlier grant. */
export function addGrant(
  { store, clock }: Pick<OperationContext, 'store' | 'clock'>,
  { bucket, user, grant }: Grantee & { readonly grant: Grant },
  untilMs: number,
  done: Done<void, S3Error>,
): void {
  const success = grantOps({ bucket, user, grant }, clock)
  store.commit({ compare: [bucketExists(bucket)], success, failure: [] }, { untilMs }, (result) => {
    if (result.ok) return done(result.value.succeeded ? ok() : NO_BUCKET)
    if (result.error.full === undefined) return done(result)
    // An application repeats its grants at each start, also on a full store.
    return readGrants(store, bucket, untilMs, (grants) =>
      done(grants.ok && grants.value.get(user) === grant ? ok() : result),
    )
  })
}

/** The transaction operations that write a grant. */
export function grantOps(
  { bucket, user, grant }: Grantee & { readonly grant: Grant },
  clock: OperationContext['clock'],
): readonly RequestOp[] {
  const value = encodeCreation({ createdMs: Math.floor(clock.wallMs()) })
  const [read, write] = keysOf({ bucket, user })
  return [putOp(read, value), grant === 'readwrite' ? putOp(write, value) : deleteOp(write)]
}

/** Revokes a user's grant on a bucket. The result is false if there was none. */
export function removeGrant(store: Store, holder: Grantee, untilMs: number, done: Done<boolean, S3Error>): void {
  const keys = keysOf(holder)
  store.commit({ compare: [exists(keys[0])], success: keys.map(deleteOp), failure: [] }, { untilMs }, (result) =>
    done(result.ok ? ok(result.value.succeeded) : result),
  )
}

const keysOf = ({ bucket, user }: Grantee): readonly [read: Uint8Array, write: Uint8Array] => [
  grantKey(bucket, 'read', user),
  grantKey(bucket, 'write', user),
]

/** Calls back with a bucket's grants, by user number. */
export function readGrants(
  store: Store,
  bucket: string,
  untilMs: number,
  done: Done<ReadonlyMap<number, Grant>, S3Error>,
): void {
  const prefix = grantPrefix(bucket)
  store.read([bucketRange(bucket), prefixRange(prefix)], untilMs, (responses) => {
    if (!responses.ok) return done(responses)
    const [found, grants] = responses.value
    if (found === undefined || found.kvs.length === 0) return done(NO_BUCKET)
    const permissions = new Map<number, Grant>()
    // `read` keys sort before `write` keys, so `readwrite` wins.
    for (const { key } of grants?.kvs ?? []) {
      const [permission, user] = latin1(key).slice(prefix.length).split('/')
      permissions.set(Number(user), permission === 'write' ? 'readwrite' : 'read')
    }
    return done(ok(permissions))
  })
}

/** A transaction has at most 128 operations. */
const BUCKETS_PER_TXN = 100

/** Filters the buckets to those that the user may read. */
export function readableBy<T extends { readonly name: string }>(
  store: Store,
  { user, buckets, untilMs }: { readonly user: number; readonly buckets: readonly T[]; readonly untilMs: number },
  done: Done<readonly T[], S3Error>,
): void {
  const some = buckets.slice(0, BUCKETS_PER_TXN)
  if (some.length === 0) return done(ok([]))
  const grants = some.map(({ name }) => range(grantKey(name, 'read', user)))
  return store.read(grants, untilMs, (responses) => {
    if (!responses.ok) return done(responses)
    const allowed = some.filter((_, at) => responses.value[at]?.kvs.length === 1)
    const rest = { user, buckets: buckets.slice(BUCKETS_PER_TXN), untilMs }
    return readableBy(store, rest, (others) => done(others.ok ? ok([...allowed, ...others.value]) : others))
  })
}
