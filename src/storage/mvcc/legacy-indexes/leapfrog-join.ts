/**
 * Finds the stored entries of a search with a leapfrog join: each posting list in turn seeks the position at which the
 * last one has stopped, until all agree.
 *
 * A prefix may have any number of words. Until it has found them all, the join checks the records of the candidates
 * instead, and finds more words with each. So a short prefix is answered by the first records, and a long one by its lists.
 *
 * Writes may continue between calls: the scan ignores what this returns for a key that has changed, and the entries of
 * the others stay as they were. The number of reads decides whether a commit is refused, so a change of it needs a
 * feature level.
 */
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import { EMPTY_WORD, entriesAfter, isPrefixTerm, prefixedWith, suffixesOf } from '../../../protocol/wire/index.ts'
import type { JoinedEntries } from '../indexes/search-join.ts'
import { PostingList, PrefixPostings, UNSETTLED, type Postings, type ReadEntries } from './posting-lists.ts'
import { NO_ENTRIES } from '../indexes/stored-entries.ts'

export type SearchSource = {
  readonly readEntries: ReadEntries
  /** Reads the record of an entry of the empty word. */
  readonly check: (entry: string) => { readonly isMatch: boolean; readonly sizeBytes: number }
}

/** The work of one call, where a seek within a buffer costs 1. */
const STEPS = { perCall: 2_048, perRead: 32, recordBytes: 32 } as const
/** Bounds the memory of prefixes. Beyond it, the join keeps checking records. */
const MAX_DISCOVERY_READS = 8_192

export class LeapfrogJoin {
  readonly #source: SearchSource
  readonly #reverse: boolean
  /** What the entries of the empty word begin with. */
  readonly #head: string
  /** Stands in while no term has a list. */
  readonly #everyRecord: Postings
  readonly #lists: Postings[] = []
  #incomplete: readonly PrefixPostings[]
  #discoveryReads = 0
  #checkedRecords = 0
  #stepsLeft = 0
  /** The list that is asked next, and how many before it have stopped at `#candidate`. */
  #turn = 0
  #agreeing = 0
  #candidate: string | undefined

  /** `before` is the fields before the words. */
  constructor(source: SearchSource, before: string, terms: readonly string[], reverse: boolean) {
    const read: ReadEntries = (interval, limit, isReverse) => {
      this.#stepsLeft -= STEPS.perRead
      return source.readEntries(interval, limit, isReverse)
    }
    this.#source = source
    this.#reverse = reverse
    this.#head = before + EMPTY_WORD
    this.#everyRecord = new PostingList(read, reverse, this.#head)
    for (const term of terms) if (!isPrefixTerm(term)) this.#lists.push(new PostingList(read, reverse, before + term))
    this.#incomplete = terms.filter(isPrefixTerm).map((term) => new PrefixPostings(read, reverse, before + term))
  }

  /** Up to `limit` matches, and the part of the window that it has not examined. A later window must lie within that. */
  next(window: EntryInterval, limit: number): JoinedEntries {
    const entries: string[] = []
    let range = suffixesOf(window, this.#head)
    this.#stepsLeft = STEPS.perCall
    while (entries.length < limit && this.#stepsLeft-- > 0) {
      if (range.from >= range.to) return { entries, rest: NO_ENTRIES }
      if (this.#discover(range)) continue
      const list = this.#lists[this.#turn] ?? this.#everyRecord
      const position = list.seek(range)
      if (position === undefined) return { entries, rest: NO_ENTRIES }
      if (position === UNSETTLED) continue
      this.#agreeing = position === this.#candidate ? this.#agreeing + 1 : 1
      this.#candidate = position
      this.#turn = this.#turn + 1 < this.#lists.length ? this.#turn + 1 : 0
      if (this.#agreeing < this.#lists.length) {
        range = this.#reverse ? { from: range.from, to: `${position}\0` } : { from: position, to: range.to }
        continue
      }
      if (this.#hasPrefixes(position)) entries.push(this.#head + position)
      range = entriesAfter(range, position, this.#reverse)
    }
    return { entries, rest: prefixedWith(this.#head, range) }
  }

  /** Reads once more than it has checked records, for the prefixes in turn. Returns whether it has read. */
  #discover(range: EntryInterval): boolean {
    const incomplete = this.#incomplete
    if (incomplete.length === 0 || this.#discoveryReads > Math.min(this.#checkedRecords, MAX_DISCOVERY_READS))
      return false
    const prefix = incomplete[this.#discoveryReads++ % incomplete.length] as PrefixPostings
    prefix.discover(range)
    if (!prefix.isComplete()) return true
    this.#incomplete = incomplete.filter((other) => other !== prefix)
    this.#lists.push(prefix)
    this.#agreeing = 0
    return true
  }

  #hasPrefixes(position: string): boolean {
    if (this.#incomplete.length === 0) return true
    const { isMatch, sizeBytes } = this.#source.check(this.#head + position)
    this.#checkedRecords++
    this.#stepsLeft -= STEPS.perRead + Math.floor(sizeBytes / STEPS.recordBytes)
    return isMatch
  }
}
