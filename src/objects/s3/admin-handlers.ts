/** The `skein.v1.Files` RPCs that manage buckets, access keys and grants. They need no access key. */
import { sha256 } from '@noble/hashes/sha2.js'
import {
  err,
  failure,
  fullFailure,
  latin1,
  ok,
  PHRASE,
  utf8,
  type Done,
  type Result,
} from '../../platform/base/index.ts'
import { toStatus } from '../../api/etcd/index.ts'
import type { Call, UnaryHandler } from '../../api/listener/index.ts'
import type { ObjectAdminEntry, ObjectAdminRequest } from '../../protocol/wire/index.ts'
import {
  OBJECT_ADMIN_REQUEST,
  OBJECT_ADMIN_RESPONSE,
  OBJECT_PATHS,
  OBJECT_QUOTA_RESPONSE,
  NO_COUNTS,
  permissionToNumber,
  permissionFromNumber,
} from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { bucketNameOf, POLICIES, prefixRange, publicPrefixesIn, restoringBucketsRange } from '../metadata/index.ts'
import type { S3Users } from './authorization.ts'
import { accessKeyId, addKey, ID_RANDOM_BYTES, listKeys, ownerOf, revokeKey, type KeyOwner } from './access-keys.ts'
import { addBucket, readBuckets, removeBucket, type Bucket } from './buckets.ts'
import { addGrant, NO_BUCKET, readableBy, readGrants, removeGrant } from './grants.ts'
import type { ObjectQuota } from './context.ts'
import type { S3Error } from './errors.ts'
import { countsIn, countsRange } from './lifecycle/bucket-usage.ts'
import type { Store } from './store.ts'

const TIMEOUT_MS = 10_000

export type HandlersContext = {
  readonly world: World
  readonly store: Store
  /** Creates the object metadata space if it does not exist. */
  readonly prepare: (untilMs: number, done: (result: Result<void>) => void) => void
  /** Whether the object metadata space exists. Without it, there are no buckets, access keys or objects. */
  readonly hasStorage: (untilMs: number, done: Done<boolean, S3Error>) => void
  readonly secretOf: (id: string) => string
  readonly users: S3Users
}

type AdminCall = ObjectAdminRequest & {
  readonly untilMs: number
  readonly call: Call
  /** The authenticated user who made the RPC; undefined if auth is disabled. */
  readonly caller: ReturnType<S3Users['callerOf']>
}
type AdminOperation = (context: HandlersContext, adminCall: AdminCall, done: Done<readonly ObjectAdminEntry[]>) => void

export function adminHandlers(context: HandlersContext): ReadonlyMap<string, UnaryHandler> {
  const { world, users } = context
  const handler =
    (run: AdminOperation, createsSpace: boolean): UnaryHandler =>
    (message, call) => {
      const request = OBJECT_ADMIN_REQUEST.decode(message)
      if (!request.ok) return call.fail(toStatus(request.error))
      const untilMs = Math.min(call.deadlineMs, world.clock.monotonicMs() + TIMEOUT_MS)
      const respond: Done<readonly ObjectAdminEntry[]> = (result) => {
        if (result.ok) call.respond([OBJECT_ADMIN_RESPONSE.encode({ entries: result.value })])
        else call.fail(toStatus(result.error))
      }
      const req = (): void => run(context, { ...request.value, untilMs, call, caller: users.callerOf(call) }, respond)
      if (!createsSpace) return req()
      return context.prepare(untilMs, (ready) => (ready.ok ? req() : call.fail(toStatus(ready.error))))
    }
  return new Map([
    [OBJECT_PATHS.createBucket, handler(createBucket, true)],
    [OBJECT_PATHS.deleteBucket, handler(ifStorage(deleteBucket, NOTHING), false)],
    [OBJECT_PATHS.listBuckets, handler(ifStorage(listBuckets, NOTHING), false)],
    [OBJECT_PATHS.listRestoring, handler(ifStorage(listRestoring, NOTHING), false)],
    [OBJECT_PATHS.createKey, handler(createKey, true)],
    [OBJECT_PATHS.deleteKey, handler(ifStorage(deleteKey, NOTHING), false)],
    [OBJECT_PATHS.listKeys, handler(ifStorage(listAllKeys, NOTHING), false)],
    [OBJECT_PATHS.allow, handler(ifStorage(allow, NO_BUCKET), false)],
    [OBJECT_PATHS.listUsers, handler(ifStorage(listUsers, NO_BUCKET), false)],
  ])
}

