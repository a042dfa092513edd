/**
 * Hides a bucket during a restore by storing its record under another key. Otherwise clients would take objects not yet
 * restored for deleted ones. One transaction makes the bucket visible when the restore completes.
 */
import { err, ok, type Done, type Result } from '../../../platform/base/index.ts'
import {
  bucketIsMissing,
  bucketKey,
  restoringBucketRange,
  restoringKey,
  deleteOp,
  headKey,
  parseVersioning,
  versionedBucketKey,
  putOp,
  range,
  unchanged,
} from '../../metadata/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { RestoreResponse } from '../../../protocol/wire/index.ts'
import type { S3Request } from '../request.ts'
import { failureOf } from '../admin-handlers.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { recordRunDayOp } from '../lifecycle/daily-task.ts'
import type { LifecycleTime } from '../lifecycle/rules.ts'
import type { Store } from '../store.ts'
import type { RestoreOutcome } from './restore-version.ts'

/** Makes a restored bucket visible. Calls back with `isNew: false` if it was not under restore. */
export function openBucket(
  store: Store,
  bucket: string,
  now: LifecycleTime,
  untilMs: number,
  done: Done<RestoreResponse>,
): void {
  store.read([restoringBucketRange(bucket)], untilMs, (responses) => {
    if (!responses.ok) return done(err(failureOf(responses.error)))
    const [found] = responses.value
    const [closed] = found?.kvs ?? []
    if (closed === undefined) return done(ok({ isNew: false, missingUsers: [] }))
    const key = parseVersioning(found) === undefined ? bucketKey(bucket) : versionedBucketKey(bucket)
    const request = {
      compare: [unchanged(closed.key, closed.modRevision), bucketIsMissing(bucket)],
      // Restored objects keep their dates. Lifecycle rules first run at the next midnight, so the operator can change them.
      success: [putOp(key, closed.value), deleteOp(closed.key), recordRunDayOp(bucket, now)],
      failure: [],
    }
    return store.commit(request, { untilMs }, (opened) =>
      done(opened.ok ? ok({ isNew: opened.value.succeeded, missingUsers: [] }) : err(failureOf(opened.error))),
    )
  })
}

/** Calls back with a view of the store in which a bucket under restore is visible. */
export function restoreViewOf(store: Store, bucket: string, untilMs: number, done: Done<Store>): void {
  store.read([restoringBucketRange(bucket)], untilMs, (responses) => {
    if (!responses.ok) return done(err(failureOf(responses.error)))
    return done(ok(responses.value[0]?.kvs.length === 0 ? store : restoringStore(store)))
  })
}

const BUCKET = 0x62
type Keyed = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }
const redirect = <T extends Keyed>(keyed: T): T =>
  keyed.key[0] === BUCKET
    ? {
        ...keyed,
        key: restoringKey(keyed.key),
        rangeEnd: keyed.rangeEnd.length === 0 ? keyed.rangeEnd : restoringKey(keyed.rangeEnd),
      }
    : keyed

/**
 * Redirects reads and compares of bucket records to the keys of buckets under restore. Restoring an object never writes
 * a bucket record.
 */
function restoringStore(store: Store): Store {
  const reading = (operation: RequestOp): RequestOp =>
    operation.type === 'range' ? { ...operation, range: redirect(operation.range) } : operation
  return {
    revision: store.revision,
    read: (ranges, untilMs, done) => store.read(ranges.map(redirect), untilMs, done),
    commit: ({ compare, success, failure }, options, done) =>
      store.commit({ compare: compare.map(redirect), success, failure: failure.map(reading) }, options, done),
  }
}

/**
 * Reports whether an object's current version would be restored or already exists, so that its content is not uploaded
 * needlessly.
 */
export function dryRunRestore(
  store: Store,
  { bucket, key }: { readonly bucket: string; readonly key: string },
  untilMs: number,
  done: Done<RestoreOutcome>,
): void {
  store.read([range(headKey(bucket, key))], untilMs, (responses) =>
    done(responses.ok ? ok(responses.value[0]?.kvs.length === 0 ? 'new' : 'kept') : err(failureOf(responses.error))),
  )
}

/** Calls back with an error to replace `NoSuchBucket` if the bucket is under restore. */
export function restoringError(
  store: Store,
  { bucket, untilMs }: Pick<S3Request, 'bucket' | 'untilMs'>,
  done: (reason: Result<never, S3Error> | undefined) => void,
): void {
  store.read([restoringBucketRange(bucket)], untilMs, (responses) =>
    done(responses.ok && responses.value[0]?.kvs.length === 1 ? CLOSED : undefined),
  )
}

const CLOSED = s3Error(
  'ServiceUnavailable',
  'The bucket is being restored from a backup, and can be used once it has all its objects. If the restore was interrupted, repeat it to resume; skein bucket open opens the bucket as it is.',
)
