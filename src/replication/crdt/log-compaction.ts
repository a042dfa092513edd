/** Log compaction for CRDT replicas. The log serves slightly lagging peers; others need a full-state transfer. */
import { EMPTY } from '../../platform/base/index.ts'
import type { VersionVector } from '../../protocol/wire/index.ts'
import { encodeFloor, recordKey, type CrdtState, type LogMark } from './state.ts'
import { TERM } from './writes.ts'

/** Size limit of the retained log, regardless of `keepEntries`. */
const MAX_KEPT_BYTES = 67_108_864
/** Compact only when at least this fraction of the retention limit can be dropped. */
const MIN_COMPACTION_FRACTION = 1 / 8

/**
 * Compacts the log if worthwhile, retaining entries after `neededFrom`. Call when the engine's durable index advances.
 * `isKnownToAll` says whether all peers cover a version vector.
 */
export function compactLog(
  state: CrdtState,
  neededFrom: number,
  isKnownToAll: (vector: VersionVector) => boolean,
): void {
  const { options, environment, marks, floor } = state
  const { log, engine } = environment
  const { group } = options
  const limit = Math.min(engine.durableIndex(group), neededFrom)
  const candidates = marks.filter((mark) => floor.index < mark.index && mark.index <= limit)
  const place =
    forcedPoint(state, candidates, limit) ??
    retentionPoint(state, candidates) ??
    recoveredLogPoint(state, candidates, isKnownToAll)
  if (place === undefined) return
  const { index, vector, writtenBytes } = place
  state.floor = { index, vector }
  state.compactedBytes = writtenBytes
  state.marks = marks.filter((mark) => mark.index > index)
  // If a crash loses the stored compaction point, the log counts as incomplete and peers fall back to a full-state
  // transfer.
  engine.applyBatch(group, engine.appliedIndex(group), (writer) =>
    writer.put(recordKey(options, 'floor'), encodeFloor(state.floor)),
  )
  log.compact(group, { index, term: TERM, config: EMPTY })
}

export function releaseLog(state: CrdtState): void {
  state.released = state.marks.at(-1)
}

/** The position that the disk's budget or `releaseLog` demands, whatever the retention. */
function forcedPoint(
  { environment: { log }, floor, released }: CrdtState,
  candidates: readonly LogMark[],
  limit: number,
): LogMark | undefined {
  if (released !== undefined && floor.index < released.index && released.index <= limit) return released
  // The newer half stays for peers that lag a little, until the next checkpoint finds the log still too large.
  return log.sizeBytes() > log.budgetBytes() ? candidates[(candidates.length - 1) >> 1] : undefined
}

/** Returns the latest log position outside the retention limits, if compacting up to it frees enough. */
function retentionPoint(
  { options: { keepEntries }, lastIndex, floor, writtenBytes, compactedBytes }: CrdtState,
  candidates: readonly LogMark[],
): LogMark | undefined {
  const place = candidates.findLast(
    (mark) => mark.index <= lastIndex - keepEntries || writtenBytes - mark.writtenBytes > MAX_KEPT_BYTES,
  )
  if (place === undefined) return undefined
  const isLong = place.index - floor.index >= Math.max(1, keepEntries * MIN_COMPACTION_FRACTION)
  return isLong || place.writtenBytes - compactedBytes >= MAX_KEPT_BYTES * MIN_COMPACTION_FRACTION ? place : undefined
}

/**
 * Finds a compaction point among log entries written before the last restart, whose version vectors are not in memory.
 * Otherwise a server that restarts often would never compact its log.
 */
function recoveredLogPoint(
  { options: { keepEntries }, lastIndex, floor }: CrdtState,
  [first]: readonly LogMark[],
  isKnownToAll: (vector: VersionVector) => boolean,
): LogMark | undefined {
  if (first === undefined) return undefined
  const isFromEarlierIncarnation = first.writtenBytes === 0 && isKnownToAll(first.vector)
  return isFromEarlierIncarnation || lastIndex - floor.index > 2 * keepEntries ? first : undefined
}