export const quotaHandler =
  ({ quotaBytes, sizeBytes, inlineBytes }: ObjectQuota): UnaryHandler =>
  (message, call) => {
    const request = OBJECT_ADMIN_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    return call.respond([
      OBJECT_QUOTA_RESPONSE.encode({
        sizeBytes: sizeBytes() ?? 0,
        quotaBytes: Number.isFinite(quotaBytes) ? quotaBytes : 0,
        inlineBytes: inlineBytes(),
        hasPacks: true,
      }),
    ])
  }

const ENTRY: ObjectAdminEntry = {
  name: '',
  createdMs: 0,
  secret: '',
  user: '',
  right: 0,
  publicPrefixes: [],
  ...NO_COUNTS,
}

const NOTHING: Result<void, S3Error> = ok()

/** `otherwise` is the result in a cluster without object storage: the same as in one whose buckets are all deleted. */
const ifStorage =
  (run: AdminOperation, otherwise: Result<void, S3Error>): AdminOperation =>
  (context, adminCall, done) =>
    context.hasStorage(adminCall.untilMs, (exists) => {
      if (!exists.ok) return done(err(failureOf(exists.error)))
      return exists.value ? run(context, adminCall, done) : emptyResult(done)(otherwise)
    })

const createBucket: AdminOperation = ({ world: { clock }, store }, { name, untilMs }, done) =>
  addBucket({ clock, store }, { bucket: name, untilMs }, emptyResult(done))

const deleteBucket: AdminOperation = ({ store }, { name, untilMs }, done) =>
  removeBucket({ store }, { bucket: name, untilMs }, emptyResult(done))

const listBuckets: AdminOperation = ({ store, users }, { untilMs, caller }, done) => {
  const respond = (buckets: Result<readonly Bucket[], S3Error>): void => {
    if (!buckets.ok || buckets.value.length === 0) return done(listed(buckets, () => []))
    return store.read([countsRange, prefixRange(POLICIES)], untilMs, (responses) => {
      if (!responses.ok) return done(err(failureOf(responses.error)))
      const counts = countsIn(responses.value[0]?.kvs ?? [])
      const policies = new Map(responses.value[1]?.kvs.map(({ key, value }) => [latin1(key), value]))
      return done(
        listed(buckets, ({ name, createdMs }) => {
          const publicPrefixes = publicPrefixesIn(policies.get(POLICIES + name))
          const bucketCounts = counts.get(name)
          // Ignore usage counts that predate the bucket: older servers leave them behind when they delete a bucket of
          // the same name.
          return [
            {
              ...ENTRY,
              ...(bucketCounts !== undefined && bucketCounts.countedMs >= createdMs && bucketCounts),
              name,
              createdMs,
              publicPrefixes,
            },
          ]
        }),
      )
    })
  }
  readBuckets(store, { untilMs }, (buckets) => {
    if (!buckets.ok || caller === undefined || caller.isRoot) return respond(buckets)
    const user = users.numberOf(caller.name)
    // A user who was never assigned a user number has never been granted access to a bucket.
    if (user === undefined) return respond(ok([]))
    return readableBy(store, { user, buckets: buckets.value, untilMs }, respond)
  })
}

const listRestoring: AdminOperation = ({ store }, { untilMs }, done) =>
  store.read([restoringBucketsRange()], untilMs, (responses) =>
    done(listed(responses, ({ kvs }) => kvs.map(({ key }) => ({ ...ENTRY, name: bucketNameOf(key) })))),
  )

const createKey: AdminOperation = (context, adminCall, done) =>
  findOwner(context, adminCall, (owner) => {
    if (!owner.ok) return done(owner)
    const { world, store } = context
    const id = accessKeyId(owner.value, randomFor(world, adminCall.call))
    return addKey({ clock: world.clock, store }, id, adminCall.untilMs, (key) => {
      if (!key.ok) return done(err(failureOf(key.error)))
      const user = userNamed(context.users, id) ?? ''
      return done(ok([{ ...ENTRY, name: id, createdMs: key.value.createdMs, secret: context.secretOf(id), user }]))
    })
  })

/** Determines the owner of a new access key. */
function findOwner(
  { users }: HandlersContext,
  { user: adminCall, caller, untilMs }: AdminCall,
  done: Done<KeyOwner>,
): void {
  if (caller === undefined) {
    // Reject access keys for named users while auth is disabled: anyone could request one in another user's name.
    const early = failure('invalid-request', 'users can have access keys only after skein auth enable')
    return done(adminCall === '' ? ok('open') : err(early))
  }
  const user = adminCall || caller.name
  if (user !== caller.name && !caller.isRoot)
    return done(err(failure('permission-denied', `the user ${caller.name} may not create access keys for others`)))
  return user === 'root' ? done(ok('root')) : users.number(user, untilMs, done)
}

