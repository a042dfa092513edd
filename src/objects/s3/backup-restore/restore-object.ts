/**
 * Restores an object with its original date, ETag and headers. Its blobs were uploaded earlier and listed as garbage
 * under a backup pin, so an interrupted restore leaks nothing.
 */
import { equalBytes, err, failure, ok, type Done } from '../../../platform/base/index.ts'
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
  rangesOf,
  rangeOp,
  unchanged,
} from '../../metadata/index.ts'
import type { ObjectBlob, RestoreObjectRequest } from '../../../protocol/wire/index.ts'
import { objectRanges, parseObjectState } from '../guard.ts'
import { failureOf } from '../admin-handlers.ts'
import { operationsOf } from '../write-unversioned.ts'
import type { BackupRpcContext } from './context.ts'
import { PIN_EXPIRED, isRandomId } from './pins.ts'
import { restoreVersion, type RestoreOutcome } from './restore-version.ts'

/** The key prefix, in the garbage collection queue, that lists the blobs uploaded for a restored object. */
export const writtenPrefix = ({ hold, file }: ObjectBlob): string => `${GARBAGE}${hold}/${file}/`

type RestoredObject = Omit<RestoreObjectRequest, 'key'> & { readonly key: string }

export function restoreObject(
  { world, store }: Pick<BackupRpcContext, 'world' | 'store'>,
  file: RestoredObject,
  untilMs: number,
  done: Done<RestoreOutcome>,
): void {
  const { bucket, key, hold, replaces } = file
  const head = decodeObjectHead(file.head)
  const list = file.blobs.length === 0 ? undefined : decodeBlobList(file.blobs)
  if (!head.ok) return done(head)
  if (list?.ok === false) return done(list)
  if (!isRandomId(hold) || !isRandomId(file.file)) return done(err(failure('invalid-request', 'no pin was named')))
  const content = list === undefined ? { bytes: file.content } : list.value
  /**
   * In an unversioned bucket content is stored under keys without a version id, so drop the version fields from the
   * object's metadata.
   */
  const plain = { ...head.value, ...NO_VERSION }
  const version = { ...file, head: head.value, content, writtenUnder: writtenPrefix(file) }
  const attempt = (seen: Parameters<typeof operationsOf>[1], conditions: readonly [number, number]): void => {
    const operations = operationsOf({ ask: { bucket, key }, head: plain, content }, seen)
    const request = {
      compare: [
        bucketExists(bucket),
        neverVersioned(bucket),
        exists(pinKey(hold)),
        unchanged(headKey(bucket, key), conditions[0]),
        unchanged(listKey(bucket, key), conditions[1]),
      ],
      success: [...operations, deletePrefixOp(writtenPrefix(file))],
      failure: [bucketRange(bucket), range(pinKey(hold)), ...objectRanges({ bucket, key })].map(rangeOp),
    }
    store.commit(request, { untilMs }, (result) => {
      if (!result.ok) return done(err(failureOf(result.error)))
      if (result.value.succeeded) return done(ok('new'))
      const [buckets, holds, ...object] = rangesOf(result.value)
      if (parseVersioning(buckets) !== undefined) return restoreVersion(world, store, version, untilMs, done)
      if (buckets?.kvs.length !== 1) return done(err(failure('not-found', `there is no bucket ${bucket}`)))
      if (holds?.kvs.length !== 1) return done(err(PIN_EXPIRED))
      const now = parseObjectState(object)
      if (!now.ok) return done(err(failureOf(now.error)))
      const there = object[0]?.kvs[0]
      const pinRevision = holds.kvs[0]?.createRevision ?? 0
      // An earlier attempt, whose response was lost, already restored the object. An object older than the restore's
      // pin does not count: it may have lost its content.
      if (there !== undefined && there.modRevision > pinRevision && equalBytes(there.value, encodeObjectHead(plain)))
        return done(ok('new'))
      if (there !== undefined && !replaces) return done(ok('kept'))
      return attempt(now.value.blobs, [now.value.modRevision, now.value.listRevision])
    })
  }
  // Only an object's current version can be restored into an unversioned bucket.
  if (!file.isOld && !head.value.isMarker) return attempt([], [0, 0])
  return store.read([bucketRange(bucket)], untilMs, (answers) => {
    if (!answers.ok) return done(err(failureOf(answers.error)))
    return parseVersioning(answers.value[0]) === undefined
      ? done(ok(file.isOld ? 'left-out' : 'kept'))
      : restoreVersion(world, store, version, untilMs, done)
  })
}
