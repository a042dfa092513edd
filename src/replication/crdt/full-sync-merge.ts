/**
 * Merge-joins a peer's key-ordered stream of CRDT entries with a local snapshot. The result is staged in the engine and
 * leaves the live state untouched.
 */
import { compareBytes, type LogIndex, type MemberId } from '../../platform/base/index.ts'
import type { EngineCursor, EngineRestore, EngineSnapshot } from '../../storage/engine/index.ts'
import type { CrdtMessage, CrdtEntry, DottedValue, VersionVector } from '../../protocol/wire/index.ts'
import { encodeDottedValues, encodeVector } from '../../protocol/wire/index.ts'
import { hasTtl } from './ttl.ts'
import { joinValues } from './crdt-values.ts'
import type { CrdtState, LogPosition } from './state.ts'
import { entryRange, entryPrefixBytes, encodeFloor, decodeValues, readVector, recordKey } from './state.ts'
import { union } from './version-vector.ts'

export type CellsMessage = Extract<CrdtMessage, { type: 'cells' }>

export type Merge = {
  readonly from: MemberId
  readonly stream: number
  readonly startedMs: number
  /** Local snapshot from the start of the merge, with its version vector and applied index. */
  readonly own: EngineSnapshot
  readonly ownVector: VersionVector
  readonly index: LogIndex
  readonly cursor: EngineCursor
  /** The next local CRDT entry to merge; undefined after the last. */
  ownEntry: CrdtEntry | undefined
  readonly peerVector: VersionVector
  readonly vector: VersionVector
  /** Engine restore that stages the merged CRDT entries until they replace the live ones. */
  readonly restore: EngineRestore
  readonly inbox: CellsMessage[]
  /** Number of CRDT entries already merged from the first message in `inbox`. */
  mergedEntries: number
  /** Number of the peer's full-state messages that have been merged completely. */
  taken: number
  isRunning: boolean
  lastKey: Uint8Array | undefined
  /** Whether any merged value has a TTL. */
  hasTtls: boolean
}

/** Starts merging a peer's full state. Returns undefined if the engine cannot open a snapshot or a restore. */
export function beginMerge(
  state: CrdtState,
  from: MemberId,
  { stream, vector: theirs }: CellsMessage,
): Merge | undefined {
  const { options, environment } = state
  const opened = environment.engine.openSnapshot()
  const restore = environment.engine.openRestore(options.group, options.interval.start, options.interval.end)
  if (!opened.ok || restore.refusal !== undefined) {
    if (opened.ok) opened.value.close()
    restore.abort()
    return undefined
  }
  const own = opened.value
  const { start, end } = entryRange(options)
  const ownVector = readVector(own.reader, options)
  const merge: Merge = {
    from,
    stream,
    startedMs: environment.world.clock.monotonicMs(),
    own,
    ownVector,
    index: own.appliedIndex(options.group),
    cursor: own.reader.scan(start, end),
    ownEntry: undefined,
    peerVector: theirs,
    vector: union(ownVector, theirs),
    restore,
    inbox: [],
    mergedEntries: 0,
    taken: 0,
    isRunning: false,
    lastKey: undefined,
    hasTtls: false,
  }
  restore.add(recordKey(options, 'vector'), encodeVector(merge.vector))
  restore.add(recordKey(options, 'floor'), encodeFloor(floorWith(state, theirs)))
  advanceOwn(state, merge)
  return merge
}

export function endMerge({ cursor, own }: Merge): void {
  cursor.close()
  own.close()
}

/**
 * The point from which the log is complete after a full-state merge. Merged changes are not in the log, so only peers
 * that already cover `theirs` can catch up from it.
 */
export function floorWith({ floor }: CrdtState, theirs: VersionVector): LogPosition {
  return { index: floor.index, vector: union(floor.vector, theirs) }
}

function advanceOwn({ options }: CrdtState, merge: Merge): void {
  const { cursor } = merge
  merge.ownEntry = cursor.next()
    ? { key: cursor.key.slice(entryPrefixBytes(options)), held: decodeValues(cursor.value) }
    : undefined
}

/**
 * Merges one CRDT entry. Returns `on` (continue), `empty` (wait for the next message), `full` (wait for the engine to
 * drain), `whole` (done) or `disorder` (the peer's keys are out of order).
 */
export function mergeOne(state: CrdtState, merge: Merge): 'on' | 'empty' | 'full' | 'whole' | 'disorder' {
  const { inbox, ownEntry } = merge
  const [message] = inbox
  if (message === undefined) return 'empty'
  const theirs = message.cells[merge.mergedEntries]
  if (theirs === undefined && !message.isLast) {
    inbox.shift()
    merge.mergedEntries = 0
    state.environment.send(merge.from, { type: 'more', stream: merge.stream, taken: ++merge.taken })
    return 'on'
  }
  const order = theirs === undefined ? -1 : ownEntry === undefined ? 1 : compareBytes(ownEntry.key, theirs.key)
  const key = order <= 0 ? ownEntry?.key : theirs?.key
  if (key === undefined) {
    inbox.shift()
    return 'whole'
  }
  const values = joinValues(
    { held: order <= 0 ? (ownEntry?.held ?? []) : [], vector: merge.ownVector },
    { held: order >= 0 ? (theirs?.held ?? []) : [], vector: message.vector },
  )
  if (order <= 0) advanceOwn(state, merge)
  if (order >= 0) merge.mergedEntries++
  return add(state, merge, key, values)
}

function add(
  { options }: CrdtState,
  merge: Merge,
  key: Uint8Array,
  values: readonly DottedValue[],
): 'on' | 'full' | 'disorder' {
  if (merge.lastKey !== undefined && compareBytes(merge.lastKey, key) >= 0) return 'disorder'
  merge.lastKey = key
  merge.hasTtls ||= values.some(hasTtl)
  const hasRoom = values.length === 0 || merge.restore.add(recordKey(options, 'cell', key), encodeDottedValues(values))
  return hasRoom ? 'on' : 'full'
}
