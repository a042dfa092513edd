/**
 * Finds the entries of a search: in each segment, it intersects the bitmaps of the terms, and then merges the segments by rank.
 *
 * A short prefix has many terms, and a page needs few matches. So until the bitmaps are complete, the search also checks the
 * next records, and whichever is faster answers. Writes and merges may continue between calls.
 */
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import { EMPTY_WORD, entriesAfter, isPrefixTerm, successor } from '../../../protocol/wire/index.ts'
import type { JoinedEntries } from '../indexes/search-join.ts'
import { directInterval, NO_ENTRIES } from '../indexes/stored-entries.ts'
import { emptyBitmap, intersect } from './bitmaps.ts'
import { runToEnd, type Steps } from './merge.ts'
import type { SegmentFilter, SegmentSet } from './segment-set.ts'
import type { Segment } from './segment.ts'

type Matches = ReturnType<SegmentFilter>
type Matching =
  | { readonly type: 'running'; readonly steps: Steps<Matches> }
  | { readonly type: 'done'; readonly matches: Matches }

/** Reads the record of an entry. Undefined if that is larger than `maxBytes`. */
export type CheckRecord = (
  entry: string,
  maxBytes: number,
) => { readonly isMatch: boolean; readonly sizeBytes: number } | undefined

/** What finding a term's list costs, compared with a byte of it. */
const TERM_WORK = 16
/** Of one call. They take about as long as its step of the bitmaps. */
const CHECKED = { records: 12, bytes: 8_192 } as const
/** The tokenizer cannot pause, so a search that reaches a larger record waits for its bitmaps. */
const MAX_CHECKED_BYTES = 32_768

/** The entries that have, for each term, one that begins with it. */
export function* matchTerms(segment: Segment, terms: readonly string[], stepWork: number): Steps<Matches> {
  const dictionary = segment.terms
  // Every record has the empty word, so no segment lists it.
  const ranges = terms
    .filter((term) => !EMPTY_WORD.startsWith(term))
    .map((term) => ({ from: dictionary.rankOf(term), to: dictionary.rankOf(successor(term)) }))
  if (ranges.some(({ from, to }) => from === to)) return 'none'
  let matches: Uint8Array | undefined
  let work = 0
  for (const { from, to } of ranges) {
    const bits = emptyBitmap(segment.shape.entryCount)
    for (let rank = from; rank < to; rank++) {
      if ((work += TERM_WORK + segment.addPostings(dictionary.valueAt(rank), bits)) < stepWork) continue
      yield work
      work = 0
    }
    if (matches !== undefined) intersect(bits, matches)
    matches = bits
    work += bits.length >>> 2
  }
  yield work
  return matches ?? 'all'
}

export class SegmentSearch {
  readonly #set: SegmentSet
  readonly #terms: readonly string[]
  readonly #check: CheckRecord
  readonly #reverse: boolean
  /** By the id of the segment. The matches of one never change, since they include its dead entries. */
  #matchings = new Map<number, Matching>()
  #mayCheckRecords: boolean

  constructor(set: SegmentSet, terms: readonly string[], check: CheckRecord, reverse: boolean) {
    this.#set = set
    this.#terms = terms
    this.#check = check
    this.#reverse = reverse
    this.#mayCheckRecords = terms.some(isPrefixTerm)
  }

  /** Up to `limit` matches, and the part of the window that it has not examined. */
  next(window: EntryInterval, limit: number): JoinedEntries {
    const direct = directInterval(window)
    if (!this.#matchSegments(direct))
      return this.#mayCheckRecords ? this.#checkRecords(window, limit) : { entries: [], rest: window }
    const entries = this.#set.read(direct, limit, this.#reverse, (segment) => {
      const matching = this.#matchings.get(segment.id)
      return matching?.type === 'done' ? matching.matches : runToEnd(matchTerms(segment, this.#terms, Infinity))
    })
    const last = entries[limit - 1]
    return { entries, rest: last === undefined ? NO_ENTRIES : entriesAfter(window, last, this.#reverse) }
  }

  /** Does one step's work. Returns whether it has the matches of all current segments but the inline one, which has no id. */
  #matchSegments(window: EntryInterval): boolean {
    const { stepWork } = this.#set.host.limits
    const current = new Map<number, Matching>()
    let [workLeft, isComplete] = [stepWork, true]
    for (const group of this.#set.groupsIn(window, false))
      for (const segment of this.#set.segmentsOf(group)) {
        if (segment.id === 0) continue
        let matching = this.#matchings.get(segment.id)
        matching ??= { type: 'running', steps: matchTerms(segment, this.#terms, stepWork) }
        while (matching.type === 'running' && workLeft > 0) {
          const step: IteratorResult<number, Matches> = matching.steps.next()
          if (step.done === true) matching = { type: 'done', matches: step.value }
          else workLeft -= step.value
        }
        current.set(segment.id, matching)
        isComplete &&= matching.type === 'done'
      }
    this.#matchings = current
    return isComplete
  }

  #checkRecords(window: EntryInterval, limit: number): JoinedEntries {
    const candidates = this.#set.read(directInterval(window), CHECKED.records, this.#reverse)
    const entries: string[] = []
    let [rest, bytesLeft]: [EntryInterval, number] = [window, CHECKED.bytes]
    for (const entry of candidates) {
      if (entries.length === limit || bytesLeft <= 0) return { entries, rest }
      const checked = this.#check(entry, MAX_CHECKED_BYTES)
      if (checked === undefined) {
        this.#mayCheckRecords = false
        return { entries, rest }
      }
      if (checked.isMatch) entries.push(entry)
      bytesLeft -= checked.sizeBytes
      rest = entriesAfter(rest, entry, this.#reverse)
    }
    return { entries, rest: candidates.length < CHECKED.records ? NO_ENTRIES : rest }
  }
}
