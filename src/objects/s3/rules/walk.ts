/**
 * Scans one bucket and applies its lifecycle rules. Each deletion is conditional on the version that was read, so it is
 * idempotent and spares newer writes.
 */
import type { Done, Result } from '../../../platform/base/index.ts'
import { ok, whenAll } from '../../../platform/base/index.ts'
import { FIRST_ID, headKey, unchanged, versionPlace } from '../../metadata/index.ts'
import type { Ask } from '../ask.ts'
import { serverAsk } from '../ask.ts'
import { changeObject } from '../changing.ts'
import type { Problem } from '../problem.ts'
import type { Context } from '../service-types.ts'
import type { ListedVersion, VersionsPage } from '../versions/listing.ts'
import { listVersions } from '../versions/listing.ts'
import { removeVersion } from '../versions/removing.ts'
import { CHANGED, OUTDATED } from '../writing.ts'
import type { BucketCounts } from '../../../protocol/wire/index.ts'
import { NO_COUNTS } from '../../../protocol/wire/index.ts'
import { withVersion } from './counts.ts'
import type { Moment, Rule } from './rules.ts'
import { hasEnded, hasMarkerEnded, hasOldEnded } from './rules.ts'

const PAGE = 500
const PATIENCE_MS = 15_000
const AT_ONCE = 20
/** Throttle: after each page, the scan sleeps this many times as long as the page took. */
const REST = 9

export type Walk = {
  readonly context: Context
  readonly bucket: string
  readonly rules: readonly Rule[]
  readonly moment: Moment
  /** Whether to continue the scan. False after losing leadership, or if the rules changed. */
  readonly goesOn: () => boolean
  readonly pause: (ms: number, then: () => void) => void
}

/** The scan cursor. `newer` counts the object's noncurrent versions seen so far. */
type At = { readonly after: string; readonly id: string; readonly newer: number; readonly counts: BucketCounts }
const BEGINNING: At = { after: '', id: '', newer: 0, counts: NO_COUNTS }

/** Calls back with the bucket's usage after expiration. */
export function walkBucket(walk: Walk, done: Done<BucketCounts, Problem>, at: At = BEGINNING): void {
  const { context, pause, goesOn } = walk
  if (!goesOn()) return done(ok(at.counts))
  const beganMs = context.clock.monotonicMs()
  const afterVersion = at.after === '' ? '' : versionPlace(at.after, at.id)
  const wanted = { prefix: '', delimiter: '', after: at.after, afterVersion, most: context.pageRecords ?? PAGE }
  return listVersions(context, askOf(walk, ''), wanted, (page) => {
    // The bucket may have been deleted.
    if (!page.ok) return done(page.error.code === 'NoSuchBucket' ? ok(at.counts) : page)
    const { ended, next, isOver } = judge(walk, page.value, at)
    return endAll(walk, ended, (result) => {
      if (!result.ok) return done(result)
      if (isOver) return done(ok(next.counts))
      return pause(REST * (context.clock.monotonicMs() - beganMs), () => walkBucket(walk, done, next))
    })
  })
}

const askOf = ({ context: { clock }, bucket }: Walk, key: string): Ask =>
  serverAsk({ bucket, key, user: undefined, untilMs: clock.monotonicMs() + PATIENCE_MS })

type Judged = { readonly ended: readonly ListedVersion[]; readonly next: At; readonly isOver: boolean }

function judge({ rules, moment }: Walk, { entries, isTruncated }: VersionsPage, at: At): Judged {
  const versions = entries.flatMap((entry) => ('key' in entry ? [entry] : []))
  const ended: ListedVersion[] = []
  let { newer, counts } = at
  let next = at
  for (const [i, version] of versions.entries()) {
    const { key, head, isLatest } = version
    const following = versions[i + 1]
    // Only the next page shows whether this delete marker has versions left.
    if (isLatest && head.isMarker && following === undefined && isTruncated) return { ended, next, isOver: false }
    if (isLatest) newer = 0
    const isAlone = isLatest && following?.key !== key
    const hasEndedNow = !isLatest
      ? hasOldEnded(rules, { key, head, newer }, moment)
      : head.isMarker
        ? isAlone && hasMarkerEnded(rules, key, head, moment)
        : hasEnded(rules, key, head, moment)
    if (hasEndedNow) ended.push(version)
    else counts = withVersion(counts, version)
    if (!isLatest && !head.isMarker) newer++
    next = { after: key, id: head.version || FIRST_ID, newer, counts }
  }
  return { ended, next, isOver: !isTruncated }
}

/** Expires versions with bounded concurrency. */
function endAll(walk: Walk, ended: readonly ListedVersion[], done: Done<void, Problem>): void {
  if (ended.length === 0) return done(ok())
  const some = ended.slice(0, AT_ONCE)
  const one = whenAll(some.length, (result) =>
    result.ok ? endAll(walk, ended.slice(AT_ONCE), done) : done(result as Result<never, Problem>),
  )
  for (const version of some) endOne(walk, version, one)
  return undefined
}

function endOne(walk: Walk, { key, head, isLatest, modRevision }: ListedVersion, done: Done<unknown, Problem>): void {
  const { context, bucket } = walk
  const ask = askOf(walk, key)
  // An object overwritten since the scan read it is skipped until the next run.
  const told: Done<unknown, Problem> = (result) => done(result === OUTDATED || result === CHANGED ? ok() : result)
  if (!isLatest || head.isMarker)
    return removeVersion(context, ask, { version: head.version || FIRST_ID, isOld: !isLatest }, told)
  const besides = { compare: [unchanged(headKey(bucket, key), modRevision)], success: [] }
  return changeObject(context, { ask, besides, isDone: () => false, isByRule: true }, told)
}
