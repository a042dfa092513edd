/**
 * Ends what the rules of one bucket end. Each deletion names the version that was read, so a step that is done twice does nothing, and what was
 * written since then stays.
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
/** After each page the walk rests so many times as long as the page took. */
const REST = 9

export type Walk = {
  readonly context: Context
  readonly bucket: string
  readonly rules: readonly Rule[]
  readonly moment: Moment
  /** Whether the walk goes on. Another server may lead now. */
  readonly goesOn: () => boolean
  readonly pause: (ms: number, then: () => void) => void
}

/** Where the walk is. `newer` counts old objects of the name that are newer than the next version. */
type At = { readonly after: string; readonly id: string; readonly newer: number; readonly counts: BucketCounts }
const BEGINNING: At = { after: '', id: '', newer: 0, counts: NO_COUNTS }

/** Calls back with what the bucket has left. */
export function walkBucket(walk: Walk, done: Done<BucketCounts, Problem>, at: At = BEGINNING): void {
  const { context, pause, goesOn } = walk
  if (!goesOn()) return done(ok(at.counts))
  const beganMs = context.clock.monotonicMs()
  const afterVersion = at.after === '' ? '' : versionPlace(at.after, at.id)
  const wanted = { prefix: '', delimiter: '', after: at.after, afterVersion, most: context.pageRecords ?? PAGE }
  return listVersions(context, askOf(walk, ''), wanted, (page) => {
    // The bucket may be gone.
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
    // Only the next page says whether the marker is all that is left of its name.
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

/** Ends some versions at a time. */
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
  // An object that was written again since then stays, and is judged another day.
  const told: Done<unknown, Problem> = (result) => done(result === OUTDATED || result === CHANGED ? ok() : result)
  if (!isLatest || head.isMarker)
    return removeVersion(context, ask, { version: head.version || FIRST_ID, isOld: !isLatest }, told)
  const besides = { compare: [unchanged(headKey(bucket, key), modRevision)], success: [] }
  return changeObject(context, { ask, besides, isDone: () => false, isByRule: true }, told)
}
