/**
 * A CRDT replica's in-memory state and its layout in the engine. The space's key range holds the version vector, the
 * log floor (from where the log is complete) and one record per non-empty CRDT entry.
 */
import { concatBytes, EMPTY, invariant, logIndex, readU53, writeU53, type LogIndex } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import type { DottedValue, VersionVector } from '../../protocol/wire/index.ts'
import { decodeDottedValues, decodeVector, encodeVector } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { CrdtEnvironment, CrdtReplicaOptions } from './types.ts'

/** Record type bytes. Strong spaces use the same key prefix scheme, but none of these types. */
const KIND = { vector: 0x20, floor: 0x21, cell: 0x22, time: 0x23, end: 0x24 } as const

/** The type of a CRDT replica's record, or undefined for another engine key. */
export const crdtKindOf = (key: Uint8Array): keyof typeof KIND | undefined =>
  (Object.keys(KIND) as (keyof typeof KIND)[]).find((kind) => KIND[kind] === key[3])

/** A log index and the replica's version vector after applying it. */
export type LogPosition = { readonly index: LogIndex; readonly vector: VersionVector }
/**
 * A log position with its version vector, when this process applied it (`atMs`), and the log bytes it had written by
 * then.
 */
export type LogMark = LogPosition & { readonly writtenBytes: number; readonly atMs: number }

export type CrdtState = {
  readonly options: CrdtReplicaOptions
  readonly environment: CrdtEnvironment
  /** Actor id. Drawn at each start, so that dots stay unique even if the disk was rolled back. */
  readonly run: bigint
  /** Current time on the replica's TTL clock, which pauses while the server is down. */
  readonly nowMs: () => number
  vector: VersionVector
  /** Index of the last log entry submitted for writing. */
  lastIndex: LogIndex
  /** The point from which the log is complete: it has every later change, and may lack earlier ones. */
  floor: LogPosition
  /** Log indexes after `floor` with their version vectors, oldest first. */
  marks: LogMark[]
  /** The log need not be retained up to here. */
  released?: LogMark | undefined
  writtenBytes: number
  /** Log bytes that this process had written at the last compaction point; 0 if that point predates the restart. */
  compactedBytes: number
  readonly timers: Map<TimerName, Timer>
  isClosed: boolean
}

type TimerName = 'forget' | 'relay' | 'refresh' | 'ask again' | 'answer again' | 'look again'

/** Sets a timer, unless one with the same name is already pending. */
export function scheduleOnce(state: CrdtState, name: TimerName, delayMs: number, run: () => void): void {
  if (state.timers.has(name)) return
  const timer = state.environment.world.clock.setTimer(delayMs, () => {
    state.timers.delete(name)
    if (!state.isClosed) run()
  })
  state.timers.set(name, timer)
}

export function recordKey(
  { interval }: Pick<CrdtReplicaOptions, 'interval'>,
  kind: keyof typeof KIND,
  rest: Uint8Array = EMPTY,
): Uint8Array {
  return concatBytes([interval.start, new Uint8Array([KIND[kind]]), rest])
}

/** Engine key range of all CRDT entries. */
export function entryRange(options: CrdtReplicaOptions): { readonly start: Uint8Array; readonly end: Uint8Array } {
  return { start: recordKey(options, 'cell'), end: recordKey(options, 'time') }
}

/** Length of the engine key prefix before a CRDT entry's key. */
export function entryPrefixBytes({ interval }: CrdtReplicaOptions): number {
  return interval.start.length + 1
}

export function readEntry(
  engine: EngineReader,
  options: CrdtReplicaOptions,
  entryKey: Uint8Array,
): readonly DottedValue[] {
  const bytes = engine.get(recordKey(options, 'cell', entryKey))
  return bytes === undefined ? [] : decodeValues(bytes)
}

export function decodeValues(bytes: Uint8Array): readonly DottedValue[] {
  const values = decodeDottedValues(bytes)
  invariant(values.ok, 'cell-record', () => (values.ok ? '' : values.error.message))
  return values.value
}

/** Reads a CRDT replica's version vector from the engine. */
export function readVector(engine: EngineReader, options: Pick<CrdtReplicaOptions, 'interval'>): VersionVector {
  const bytes = engine.get(recordKey(options, 'vector'))
  return bytes === undefined ? new Map() : vectorOf(bytes)
}

function vectorOf(bytes: Uint8Array): VersionVector {
  const vector = decodeVector(bytes)
  invariant(vector.ok, 'vector-record', () => (vector.ok ? '' : vector.error.message))
  return vector.value
}

/** Reads the index and version vector up to which the log was compacted; index 0 if it never was. */
export function readFloor(engine: EngineReader, options: CrdtReplicaOptions): LogPosition {
  const bytes = engine.get(recordKey(options, 'floor'))
  if (bytes === undefined) return { index: logIndex(0), vector: new Map() }
  return { index: logIndex(readU53(bytes, 0)), vector: vectorOf(bytes.subarray(8)) }
}

export function encodeFloor({ index, vector }: LogPosition): Uint8Array {
  const head = new Uint8Array(8)
  writeU53(head, 0, index)
  return concatBytes([head, encodeVector(vector)])
}
