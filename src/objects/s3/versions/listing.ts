/**
 * Lists the versions of the objects in a bucket: the names in their order, and of each name the newest version first.
 * Current versions, markers and old versions have records of their own, which are read together and merged. So a page
 * costs the same however many versions a name has.
 */
import type { Done, Result } from '../../../platform/base/index.ts'
import { fromLatin1, latin1, ok } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import {
  behind,
  escapedName,
  FIRST_ID,
  headPrefix,
  markerPrefix,
  oldPrefix,
  range,
  readAt,
  versionIn,
  versionPlace,
} from '../../metadata/index.ts'
import type { RangeRequest, RangeResponse } from '../../../protocol/etcd/index.ts'
import type { Ask } from '../ask.ts'
import { guardRanges, headOf, judgeGuards } from '../guard.ts'
import type { ListingContext, ListingRequest } from '../listing.ts'
import { groupOf, isLong, LEAST_SPAN } from '../listing.ts'
import type { Problem } from '../problem.ts'

export type ListedVersion = {
  readonly key: string
  readonly head: ObjectHead
  readonly isLatest: boolean
  readonly modRevision: number
}
export type VersionEntry = ListedVersion | { readonly group: string }

export type VersionsPage = {
  readonly entries: readonly VersionEntry[]
  /** Whether there are more entries behind the last one. */
  readonly isTruncated: boolean
}

/** `after` is the place of a version, as `versionPlace` makes it, or nothing. */
export type WantedVersions = ListingRequest & { readonly afterVersion: string }

type Progress = {
  /** Everything up to this place was listed. */
  readonly passed: string
  /** The first name that can have more. */
  readonly from: string
}
type State = Progress & {
  readonly wanted: WantedVersions
  readonly entries: VersionEntry[]
  readonly reads: number
  readonly span: number
  /** The revision at which the rest is read, as in `listing.ts`. */
  readonly revision: number
}

export function listVersions(
  context: ListingContext,
  ask: Ask,
  wanted: WantedVersions,
  done: Done<VersionsPage, Problem>,
): void {
  const { prefix, after, afterVersion, most } = wanted
  const isGroup = after !== '' && groupOf(after, wanted) === after
  const from = isGroup ? behind(after) : after
  const start = { from: from > prefix ? from : prefix, passed: isGroup ? '' : afterVersion }
  readOn(context, ask, { wanted, entries: [], ...start, reads: 0, span: most + 1, revision: 0 }, done)
}

function readOn(context: ListingContext, ask: Ask, state: State, done: Done<VersionsPage, Problem>): void {
  const { store } = context
  const { entries, reads, revision } = state
  const ranges = [...guardRanges(ask), ...rangesFrom(ask, state)]
  store.read(revision === 0 ? ranges : ranges.map((one) => readAt(one, revision)), ask.untilMs, (answers) => {
    if (!answers.ok && revision > 0) return readOn(context, ask, { ...state, revision: 0 }, done)
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    if (!rest.ok) return done(rest)
    const known = entries.length
    const found = placed(ask, rest.value)
    if (!found.ok) return done(found)
    const { isFull, ...further } = take(found.value, state)
    const hasMore = found.value.end !== undefined
    if (isFull || !hasMore || isLong(context, ask, reads)) return done(ok({ entries, isTruncated: isFull || hasMore }))
    // If one folder had all of these names, the next folder may be as large, and most of what is read would be skipped.
    const span = Math.max(LEAST_SPAN, 2 * (entries.length - known))
    return readOn(context, ask, { ...state, ...further, reads: reads + 1, span, revision: store.revision() }, done)
  })
}

/**
 * Reads as much of each kind as the page needs if the others have nothing. The first name can have been listed in part.
 */
function rangesFrom({ bucket }: Ask, { wanted, entries, passed, from, span }: State): readonly RangeRequest[] {
  const { prefix, most } = wanted
  // The next page can begin behind everything that was asked for.
  if (behind(prefix) !== '' && from >= behind(prefix)) return []
  const limit = Math.min(span, most - entries.length + 1) + 1
  const within = (base: string, start: string, begin: string): RangeRequest =>
    range(fromLatin1(base + start), fromLatin1(behind(base + begin)), limit)
  const start = escapedName(from)
  return [
    within(headPrefix(bucket), from, prefix),
    within(markerPrefix(bucket), from, prefix),
    within(oldPrefix(bucket), passed < start ? start : `${passed}\0`, escapedName(prefix)),
  ]
}

type Placed = ListedVersion & { readonly at: string }
/** `end` is the place up to which nothing is missing. Undefined if there is nothing behind these versions. */
type Batch = { readonly versions: readonly Placed[]; readonly end: string | undefined }

/** Brings what was read into one order. */
function placed({ bucket }: Ask, answers: readonly RangeResponse[]): Result<Batch, Problem> {
  const versions: Placed[] = []
  let end: string | undefined
  for (const [kind, { kvs, more }] of answers.entries()) {
    const isLatest = kind < 2
    for (const stored of kvs) {
      const head = headOf(stored)
      if (!head.ok) return head
      // The three prefixes have the same length.
      const name = latin1(stored.key, stored.key.length, headPrefix(bucket).length)
      const key = isLatest ? name : versionIn(name).name
      const at = isLatest ? versionPlace(key, head.value.version || FIRST_ID) : name
      versions.push({ at, key, head: head.value, isLatest, modRevision: stored.modRevision })
    }
    const last = versions.at(-1)
    if (more && last !== undefined && (end === undefined || last.at < end)) end = last.at
  }
  return ok({ versions: versions.sort((a, b) => (a.at < b.at ? -1 : 1)), end })
}

/** Adds entries for what was read, and returns where to read on. */
function take({ versions, end }: Batch, state: State): Progress & { readonly isFull: boolean } {
  const { wanted, entries } = state
  let { passed, from } = state
  for (const { at, ...version } of versions) {
    if (end !== undefined && at > end) break
    if (at <= state.passed) continue
    const group = groupOf(version.key, wanted)
    const last = entries.at(-1)
    const isKnown = group !== undefined && last !== undefined && 'group' in last && last.group === group
    if (!isKnown && entries.length >= wanted.most) return { isFull: true, passed, from }
    passed = at
    from = group === undefined ? version.key : behind(group)
    if (!isKnown) entries.push(group === undefined ? version : { group })
  }
  return { isFull: false, passed, from }
}
