/** Brings back buckets with their permissions and lifecycle rules, and access keys. */
import type { Done } from '../../../platform/base/index.ts'
import { EMPTY, equalBytes, err, failure, ok } from '../../../platform/base/index.ts'
import {
  accessKeyKey,
  bucketIsMissing,
  bucketKey,
  closedBucketRange,
  closedKey,
  decodeBucket,
  decodeCreation,
  deleting,
  KEEPING,
  keptBucketKey,
  putting,
  range,
  unchanged,
} from '../../metadata/index.ts'
import type { RestoreBucketRequest, RestoreKeyRequest, RestoreResponse } from '../../../protocol/wire/index.ts'
import { isKeyId, ownerOf } from '../access-keys.ts'
import { isBucketName } from '../ask.ts'
import type { Grant } from '../grants.ts'
import { granting } from '../grants.ts'
import { failureOf } from '../handlers.ts'
import { rulesKey } from '../rules/keys.ts'
import { openBucket } from './closed-bucket.ts'
import type { SavingContext } from './context.ts'

type RestoringContext = Pick<SavingContext, 'world' | 'store' | 'users' | 'needVersions' | 'dayMs'>

/** A transaction has at most 128 operations, and a right takes two. */
const RIGHTS_AT_ONCE = 60

/**
 * Rights go to the users with the same names, because the users of another cluster have other numbers. They come with the bucket or not at
 * all: one that exists keeps the rights that people have given and revoked since. A new one stays closed until it has its files.
 * Likewise, an existing bucket keeps its lifecycle rules: those of the backup could expire objects that were written since.
 */
export function restoreBucket(
  { world, store, users, needVersions, dayMs }: RestoringContext,
  { bucket, record, readers, writers, opens, rules = EMPTY }: RestoreBucketRequest,
  untilMs: number,
  done: Done<RestoreResponse>,
): void {
  if (opens) return openBucket(store, bucket, { nowMs: world.clock.wallMs(), dayMs }, untilMs, done)
  const made = decodeBucket(record)
  if (!made.ok) return done(made)
  if (!isBucketName(bucket)) return done(err(failure('invalid-request', 'no bucket has such a name')))
  const missingUsers: string[] = []
  const names: (readonly [string, Grant])[] = [
    ...readers.map((name) => [name, 'read'] as const),
    ...writers.map((name) => [name, 'readwrite'] as const),
  ]
  const rights: { readonly user: number; readonly grant: Grant }[] = []
  let wasClosed = false
  let hadSameRules = false
  const isKept = made.value.versions !== KEEPING.never
  const key = isKept ? keptBucketKey(bucket) : bucketKey(bucket)
  /** The bucket comes last, so that an interrupted restore does not leave it without some of the rights. */
  const write = (): void => {
    const some = rights.splice(0, RIGHTS_AT_ONCE)
    const isLast = rights.length === 0
    const success = some.flatMap((right) => granting({ bucket, ...right }, world.clock))
    if (isLast)
      success.push(
        putting(closedKey(key), record),
        rules.length > 0 ? putting(rulesKey(bucket), rules) : deleting(rulesKey(bucket)),
      )
    store.commit({ compare: [bucketIsMissing(bucket)], success, failure: [] }, { untilMs }, (result) => {
      if (!result.ok) return done(err(failureOf(result.error)))
      const isNew = result.value.succeeded
      return isNew && !isLast
        ? write()
        : done(ok({ isNew, missingUsers, wasClosed, hasSameRules: isNew || hadSameRules }))
    })
  }
  const findNext = (): void => {
    const next = names.shift()
    if (next === undefined) return write()
    const [name, grant] = next
    return users.number(name, untilMs, (user) => {
      if (user.ok) rights.push({ user: user.value, grant })
      else if (user.error.code === 'invalid-request') missingUsers.push(name)
      else return done(user)
      return findNext()
    })
  }
  return store.read([closedBucketRange(bucket), range(rulesKey(bucket))], untilMs, (answers) => {
    if (!answers.ok) return done(err(failureOf(answers.error)))
    wasClosed = answers.value[0]?.kvs.length !== 0
    hadSameRules = equalBytes(answers.value[1]?.kvs[0]?.value ?? EMPTY, rules)
    if (!isKept) return findNext()
    // Older servers would take the bucket for one that does not exist, and must not serve it.
    return needVersions(untilMs, (known) => (known.ok ? findNext() : done(known)))
  })
}

/** A key names its user by a number. If that is somebody else's here, the key does not come back. */
export function restoreKey(
  { store, users }: RestoringContext,
  { id, record, user }: RestoreKeyRequest,
  untilMs: number,
  done: Done<RestoreResponse>,
): void {
  const made = decodeCreation(record)
  if (!made.ok) return done(made)
  if (!isKeyId(id)) return done(err(failure('invalid-request', 'no access key has such an id')))
  const owner = ownerOf(id)
  if (typeof owner === 'number' && users.nameOf(owner) !== user) return done(ok({ isNew: false, missingUsers: [user] }))
  const key = accessKeyKey(id)
  const request = { compare: [unchanged(key, 0)], success: [putting(key, record)], failure: [] }
  return store.commit(request, { untilMs }, (result) =>
    done(result.ok ? ok({ isNew: result.value.succeeded, missingUsers: [] }) : err(failureOf(result.error))),
  )
}
