/**
 * Reads past changes with their timestamps and users, in time slices. It scans the revision index of all keys, so a
 * response stops after a bounded number of records, even if none matched.
 */
import type { Failure, Result, SpaceId } from '../../platform/base/index.ts'
import { compareBytes, EMPTY, err, invariant, ok } from '../../platform/base/index.ts'
import type { EngineReader } from '../engine/index.ts'
import type { HistoryChange, HistoryRequest, HistoryResponse } from '../../protocol/wire/index.ts'
import { HISTORY_RESPONSE } from '../../protocol/wire/index.ts'
import { revisionKey, revisionMain, revisionSub } from './key-layout.ts'
import type { RangeCursor, RevisionView } from './range-cursor.ts'
import type { RevisionMetadata } from './revision-metadata.ts'
import { revisionCompacted } from './revision-errors.ts'
import { isTombstone, stepsOf, storedKeyValue } from './version-encoding.ts'
import { versionAt } from './versions.ts'

/** Limits of one history response: changes, bytes, and revision index records scanned. */
const MAX_CHANGES = 1_000
const MAX_BYTES = 1024 * 1024
const MAX_SCANNED = 100_000
/** Cost of looking up a change's value, time and user, measured in revision index records scanned. */
const SCAN_COST_PER_CHANGE = 10

export type HistoryQuery = HistoryRequest & {
  /** The cluster time. */
  readonly nowMs: number
  /** The latest time at which the changes without a timestamp can have been made. Default: `nowMs`. */
  readonly undatedMs?: () => number
}

type TimedStore = RevisionView & { readonly notes: Pick<RevisionMetadata, 'timeOf' | 'userOf' | 'firstAfter'> }
type Position = { readonly main: number; readonly sub: number }

export function openHistory(
  reader: EngineReader,
  space: SpaceId,
  store: TimedStore,
  request: HistoryQuery,
): RangeCursor {
  const { notes, revision } = store
  const { key: first, rangeEnd, nowMs } = request
  const afterMs = Math.max(request.afterMs, request.withinMs === 0 ? 0 : nowMs - request.withinMs)
  const undatedMs = Math.min(nowMs, request.undatedMs?.() ?? nowMs)
  const firstRequested = afterMs > undatedMs ? revision + 1 : notes.firstAfter(afterMs)
  const { newestFirst } = request
  const isFirstPage = request.revision === 0
  // Whether compaction has removed the start of the requested history. A space's first change has revision 2.
  const isTruncated = (isFirstPage || newestFirst) && Math.max(firstRequested, 2) < store.compactedRevision
  const lowest = isTruncated ? store.compactedRevision : firstRequested
  const bounds = boundsOf(store, afterMs, firstRequested)
  const changes: HistoryChange[] = []
  const start = isFirstPage
    ? { main: newestFirst ? revision + 1 : lowest, sub: 0 }
    : { main: request.revision, sub: request.sub }
  /** Where the scan continues: at this position, or just before it if the newest come first. */
  let next: Position | undefined = request.boundsOnly ? undefined : start
  let scanned = 0
  let sizeBytes = 0
  let problem: Failure | undefined

  const isInRange = (key: Uint8Array): boolean => {
    if (rangeEnd.length === 0) return compareBytes(key, first) === 0
    if (compareBytes(key, first) < 0) return false
    return (rangeEnd.length === 1 && rangeEnd[0] === 0) || compareBytes(key, rangeEnd) < 0
  }

  const add = (key: Uint8Array, { main, sub }: Position): void => {
    const stored = versionAt(reader, space, key, main, sub)
    // A concurrent compaction may have removed the change. The next response reports the gap.
    if (stored === undefined) return
    scanned += SCAN_COST_PER_CHANGE + stepsOf(stored)
    const recordedMs = notes.timeOf(main)
    const isDeletion = isTombstone(stored)
    const timeMs = recordedMs === undefined ? undatedMs : recordedMs.isKnown ? recordedMs.timeMs : 0
    const kv = isDeletion ? { ...DELETED, key, modRevision: main } : storedKeyValue(stored)
    changes.push({ kv, isDeletion, timeMs, user: notes.userOf(main) })
    sizeBytes += key.length + stored.length
  }

  const isFull = (): boolean => changes.length >= MAX_CHANGES || sizeBytes >= MAX_BYTES || scanned >= MAX_SCANNED

  /** Scans changes until the response is full or the time slice is used up. Returns the resume position. */
  const visit = ({ main, sub }: Position, maxScanned: number): Position | undefined => {
    const position = revisionKey(space, main, sub)
    const cursor = newestFirst
      ? reader.scan(revisionKey(space, Math.min(lowest, main), 0), position, { reverse: true })
      : reader.scan(position, revisionKey(space, revision + 1, 0))
    const until = scanned + maxScanned
    let isMore = cursor.next()
    while (isMore && scanned < until && !isFull()) {
      scanned++
      const key = cursor.value.subarray(1)
      if (isInRange(key)) add(key, { main: revisionMain(cursor.key), sub: revisionSub(cursor.key) })
      isMore = cursor.next()
    }
    const rest = isMore
      ? { main: revisionMain(cursor.key), sub: revisionSub(cursor.key) + Number(newestFirst) }
      : undefined
    cursor.close()
    return rest
  }

  return {
    sizeBytes: () => sizeBytes,
    step(maxRecords) {
      if (next !== undefined && !newestFirst && next.main < store.compactedRevision)
        problem ??= revisionCompacted(next.main, store.compactedRevision)
      if (problem !== undefined || next === undefined || isFull()) return true
      next = visit(next, maxRecords)
      return next === undefined || isFull()
    },
    result(): Result<{ readonly body: Uint8Array; readonly revision: number }> {
      if (problem !== undefined) return err(problem)
      invariant(next === undefined || isFull(), 'history-finished')
      const position = { nextRevision: next?.main ?? 0, nextSub: next?.sub ?? 0 }
      const body = HISTORY_RESPONSE.encode({ changes, ...position, isCut: isTruncated, ...bounds })
      return ok({ body, revision })
    },
  }
}

function boundsOf(
  { notes, revision, compactedRevision }: TimedStore,
  afterMs: number,
  firstAfter: number,
): Pick<HistoryResponse, 'revisionThen' | 'oldestRevision' | 'oldestMs' | 'newestRevision'> {
  const oldestRevision = Math.max(1, compactedRevision)
  const oldestMs = notes.timeOf(oldestRevision)?.timeMs ?? 0
  // Before the oldest timestamp, the index cannot tell which revisions had been made.
  const isKnown = oldestMs > 0 && afterMs >= oldestMs
  return { revisionThen: isKnown ? firstAfter - 1 : 0, oldestRevision, oldestMs, newestRevision: revision }
}

const DELETED = { value: EMPTY, createRevision: 0, version: 0, lease: 0n } as const
