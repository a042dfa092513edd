/**
 * Lists object versions by key, newest first. Merges three ranges (current versions, delete markers, noncurrent
 * versions), so a page's cost does not depend on how many versions an object has.
 */
import { fromLatin1, latin1, ok, type Done, type Result } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import {
  latin1PrefixEnd,
  escapedName,
  FIRST_VERSION_ID,
  headPrefix,
  markerPrefix,
  noncurrentPrefix,
  range,
  readAt,
  parseVersionKey,
  versionSortKey,
} from '../../metadata/index.ts'
import type { RangeRequest, RangeResponse } from '../../../protocol/etcd/index.ts'
import type { S3Request } from '../request.ts'
import { guardRanges, headOf, checkGuards } from '../guard.ts'
import { commonPrefixOf, isOverBudget, MIN_SPAN, type ListingContext, type ListingRequest } from '../listing.ts'
import type { S3Error } from '../errors.ts'

export type ListedVersion = {
  readonly key: string
  readonly head: ObjectHead
  readonly isLatest: boolean
  readonly modRevision: number
}
export type VersionEntry = ListedVersion | { readonly group: string }

export type VersionsPage = {
  readonly entries: readonly VersionEntry[]
  readonly isTruncated: boolean
}

/** A version listing resumes after `afterVersion`, a sort key from `versionSortKey`. Empty on the first page. */
export type VersionListingRequest = ListingRequest & { readonly afterVersion: string }

type Progress = {
  /** The sort key of the last object version that the listing has consumed. */
  readonly passed: string
  /** The first object key that may have versions not yet listed. */
  readonly from: string
}
type State = Progress & {
  readonly listing: VersionListingRequest
  readonly entries: VersionEntry[]
  readonly reads: number
  readonly span: number
  /** The revision at which the listing's follow-up reads are served by any replica. 0 forces a linearizable read. */
  readonly revision: number
}

export function listVersions(
  context: ListingContext,
  req: S3Request,
  listing: VersionListingRequest,
  done: Done<VersionsPage, S3Error>,
): void {
  const { prefix, after, afterVersion, limit: most } = listing
  const isGroup = after !== '' && commonPrefixOf(after, listing) === after
  const from = isGroup ? latin1PrefixEnd(after) : after
  const start = { from: from > prefix ? from : prefix, passed: isGroup ? '' : afterVersion }
  scan(context, req, { listing, entries: [], ...start, reads: 0, span: most + 1, revision: 0 }, done)
}

function scan(context: ListingContext, req: S3Request, state: State, done: Done<VersionsPage, S3Error>): void {
  const { store } = context
  const { entries, reads, revision } = state
  const ranges = [...guardRanges(req), ...rangesFrom(req, state)]
  store.read(revision === 0 ? ranges : ranges.map((read) => readAt(read, revision)), req.untilMs, (responses) => {
    if (!responses.ok && revision > 0) return scan(context, req, { ...state, revision: 0 }, done)
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return done(rest)
    const listedCount = entries.length
    const found = mergeRanges(req, rest.value)
    if (!found.ok) return done(found)
    const { isFull, ...further } = take(found.value, state)
    const hasMore = found.value.end !== undefined
    if (isFull || !hasMore || isOverBudget(context, req, reads))
      return done(ok({ entries, isTruncated: isFull || hasMore }))
    // Size the next range read by the entries that the last one yielded: under large common prefixes, most keys read
    // are skipped.
    const span = Math.max(MIN_SPAN, 2 * (entries.length - listedCount))
    return scan(context, req, { ...state, ...further, reads: reads + 1, span, revision: store.revision() }, done)
  })
}

/**
 * The range reads for current versions, delete markers and noncurrent versions. Each reads enough to fill the page
 * alone, plus one: the first object may already be partly listed.
 */
function rangesFrom({ bucket }: S3Request, { listing, entries, passed, from, span }: State): readonly RangeRequest[] {
  const { prefix, limit: most } = listing
  // The listing's cursor may already be past the end of the requested prefix.
  if (latin1PrefixEnd(prefix) !== '' && from >= latin1PrefixEnd(prefix)) return []
  const limit = Math.min(span, most - entries.length + 1) + 1
  const within = (base: string, start: string, begin: string): RangeRequest =>
    range(fromLatin1(base + start), fromLatin1(latin1PrefixEnd(base + begin)), limit)
  const start = escapedName(from)
  return [
    within(headPrefix(bucket), from, prefix),
    within(markerPrefix(bucket), from, prefix),
    within(noncurrentPrefix(bucket), passed < start ? start : `${passed}\0`, escapedName(prefix)),
  ]
}

type SortedVersion = ListedVersion & { readonly at: string }
/** Merged object versions, gapless up to the sort key `end`, which is undefined if no more versions follow. */
type Batch = { readonly versions: readonly SortedVersion[]; readonly end: string | undefined }

/** Merges current versions, delete markers and noncurrent versions by sort key. */
function mergeRanges({ bucket }: S3Request, responses: readonly RangeResponse[]): Result<Batch, S3Error> {
  const versions: SortedVersion[] = []
  let end: string | undefined
  for (const [kind, { kvs, more }] of responses.entries()) {
    const isLatest = kind < 2
    for (const stored of kvs) {
      const head = headOf(stored)
      if (!head.ok) return head
      // The key prefixes of current versions, delete markers and noncurrent versions all have the same length.
      const name = latin1(stored.key, stored.key.length, headPrefix(bucket).length)
      const key = isLatest ? name : parseVersionKey(name).name
      const at = isLatest ? versionSortKey(key, head.value.version || FIRST_VERSION_ID) : name
      versions.push({ at, key, head: head.value, isLatest, modRevision: stored.modRevision })
    }
    const last = versions.at(-1)
    if (more && last !== undefined && (end === undefined || last.at < end)) end = last.at
  }
  return ok({ versions: versions.sort((a, b) => (a.at < b.at ? -1 : 1)), end })
}

/** Appends listing entries for the versions read, and returns where to resume. */
function take({ versions, end }: Batch, state: State): Progress & { readonly isFull: boolean } {
  const { listing, entries } = state
  let { passed, from } = state
  for (const { at, ...version } of versions) {
    if (end !== undefined && at > end) break
    if (at <= state.passed) continue
    const group = commonPrefixOf(version.key, listing)
    const last = entries.at(-1)
    const isKnown = group !== undefined && last !== undefined && 'group' in last && last.group === group
    if (!isKnown && entries.length >= listing.limit) return { isFull: true, passed, from }
    passed = at
    from = group === undefined ? version.key : latin1PrefixEnd(group)
    if (!isKnown) entries.push(group === undefined ? version : { group })
  }
  return { isFull: false, passed, from }
}
