/**
 * Scans one bucket and applies its lifecycle rules. Each deletion is conditional on the version that was read, so it is
 * idempotent and spares newer writes.
 */
import { ok, whenAll, type Done, type Result } from '../../../platform/base/index.ts'
import { FIRST_VERSION_ID, headKey, unchanged, versionSortKey } from '../../metadata/index.ts'
import { internalRequest, type S3Request } from '../request.ts'
import { writeObject } from '../write-object.ts'
import type { S3Error } from '../errors.ts'
import type { OperationContext } from '../context.ts'
import { listVersions, type ListedVersion, type VersionsPage } from '../versioning/listing.ts'
import { removeVersion } from '../versioning/delete-version.ts'
import { CHANGED } from '../commit-loop.ts'
import { OUTDATED } from '../write-unversioned.ts'
import { NO_COUNTS, type BucketCounts } from '../../../protocol/wire/index.ts'
import { withVersion } from './bucket-usage.ts'
import { hasExpired, hasMarkerExpired, hasNoncurrentExpired, type LifecycleTime, type LifecycleRule } from './rules.ts'

const PAGE = 500
const TIMEOUT_MS = 15_000
const MAX_CONCURRENT = 20
/** Throttle: after each page of versions, the lifecycle scan sleeps this many times as long as the page took. */
const SLEEP_FACTOR = 9

export type BucketScan = {
  readonly context: OperationContext
  readonly bucket: string
  readonly rules: readonly LifecycleRule[]
  readonly time: LifecycleTime
  /** Whether the lifecycle scan may continue. False after losing leadership, or if the bucket's rules changed. */
  readonly shouldContinue: () => boolean
  readonly pause: (ms: number, then: () => void, reached: Cursor) => void
}

/** The lifecycle scan's position. `newer` counts the current object's noncurrent versions seen so far. */
export type Cursor = {
  readonly after: string
  readonly id: string
  readonly newer: number
  readonly counts: BucketCounts
}
const BEGINNING: Cursor = { after: '', id: '', newer: 0, counts: NO_COUNTS }

/** Expires a bucket's objects and versions by its lifecycle rules, and calls back with the remaining usage. */
export function scanBucket(walk: BucketScan, done: Done<BucketCounts, S3Error>, at: Cursor = BEGINNING): void {
  const { context, pause, shouldContinue } = walk
  if (!shouldContinue()) return done(ok(at.counts))
  const beganMs = context.clock.monotonicMs()
  const afterVersion = at.after === '' ? '' : versionSortKey(at.after, at.id)
  const listing = { prefix: '', delimiter: '', after: at.after, afterVersion, limit: context.pageRecords ?? PAGE }
  return listVersions(context, requestFor(walk, ''), listing, (page) => {
    // `NoSuchBucket` is no error: the bucket may have been deleted during the lifecycle scan.
    if (!page.ok) return done(page.error.code === 'NoSuchBucket' ? ok(at.counts) : page)
    const { ended: expired, next, isOver: isFinished } = evaluatePage(walk, page.value, at)
    return expireAll(walk, expired, (result) => {
      if (!result.ok) return done(result)
      if (isFinished) return done(ok(next.counts))
      return pause(SLEEP_FACTOR * (context.clock.monotonicMs() - beganMs), () => scanBucket(walk, done, next), next)
    })
  })
}

const requestFor = ({ context: { clock }, bucket }: BucketScan, key: string): S3Request =>
  internalRequest({ bucket, key, user: undefined, untilMs: clock.monotonicMs() + TIMEOUT_MS })

type PageResult = { readonly ended: readonly ListedVersion[]; readonly next: Cursor; readonly isOver: boolean }

function evaluatePage({ rules, time }: BucketScan, { entries, isTruncated }: VersionsPage, at: Cursor): PageResult {
  const versions = entries.flatMap((entry) => ('key' in entry ? [entry] : []))
  const expired: ListedVersion[] = []
  let { newer, counts } = at
  let next = at
  for (const [i, version] of versions.entries()) {
    const { key, head, isLatest } = version
    const following = versions[i + 1]
    // A delete marker at the end of a page is deferred: only the next page shows whether its object has noncurrent
    // versions.
    if (isLatest && head.isMarker && following === undefined && isTruncated)
      return { ended: expired, next, isOver: false }
    if (isLatest) newer = 0
    const isAlone = isLatest && following?.key !== key
    const hasExpiredNow = !isLatest
      ? hasNoncurrentExpired(rules, { key, head, newer }, time)
      : head.isMarker
        ? isAlone && hasMarkerExpired(rules, key, head, time)
        : hasExpired(rules, key, head, time)
    if (hasExpiredNow) expired.push(version)
    else counts = withVersion(counts, version)
    if (!isLatest && !head.isMarker) newer++
    next = { after: key, id: head.version || FIRST_VERSION_ID, newer, counts }
  }
  return { ended: expired, next, isOver: !isTruncated }
}

/** Expires versions with bounded concurrency. */
function expireAll(walk: BucketScan, expired: readonly ListedVersion[], done: Done<void, S3Error>): void {
  if (expired.length === 0) return done(ok())
  const some = expired.slice(0, MAX_CONCURRENT)
  const onExpired = whenAll(some.length, (result) =>
    result.ok ? expireAll(walk, expired.slice(MAX_CONCURRENT), done) : done(result as Result<never, S3Error>),
  )
  for (const version of some) expireOne(walk, version, onExpired)
  return undefined
}

function expireOne(
  walk: BucketScan,
  { key, head, isLatest, modRevision }: ListedVersion,
  done: Done<unknown, S3Error>,
): void {
  const { context, bucket } = walk
  const req = requestFor(walk, key)
  // An object overwritten since the lifecycle scan read it is skipped until the next daily run.
  const onResult: Done<unknown, S3Error> = (result) => done(result === OUTDATED || result === CHANGED ? ok() : result)
  if (!isLatest || head.isMarker)
    return removeVersion(context, req, { version: head.version || FIRST_VERSION_ID, isOld: !isLatest }, onResult)
  const extras = { compare: [unchanged(headKey(bucket, key), modRevision)], success: [] }
  return writeObject(context, { request: req, extras, isDone: () => false, isByRule: true }, onResult)
}
