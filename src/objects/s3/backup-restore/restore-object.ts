/**
 * Restores an object with its original date, ETag and headers. Its blobs were uploaded earlier and listed as garbage
 * under a backup pin, so an interrupted restore leaks nothing.
 */
import { EMPTY, equalBytes, err, failure, ok, type Done } from '../../../platform/base/index.ts'
import {
  bucketExists,
  bucketRange,
  decodeObjectHead,
  decodeBlobList,
  deletePrefixOp,
  encodeObjectHead,
  exists,
  GARBAGE,
  headKey,
  pinKey,
  parseVersioning,
  listKey,
  neverVersioned,
  NO_VERSION,
  range,
  unchanged,
} from '../../metadata/index.ts'
import type { Random } from '../../../platform/world/index.ts'
import type { ObjectBlob, RestoreObjectRequest } from '../../../protocol/wire/index.ts'
import { finish, runPlan } from '../commit-loop.ts'
import { objectRanges, parseObjectState, type ObjectState } from '../guard.ts'
import { failureOf } from '../admin-handlers.ts'
import { NO_OBJECT, operationsOf } from '../write-unversioned.ts'
import type { BackupRpcContext } from './context.ts'
import { PIN_EXPIRED, isRandomId } from './pins.ts'
import {
  noSuchBucket,
  planVersionRestore,
  type RestoredVersion,
  type RestoreOutcome,
  type RestorePlan,
} from './restore-version.ts'

/** The key prefix, in the garbage collection queue, that lists the blobs uploaded for a restored object. */
export const writtenPrefix = ({ hold, file: restored }: ObjectBlob): string => `${GARBAGE}${hold}/${restored}/`

type RestoredObject = Omit<RestoreObjectRequest, 'key'> & { readonly key: string }

export function restoreObject(
  { world, store }: Pick<BackupRpcContext, 'world' | 'store'>,
  restored: RestoredObject,
  untilMs: number,
  done: Done<RestoreOutcome>,
): void {
  const head = decodeObjectHead(restored.head)
  const list = restored.blobs.length === 0 ? undefined : decodeBlobList(restored.blobs)
  const { currentHead = EMPTY } = restored
  const current = currentHead.length === 0 ? ok(undefined) : decodeObjectHead(currentHead)
  if (!head.ok) return done(head)
  if (!current.ok) return done(current)
  if (list?.ok === false) return done(list)
  if (!isRandomId(restored.hold) || !isRandomId(restored.file))
    return done(err(failure('invalid-request', 'the request to restore an object names no valid backup pin')))
  const content = list === undefined ? { bytes: restored.content } : list.value
  const version = {
    ...restored,
    head: head.value,
    savedCurrent: current.value,
    content,
    writtenUnder: writtenPrefix(restored),
  }
  const plan = planRestore(world.random, version)
  return runPlan({ store, clock: world.clock }, { untilMs }, plan, done, ({ error }) => done(err(failureOf(error))))
}

function planRestore(random: Pick<Random, 'bytes'>, version: RestoredVersion): RestorePlan {
  // Only an object's current version can be restored into an unversioned bucket.
  if (!version.isOld && !version.head.isMarker) return planUnversioned(random, version, NO_OBJECT)
  return {
    type: 'read',
    ranges: [bucketRange(version.bucket)],
    onRead([bucket]) {
      if (parseVersioning(bucket) !== undefined) return planVersionRestore(random, version)
      return finish(ok(version.isOld ? 'left-out' : 'kept'))
    },
  }
}

function planUnversioned(random: Pick<Random, 'bytes'>, version: RestoredVersion, seen: ObjectState): RestorePlan {
  const { bucket, key, hold, content, replaces } = version
  // An unversioned bucket stores content under keys without a version id, so the metadata must not have one.
  const head = { ...version.head, ...NO_VERSION }
  return {
    type: 'commit',
    compare: [
      bucketExists(bucket),
      neverVersioned(bucket),
      exists(pinKey(hold)),
      unchanged(headKey(bucket, key), seen.modRevision),
      unchanged(listKey(bucket, key), seen.listRevision),
    ],
    success: [
      ...operationsOf({ request: { bucket, key }, head, content }, seen.blobs),
      deletePrefixOp(version.writtenUnder),
    ],
    reread: [bucketRange(bucket), range(pinKey(hold)), ...objectRanges({ bucket, key })],
    frees: false,
    onCommit: () => finish(ok('new')),
    onConflict([buckets, pins, ...object]) {
      if (parseVersioning(buckets) !== undefined) return planVersionRestore(random, version)
      if (buckets?.kvs.length !== 1) return noSuchBucket(bucket)
      const pinRevision = pins?.kvs[0]?.createRevision
      if (pinRevision === undefined) return finish(err(PIN_EXPIRED))
      const now = parseObjectState(object)
      if (!now.ok) return finish(err(failureOf(now.error)))
      const existing = object[0]?.kvs[0]
      // An earlier attempt, whose response was lost, already restored the object. An object older than the restore's
      // pin does not count: it may have lost its content.
      const isNewerThanPin = existing !== undefined && existing.modRevision > pinRevision
      if (isNewerThanPin && equalBytes(existing.value, encodeObjectHead(head))) return finish(ok('new'))
      if (existing !== undefined && !replaces) return finish(ok('kept'))
      return planUnversioned(random, version, now.value)
    },
  }
}
