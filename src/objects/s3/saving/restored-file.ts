/**
 * Restores an object with its original head: date, ETag and headers. Its blobs were uploaded earlier as pinned garbage,
 * so an interrupted restore leaks nothing.
 */
import type { Done } from '../../../platform/base/index.ts'
import { equalBytes, err, failure, ok } from '../../../platform/base/index.ts'
import {
  bucketExists,
  bucketRange,
  decodeObjectHead,
  decodeBlobList,
  deletingUnder,
  encodeObjectHead,
  exists,
  GARBAGE,
  headKey,
  holdKey,
  keepingIn,
  listKey,
  neverKept,
  NO_VERSION,
  range,
  rangesOf,
  reading,
  unchanged,
} from '../../metadata/index.ts'
import type { FileBlob, RestoreFileRequest } from '../../../protocol/wire/index.ts'
import { objectRanges, seenIn } from '../guard.ts'
import { failureOf } from '../handlers.ts'
import { operationsOf } from '../writing.ts'
import type { SavingContext } from './context.ts'
import { HOLD_ENDED, isDrawnName } from './holds.ts'
import type { Restored } from './restored-version.ts'
import { restoreVersion } from './restored-version.ts'

/** The garbage prefix that lists the blobs uploaded for a restored object. */
export const writtenPrefix = ({ hold, file }: FileBlob): string => `${GARBAGE}${hold}/${file}/`

type RestoredFile = Omit<RestoreFileRequest, 'key'> & { readonly key: string }

export function restoreFile(
  { world, store }: Pick<SavingContext, 'world' | 'store'>,
  file: RestoredFile,
  untilMs: number,
  done: Done<Restored>,
): void {
  const { bucket, key, hold, replaces } = file
  const head = decodeObjectHead(file.head)
  const list = file.blobs.length === 0 ? undefined : decodeBlobList(file.blobs)
  if (!head.ok) return done(head)
  if (list?.ok === false) return done(list)
  if (!isDrawnName(hold) || !isDrawnName(file.file)) return done(err(failure('invalid-request', 'no hold was named')))
  const content = list === undefined ? { bytes: file.content } : list.value
  /** An unversioned bucket uses other content keys, so drop the version fields from the head. */
  const plain = { ...head.value, ...NO_VERSION }
  const version = { ...file, head: head.value, content, writtenUnder: writtenPrefix(file) }
  const attempt = (seen: Parameters<typeof operationsOf>[1], conditions: readonly [number, number]): void => {
    const operations = operationsOf({ ask: { bucket, key }, head: plain, content }, seen)
    const request = {
      compare: [
        bucketExists(bucket),
        neverKept(bucket),
        exists(holdKey(hold)),
        unchanged(headKey(bucket, key), conditions[0]),
        unchanged(listKey(bucket, key), conditions[1]),
      ],
      success: [...operations, deletingUnder(writtenPrefix(file))],
      failure: [bucketRange(bucket), range(holdKey(hold)), ...objectRanges({ bucket, key })].map(reading),
    }
    store.commit(request, { untilMs }, (result) => {
      if (!result.ok) return done(err(failureOf(result.error)))
      if (result.value.succeeded) return done(ok('new'))
      const [buckets, holds, ...object] = rangesOf(result.value)
      if (keepingIn(buckets) !== undefined) return restoreVersion(world, store, version, untilMs, done)
      if (buckets?.kvs.length !== 1) return done(err(failure('not-found', `there is no bucket ${bucket}`)))
      if (holds?.kvs.length !== 1) return done(err(HOLD_ENDED))
      const now = seenIn(object)
      if (!now.ok) return done(err(failureOf(now.error)))
      const there = object[0]?.kvs[0]
      const heldSince = holds.kvs[0]?.createRevision ?? 0
      // Already restored by an attempt whose response was lost. An object older than the pin does not count: it may
      // have lost its content.
      if (there !== undefined && there.modRevision > heldSince && equalBytes(there.value, encodeObjectHead(plain)))
        return done(ok('new'))
      if (there !== undefined && !replaces) return done(ok('kept'))
      return attempt(now.value.blobs, [now.value.modRevision, now.value.listRevision])
    })
  }
  // An unversioned bucket takes only the current version of each object.
  if (!file.isOld && !head.value.isMarker) return attempt([], [0, 0])
  return store.read([bucketRange(bucket)], untilMs, (answers) => {
    if (!answers.ok) return done(err(failureOf(answers.error)))
    return keepingIn(answers.value[0]) === undefined
      ? done(ok(file.isOld ? 'left-out' : 'kept'))
      : restoreVersion(world, store, version, untilMs, done)
  })
}
