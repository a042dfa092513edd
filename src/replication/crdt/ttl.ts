/**
 * TTLs of CRDT values. Each replica counts them on its own clock, which pauses while the server is down, and sends
 * peers the remaining TTL. So a value may expire late, but never early.
 *
 * The replica persists that clock and an index of values by expiry time.
 */
import { readU53, writeU53 } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../storage/engine/index.ts'
import type { CrdtMessage, Change, Dot, DottedValue } from '../../protocol/wire/index.ts'
import type { DraftEntry } from './draft.ts'
import { recordKey, type CrdtState } from './state.ts'
import type { CrdtReplicaOptions } from './types.ts'
import { MAX_NUMBER } from './validation.ts'
import { isSameDot } from './version-vector.ts'

/** Added to TTLs received from peers, so that usually only the origin replica issues the removal. */
const GRACE_MS = 1_000

/** Converts the local expiry times in an outgoing message to remaining TTLs. */
export function toRemainingTtls(message: CrdtMessage, nowMs: number): CrdtMessage {
  // Each hop adds GRACE_MS, which must not make the next replica reject a TTL that this one has accepted.
  return mapExpiryTimes(message, (endsMs) => Math.min(MAX_NUMBER, Math.max(1, Math.ceil(endsMs - nowMs))))
}

export function toLocalExpiryTimes(message: CrdtMessage, nowMs: number): CrdtMessage {
  return mapExpiryTimes(message, (remainingMs) => Math.ceil(nowMs + remainingMs + GRACE_MS))
}

type TimeMapping = (endsMs: number) => number

function mapExpiryTimes(message: CrdtMessage, mapTime: TimeMapping): CrdtMessage {
  if (message.type === 'changes' && message.changes.some(({ effect }) => 'endsMs' in effect))
    return { ...message, changes: message.changes.map((change) => mapChangeExpiry(change, mapTime)) }
  if (message.type !== 'cells' || !message.cells.some(({ held }) => held.some(hasTtl))) return message
  const cells = message.cells.map(({ key, held }) => ({
    key,
    held: held.map((value) => (value.endsMs === undefined ? value : { ...value, endsMs: mapTime(value.endsMs) })),
  }))
  return { ...message, cells }
}

function mapChangeExpiry(change: Change, mapTime: TimeMapping): Change {
  const { effect } = change
  if (effect.type === 'remove' || effect.endsMs === undefined) return change
  return { ...change, effect: { ...effect, endsMs: mapTime(effect.endsMs) } }
}

export const hasTtl = ({ endsMs }: DottedValue): boolean => endsMs !== undefined

/**
 * Key in the expiry index: expiry time, actor id, sequence number (8 bytes each, big-endian). Its value is the CRDT
 * entry's key.
 */
function expiryKey(state: Pick<CrdtState, 'options'>, endsMs: number, { run, number }: Dot): Uint8Array {
  const rest = new Uint8Array(24)
  const view = new DataView(rest.buffer)
  view.setBigUint64(0, BigInt(endsMs))
  view.setBigUint64(8, run)
  view.setBigUint64(16, BigInt(number))
  return recordKey(state.options, 'end', rest)
}

/** Updates the expiry index for a modified CRDT entry. Returns whether the entry has or had a TTL. */
export function updateExpiryIndex(
  state: Pick<CrdtState, 'options'>,
  writer: EngineWriter,
  { key: cell, before, held }: DraftEntry,
): boolean {
  if (!before.some(hasTtl) && !held.some(hasTtl)) return false
  const without = (values: readonly DottedValue[], others: readonly DottedValue[]): readonly DottedValue[] =>
    values.filter(({ dot }) => !others.some((other) => isSameDot(dot, other.dot)))
  for (const { endsMs, dot } of without(before, held))
    if (endsMs !== undefined) writer.remove(expiryKey(state, endsMs, dot))
  for (const { endsMs, dot } of without(held, before))
    if (endsMs !== undefined) writer.put(expiryKey(state, endsMs, dot), cell)
  return true
}

export type Expiration = {
  readonly endsMs: number
  readonly dot: Dot
  readonly cell: Uint8Array
  readonly key: Uint8Array
}

/** Returns the next values to expire, earliest first. */
export function nextExpirations(state: CrdtState, limit: number): readonly Expiration[] {
  const { options, environment } = state
  const cursor = environment.engine.scan(recordKey(options, 'end'), options.interval.end)
  const expirations: Expiration[] = []
  while (expirations.length < limit && cursor.next()) {
    const key = cursor.key.slice()
    const view = new DataView(key.buffer, key.length - 24)
    const dot = { run: view.getBigUint64(8), number: Number(view.getBigUint64(16)) }
    expirations.push({ endsMs: Number(view.getBigUint64(0)), dot, cell: cursor.value.slice(), key })
  }
  cursor.close()
  return expirations
}

/** Persists the replica's TTL clock. `isExpiryIndexComplete` marks the expiry index as complete. */
export function writeTime(
  state: Pick<CrdtState, 'options' | 'nowMs'>,
  writer: EngineWriter,
  isExpiryIndexComplete: boolean,
): void {
  writer.put(recordKey(state.options, 'time'), encodeTime(state.nowMs(), isExpiryIndexComplete))
}

export function encodeTime(nowMs: number, isExpiryIndexComplete: boolean): Uint8Array {
  const bytes = new Uint8Array(9)
  bytes[0] = isExpiryIndexComplete ? 1 : 0
  writeU53(bytes, 1, Math.floor(nowMs))
  return bytes
}

/** Returns the time at which the TTL clock resumes after a restart: 0 if no value ever had a TTL. */
export function readTime(engine: EngineReader, options: CrdtReplicaOptions): number {
  const bytes = engine.get(recordKey(options, 'time'))
  return bytes === undefined ? 0 : readU53(bytes, 1)
}

export function isExpiryIndexComplete({ options, environment }: CrdtState): boolean {
  return environment.engine.get(recordKey(options, 'time'))?.[0] !== 0
}
