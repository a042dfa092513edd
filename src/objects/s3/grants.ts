/** Per-bucket user permissions. They are stored in the object metadata space, so that transactions can check them. */
import type { Done, Result } from '../../platform/base/index.ts'
import { latin1, ok } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Context } from './service-types.ts'
import type { Store } from './store.ts'
import {
  bucketExists,
  bucketRange,
  encodeCreation,
  grantKey,
  grantPrefix,
  deleting,
  exists,
  putting,
  range,
  under,
} from '../metadata/index.ts'

/** There is no write-only permission, because S3 clients also read what they write. */
export type Grant = 'read' | 'readwrite'

export const NO_BUCKET: Result<never, Problem> = problem('NoSuchBucket', 'There is no such bucket.')

type Holder = { readonly bucket: string; readonly user: number }

/** Grants a user a permission on a bucket, replacing any earlier grant. */
export function addGrant(
  { store, clock }: Pick<Context, 'store' | 'clock'>,
  { bucket, user, grant }: Holder & { readonly grant: Grant },
  untilMs: number,
  done: Done<void, Problem>,
): void {
  const success = granting({ bucket, user, grant }, clock)
  store.commit({ compare: [bucketExists(bucket)], success, failure: [] }, { untilMs }, (result) => {
    if (!result.ok) done(result)
    else done(result.value.succeeded ? ok() : NO_BUCKET)
  })
}

/** The transaction operations that write a grant. */
export function granting(
  { bucket, user, grant }: Holder & { readonly grant: Grant },
  clock: Context['clock'],
): readonly RequestOp[] {
  const value = encodeCreation({ createdMs: Math.floor(clock.wallMs()) })
  const [read, write] = keysOf({ bucket, user })
  return [putting(read, value), grant === 'readwrite' ? putting(write, value) : deleting(write)]
}

/** Revokes a user's grant on a bucket. The result is false if there was none. */
export function removeGrant(store: Store, holder: Holder, untilMs: number, done: Done<boolean, Problem>): void {
  const keys = keysOf(holder)
  store.commit({ compare: [exists(keys[0])], success: keys.map(deleting), failure: [] }, { untilMs }, (result) =>
    done(result.ok ? ok(result.value.succeeded) : result),
  )
}

const keysOf = ({ bucket, user }: Holder): readonly [read: Uint8Array, write: Uint8Array] => [
  grantKey(bucket, 'read', user),
  grantKey(bucket, 'write', user),
]

/** Calls back with a bucket's grants, by user number. */
export function readGrants(
  store: Store,
  bucket: string,
  untilMs: number,
  done: Done<ReadonlyMap<number, Grant>, Problem>,
): void {
  const prefix = grantPrefix(bucket)
  store.read([bucketRange(bucket), under(prefix)], untilMs, (answers) => {
    if (!answers.ok) return done(answers)
    const [found, grants] = answers.value
    if (found === undefined || found.kvs.length === 0) return done(NO_BUCKET)
    const rights = new Map<number, Grant>()
    // `read` keys sort before `write` keys, so `readwrite` wins.
    for (const { key } of grants?.kvs ?? []) {
      const [right, user] = latin1(key).slice(prefix.length).split('/')
      rights.set(Number(user), right === 'write' ? 'readwrite' : 'read')
    }
    return done(ok(rights))
  })
}

/** A transaction has at most 128 operations. */
const AT_ONCE = 100

/** Filters the buckets to those that the user may read. */
export function readableBy<T extends { readonly name: string }>(
  store: Store,
  { user, buckets, untilMs }: { readonly user: number; readonly buckets: readonly T[]; readonly untilMs: number },
  done: Done<readonly T[], Problem>,
): void {
  const some = buckets.slice(0, AT_ONCE)
  if (some.length === 0) return done(ok([]))
  const grants = some.map(({ name }) => range(grantKey(name, 'read', user)))
  return store.read(grants, untilMs, (answers) => {
    if (!answers.ok) return done(answers)
    const allowed = some.filter((_, at) => answers.value[at]?.kvs.length === 1)
    const rest = { user, buckets: buckets.slice(AT_ONCE), untilMs }
    return readableBy(store, rest, (others) => done(others.ok ? ok([...allowed, ...others.value]) : others))
  })
}
