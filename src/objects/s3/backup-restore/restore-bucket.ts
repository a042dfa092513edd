/** Restores buckets, with their grants, policies and lifecycle rules, and access keys. */
import { EMPTY, equalBytes, err, excerpt, failure, ok, type Done } from '../../../platform/base/index.ts'
import {
  accessKeyKey,
  bucketIsMissing,
  bucketKey,
  bucketRange,
  restoringBucketRange,
  restoringKey,
  decodeBucket,
  decodeCreation,
  deleteOp,
  VERSIONING,
  versionedBucketKey,
  policyKey,
  putOp,
  range,
  unchanged,
} from '../../metadata/index.ts'
import type { RestoreBucketRequest, RestoreKeyRequest, RestoreResponse } from '../../../protocol/wire/index.ts'
import { isKeyId, ownerOf } from '../access-keys.ts'
import { isBucketName } from '../request.ts'
import { grantOps, type Grant } from '../grants.ts'
import { failureOf } from '../admin-handlers.ts'
import { rulesKey } from '../lifecycle/keys.ts'
import { openBucket } from './restoring-bucket.ts'
import type { BackupRpcContext } from './context.ts'

type RestoringContext = Pick<BackupRpcContext, 'world' | 'store' | 'users' | 'dayMs'>

/** A transaction has at most 128 operations, and a grant takes two. */
const GRANTS_PER_TXN = 60

/**
 * Restores a bucket, hidden until its objects are restored. Grants are mapped by user name, because user numbers differ
 * between clusters. An existing bucket keeps its own grants, policy and lifecycle rules: those of the backup could
 * publish or expire objects written since.
 */
export function restoreBucket(
  { world, store, users, dayMs }: RestoringContext,
  { bucket, record, readers, writers, opens, rules = EMPTY, policy = EMPTY }: RestoreBucketRequest,
  untilMs: number,
  done: Done<RestoreResponse>,
): void {
  if (opens) return openBucket(store, bucket, { nowMs: world.clock.wallMs(), dayMs }, untilMs, done)
  const decoded = decodeBucket(record)
  if (!decoded.ok) return done(decoded)
  if (!isBucketName(bucket))
    return done(err(failure('invalid-request', `cannot restore the bucket ${excerpt(bucket)}: the name is invalid`)))
  const missingUsers: string[] = []
  const names: (readonly [string, Grant])[] = [
    ...readers.map((name) => [name, 'read'] as const),
    ...writers.map((name) => [name, 'readwrite'] as const),
  ]
  const grants: { readonly user: number; readonly grant: Grant }[] = []
  let wasClosed = false
  let hadSameRules = false
  let hadSamePolicy = false
  let isPublic = false
  const keepsExisting = decoded.value.versions !== VERSIONING.never
  const key = keepsExisting ? versionedBucketKey(bucket) : bucketKey(bucket)
  /** Write the bucket record last, so that an interrupted restore never leaves a bucket with partial grants. */
  const write = (): void => {
    const some = grants.splice(0, GRANTS_PER_TXN)
    const isLast = grants.length === 0
    const success = some.flatMap((permission) => grantOps({ bucket, ...permission }, world.clock))
    if (isLast)
      success.push(
        putOp(restoringKey(key), record),
        rules.length > 0 ? putOp(rulesKey(bucket), rules) : deleteOp(rulesKey(bucket)),
        isPublic ? putOp(policyKey(bucket), policy) : deleteOp(policyKey(bucket)),
      )
    store.commit({ compare: [bucketIsMissing(bucket)], success, failure: [] }, { untilMs }, (result) => {
      if (!result.ok) return done(err(failureOf(result.error)))
      const isNew = result.value.succeeded
      const hasSamePolicy = isNew ? isPublic : hadSamePolicy
      return isNew && !isLast
        ? write()
        : done(ok({ isNew, missingUsers, wasClosed, hasSameRules: isNew || hadSameRules, hasSamePolicy }))
    })
  }
  const findNext = (): void => {
    const next = names.shift()
    if (next === undefined) return write()
    const [name, grant] = next
    return users.number(name, untilMs, (user) => {
      if (user.ok) grants.push({ user: user.value, grant })
      else if (user.error.code === 'invalid-request') missingUsers.push(name)
      else return done(user)
      return findNext()
    })
  }
  const ranges = [restoringBucketRange(bucket), range(rulesKey(bucket)), range(policyKey(bucket)), bucketRange(bucket)]
  return store.read(ranges, untilMs, (responses) => {
    if (!responses.ok) return done(err(failureOf(responses.error)))
    wasClosed = responses.value[0]?.kvs.length !== 0
    hadSameRules = equalBytes(responses.value[1]?.kvs[0]?.value ?? EMPTY, rules)
    hadSamePolicy = policy.length > 0 && equalBytes(responses.value[2]?.kvs[0]?.value ?? EMPTY, policy)
    const isMissing = responses.value[3]?.kvs.length === 0
    // An interrupted restore of another snapshot may have left objects that were private in it.
    const mayBePublic = !wasClosed || hadSamePolicy
    isPublic = isMissing && mayBePublic && policy.length > 0
    return findNext()
  })
}

/** Restores an access key, unless the user number in its id belongs to a different user in this cluster. */
export function restoreKey(
  { store, users }: RestoringContext,
  { id, record, user }: RestoreKeyRequest,
  untilMs: number,
  done: Done<RestoreResponse>,
): void {
  const decoded = decodeCreation(record)
  if (!decoded.ok) return done(decoded)
  if (!isKeyId(id))
    return done(err(failure('invalid-request', `cannot restore the access key ${excerpt(id)}: the id is invalid`)))
  const owner = ownerOf(id)
  if (typeof owner === 'number' && users.nameOf(owner) !== user) return done(ok({ isNew: false, missingUsers: [user] }))
  const key = accessKeyKey(id)
  const request = { compare: [unchanged(key, 0)], success: [putOp(key, record)], failure: [] }
  return store.commit(request, { untilMs }, (result) =>
    done(result.ok ? ok({ isNew: result.value.succeeded, missingUsers: [] }) : err(failureOf(result.error))),
  )
}
