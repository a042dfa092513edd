/**
 * Reads a range at one revision, in time slices. The result is consistent across turns because versions are immutable.
 * If compaction passes the revision, a read at an explicit revision fails and a read of the latest restarts. No engine
 * cursor stays open between slices, so the caller can simply drop the read.
 */
import { concatBytes, err, invariant, ok, type Failure, type Result, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../engine/index.ts'
import { SORT_ORDER, SORT_TARGET, type RangeBody, type RangeRequest } from '../../protocol/etcd/index.ts'
import { collectCandidates, type CreationIndexes } from './creation-index.ts'
import { newestKey, versionsAfter, type Interval } from './key-layout.ts'
import type { RangeCountCache } from './range-count-cache.ts'
import { pointResponse, createCollector } from './range.ts'
import { revisionCompacted, revisionInFuture } from './revision-errors.ts'
import { storedKey } from './version-encoding.ts'
import {
  countLive,
  liveVersion,
  versionInterval,
  visitLive,
  visitLiveInReverse,
  type VersionSource,
} from './versions.ts'

/** How many times compaction may restart a read of the latest revision before the read fails. */
export const MAX_RESTARTS = 3

const ZERO: Uint8Array = new Uint8Array(1)

export interface RangeCursor {
  /**
   * Reads up to `maxRecords` records, at least one and fewer if they are large, or sorts as many. Returns true once the
   * result is available.
   */
  step(maxRecords: number): boolean
  sizeBytes(): number
  /**
   * The encoded range response without its header, and the store's revision. Call only after `step` has returned true.
   */
  result(): Result<{ readonly body: Uint8Array; readonly revision: number }>
}

/** A live view of the store's current and compacted revisions. */
export type RevisionView = { readonly revision: number; readonly compactedRevision: number }

type ReadSpace = VersionSource & {
  readonly space: SpaceId
  readonly creationIndexes?: CreationIndexes
}

/** Whether the response is in key order; only then does its last key determine the next page. */
function isInKeyOrder({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortOrder === SORT_ORDER.none && sortTarget === SORT_TARGET.key
}

/** `body` receives the key-value pairs, if given. The request must then name a revision, so that it never restarts. */
export function openRange(
  source: ReadSpace,
  store: RevisionView,
  request: RangeRequest,
  counts: RangeCountCache,
  body?: RangeBody,
): RangeCursor {
  const { reader, space, creationIndexes } = source
  // Fast path: most reads are for a single key, which takes one lookup.
  if (request.rangeEnd.length === 0) return new PointCursor(reader, space, store, request)
  let revision = store.revision
  let main = request.revision > 0 ? request.revision : revision
  let interval: Interval | undefined
  // Descending key order is read backwards instead of sorted, or each page of a reverse scan would read the whole range.
  const isReverse = request.sortOrder === SORT_ORDER.descend && request.sortTarget === SORT_TARGET.key
  const collected = isReverse ? { ...request, sortOrder: SORT_ORDER.none } : request
  let collector = createCollector(collected, body)
  let lookup = creationIndexes?.lookUp(request, main)
  let restarts = 0
  let isSettled = false
  let problem: Failure | undefined
  /** Number of key-value pairs read so far, and the key at which the next page begins. */
  let taken = 0
  let nextPage: Uint8Array | undefined
  if (main > revision) problem = revisionInFuture(main, revision)
  else interval = versionInterval(space, request.key, request.rangeEnd)

  const begin = (): void => {
    revision = main = store.revision
    taken = 0
    nextPage = undefined
    collector = createCollector(collected)
    lookup = creationIndexes?.lookUp(request, main)
    interval = versionInterval(space, request.key, request.rangeEnd)
  }

  /**
   * Reads key-value pairs for the range response. Returns the unread key range, or undefined if nothing is left to read
   * or count.
   */
  const collect = ({ start, end }: Interval, budget: { left: number }): Interval | undefined => {
    let last: Uint8Array | undefined
    const visit = isReverse ? visitLiveInReverse : visitLive
    const rest = visit(source, { start, end }, main, budget, (stored) => {
      if (!collector.add(stored)) return false
      last = stored
      if (++taken === request.limit && isInKeyOrder(request)) nextPage = concatBytes([storedKey(stored), ZERO])
      return !collector.isFull()
    })
    if (rest !== undefined) return isReverse ? { start, end: rest } : { start: rest, end }
    if (last === undefined || !collector.isFull()) return undefined
    const newest = newestKey(space, storedKey(last))
    return isReverse ? { start, end: newest } : { start: versionsAfter(newest), end }
  }
  const count = ({ start, end }: Interval, budget: { left: number }): Interval | undefined => {
    if (request.withoutCount === true) return undefined
    const cached = counts.get(request.key, request.rangeEnd, main)
    if (cached !== undefined) {
      collector.addCount(cached - collector.count())
      remember()
      return undefined
    }
    const counted = countLive(source, { start, end }, main, budget)
    collector.addCount(counted.count)
    if (counted.rest !== undefined) return { start: counted.rest, end }
    remember()
    return undefined
  }
  /** Caches the key count of this range, and of the remainder for the next page's request. */
  const remember = (): void => {
    counts.note(request.key, request.rangeEnd, main, collector.count())
    if (nextPage !== undefined) counts.note(nextPage, request.rangeEnd, main, collector.count() - request.limit)
  }

  return {
    sizeBytes: () => collector.sizeBytes(),
    step(maxRecords) {
      if (problem !== undefined) return true
      const budget = { left: maxRecords }
      if (interval === undefined) return (isSettled ||= collector.settle(budget))
      if (main < store.compactedRevision) {
        if (request.revision > 0 || restarts === MAX_RESTARTS) {
          problem = revisionCompacted(main, store.compactedRevision)
          return true
        }
        restarts++
        begin()
      }
      const found = lookup?.(budget) ?? 'unavailable'
      if (found === 'pending') return false
      lookup = undefined
      if (found === 'unavailable') interval = collector.isFull() ? count(interval, budget) : collect(interval, budget)
      else {
        collectCandidates(collector, found)
        interval = undefined
      }
      return interval === undefined && (isSettled = collector.settle(budget))
    },
    result() {
      invariant(problem !== undefined || isSettled, 'range-finished')
      if (problem !== undefined) return err(problem)
      const encoded = collector.finish()
      return encoded.ok ? ok({ body: encoded.value, revision }) : encoded
    },
  }
}

class PointCursor implements RangeCursor {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #store: RevisionView
  readonly #request: RangeRequest

  constructor(reader: EngineReader, space: SpaceId, store: RevisionView, request: RangeRequest) {
    this.#reader = reader
    this.#space = space
    this.#store = store
    this.#request = request
  }

  sizeBytes(): number {
    return 0
  }

  step(): boolean {
    return true
  }

  result(): Result<{ readonly body: Uint8Array; readonly revision: number }> {
    const { revision, compactedRevision } = this.#store
    const requestedRevision = this.#request.revision
    if (requestedRevision > revision) return err(revisionInFuture(requestedRevision, revision))
    const main = requestedRevision > 0 ? requestedRevision : revision
    if (main < compactedRevision) return err(revisionCompacted(main, compactedRevision))
    const stored = liveVersion(this.#reader, this.#space, this.#request.key, main)
    return ok({ body: pointResponse(this.#request, stored), revision })
  }
}