/** Returns the name of an access key's owner: empty for root, undefined if the user was deleted. */
function userNamed(users: S3Users, id: string): string | undefined {
  const owner = ownerOf(id)
  return typeof owner === 'number' ? users.nameOf(owner) : ''
}

const deleteKey: AdminOperation = ({ store, users }, { name: id, caller, untilMs }, done) => {
  const isAllowed = caller === undefined || caller.isRoot || userNamed(users, id) === caller.name
  if (isAllowed) revokeKey({ store }, id, untilMs, emptyResult(done))
  else done(err(failure('permission-denied', `the user ${caller.name} may not revoke this access key`)))
}

/** Lists the access keys that the caller may see. Those of deleted users are omitted, since they no longer work. */
const listAllKeys: AdminOperation = ({ store, users }, { caller, untilMs }, done) =>
  listKeys({ store }, untilMs, (keys) =>
    done(
      listed(keys, ({ id, createdMs }) => {
        const user = userNamed(users, id)
        const isShown = caller === undefined || caller.isRoot || user === caller.name
        return user === undefined || !isShown ? [] : [{ ...ENTRY, name: id, createdMs, user }]
      }),
    ),
  )

const allow: AdminOperation = (
  { world: { clock }, store, users },
  { name: bucket, user: name, right, untilMs },
  done,
) => {
  const grant = permissionFromNumber(right)
  if (grant === 'unknown' || grant === 'write')
    return done(err(failure('invalid-request', `a permission on a bucket must be read or readwrite, not ${grant}`)))
  if (grant === undefined)
    return users.catchUp(untilMs, (barrier) => {
      const user = users.numberOf(name)
      const missing = failure(
        'invalid-request',
        `the user ${JSON.stringify(name)} has no permission on the bucket ${bucket}`,
      )
      // Without the barrier, the user may have a grant that this server does not know of.
      if (user === undefined) return done(barrier.ok ? err(missing) : barrier)
      return removeGrant(store, { bucket, user }, untilMs, (removed) => {
        if (!removed.ok) done(err(failureOf(removed.error)))
        else done(removed.value ? ok([]) : err(missing))
      })
    })
  return users.number(name, untilMs, (user) => {
    if (user.ok) addGrant({ clock, store }, { bucket, user: user.value, grant }, untilMs, emptyResult(done))
    else done(user)
  })
}

const listUsers: AdminOperation = ({ store, users }, { name: bucket, untilMs }, done) =>
  readGrants(store, bucket, untilMs, (grants) => {
    if (!grants.ok) return done(err(failureOf(grants.error)))
    const entries = Array.from(grants.value).flatMap(([number, grant]) => {
      const name = users.nameOf(number)
      return name === undefined ? [] : [{ ...ENTRY, name, right: permissionToNumber(grant) }]
    })
    return done(ok(entries.sort((a, b) => (a.name < b.name ? -1 : 1))))
  })

const emptyResult =
  (done: Done<readonly ObjectAdminEntry[]>) =>
  (result: Result<void, S3Error>): void =>
    done(result.ok ? ok([]) : err(failureOf(result.error)))

function listed<T>(
  result: Result<readonly T[], S3Error>,
  entriesOf: (item: T) => readonly ObjectAdminEntry[],
): Result<readonly ObjectAdminEntry[]> {
  return result.ok ? ok(result.value.flatMap(entriesOf)) : err(failureOf(result.error))
}

/**
 * Returns the random part of a new access key id. Clients before 0.5.0 retry the RPC with the same session id and
 * sequence number, and get the same access key instead of a second one.
 */
function randomFor({ random }: World, { metadata }: Call): Uint8Array {
  const session = metadata.get('skein-session')
  if (session === undefined) return random.bytes(ID_RANDOM_BYTES)
  return sha256(utf8(`${session} ${metadata.get('skein-seq')}`)).subarray(0, ID_RANDOM_BYTES)
}

/** Converts an S3 error to a Skein failure, for gRPC callers. */
export function failureOf({ code, message, mayHaveEffect, full }: S3Error): ReturnType<typeof failure> {
  // Any code but `outcome-unknown` would tell the client that the write did not happen, and it would retry on another
  // server.
  if (mayHaveEffect === true) return failure('outcome-unknown', message)
  if (code === 'ServiceUnavailable') return failure('no-leader', message)
  if (code === 'SlowDown') return failure('too-many-requests', message)
  if (full !== undefined) return fullFailure(full, message)
  // Released clients look for the second sentence.
  if (message === PHRASE.noObjectStorage) return failure('invalid-request', `${PHRASE.noBucket} ${message}`)
  return failure('invalid-request', message)
}
