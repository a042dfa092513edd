/**
 * TTLs of CRDT values. Each replica counts them on its own clock, which pauses while the server is down, and sends
 * peers the remaining TTL. So a value may expire late, but never early.
 *
 * The replica persists that clock and an index of values by expiry time.
 */
import { readU53, writeU53 } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../storage/engine/index.ts'
import type { CausalMessage, Change, Dot, Held } from '../../protocol/wire/index.ts'
import type { DraftCell } from './draft.ts'
import type { CopyState } from './state.ts'
import { recordKey } from './state.ts'
import type { CopyOptions } from './types.ts'
import { MAX_NUMBER } from './validation.ts'
import { isSameDot } from './vectors.ts'

/** Added to TTLs received from peers, so that usually only the origin replica issues the removal. */
const GRACE_MS = 1_000

/** Converts the local expiry times in an outgoing message to remaining TTLs. */
export function leaving(message: CausalMessage, nowMs: number): CausalMessage {
  // Each hop adds GRACE_MS, which must not make the next replica reject a TTL that this one has accepted.
  return moved(message, (endsMs) => Math.min(MAX_NUMBER, Math.max(1, Math.ceil(endsMs - nowMs))))
}

export function arriving(message: CausalMessage, nowMs: number): CausalMessage {
  return moved(message, (leftMs) => Math.ceil(nowMs + leftMs + GRACE_MS))
}

type Move = (endsMs: number) => number

function moved(message: CausalMessage, move: Move): CausalMessage {
  if (message.type === 'changes' && message.changes.some(({ effect }) => 'endsMs' in effect))
    return { ...message, changes: message.changes.map((change) => movedChange(change, move)) }
  if (message.type !== 'cells' || !message.cells.some(({ held }) => held.some(hasEnd))) return message
  const cells = message.cells.map(({ key, held }) => ({
    key,
    held: held.map((one) => (one.endsMs === undefined ? one : { ...one, endsMs: move(one.endsMs) })),
  }))
  return { ...message, cells }
}

function movedChange(change: Change, move: Move): Change {
  const { effect } = change
  if (effect.type === 'remove' || effect.endsMs === undefined) return change
  return { ...change, effect: { ...effect, endsMs: move(effect.endsMs) } }
}

export const hasEnd = ({ endsMs }: Held): boolean => endsMs !== undefined

/**
 * Key in the expiry index: expiry time, actor id, sequence number (8 bytes each, big-endian). Its value is the CRDT
 * entry's key.
 */
function endKey(state: Pick<CopyState, 'options'>, endsMs: number, { run, number }: Dot): Uint8Array {
  const rest = new Uint8Array(24)
  const view = new DataView(rest.buffer)
  view.setBigUint64(0, BigInt(endsMs))
  view.setBigUint64(8, run)
  view.setBigUint64(16, BigInt(number))
  return recordKey(state.options, 'end', rest)
}

/** Updates the expiry index for a modified CRDT entry. Returns whether the entry has or had a TTL. */
export function followEnds(
  state: Pick<CopyState, 'options'>,
  writer: EngineWriter,
  { key: cell, before, held }: DraftCell,
): boolean {
  if (!before.some(hasEnd) && !held.some(hasEnd)) return false
  const without = (some: readonly Held[], others: readonly Held[]): readonly Held[] =>
    some.filter(({ dot }) => !others.some((other) => isSameDot(dot, other.dot)))
  for (const { endsMs, dot } of without(before, held))
    if (endsMs !== undefined) writer.remove(endKey(state, endsMs, dot))
  for (const { endsMs, dot } of without(held, before))
    if (endsMs !== undefined) writer.put(endKey(state, endsMs, dot), cell)
  return true
}

export type End = { readonly endsMs: number; readonly dot: Dot; readonly cell: Uint8Array; readonly key: Uint8Array }

/** Returns the next values to expire, earliest first. */
export function nextEnds(state: CopyState, most: number): readonly End[] {
  const { options, environment } = state
  const cursor = environment.engine.scan(recordKey(options, 'end'), options.interval.end)
  const ends: End[] = []
  while (ends.length < most && cursor.next()) {
    const key = cursor.key.slice()
    const view = new DataView(key.buffer, key.length - 24)
    const dot = { run: view.getBigUint64(8), number: Number(view.getBigUint64(16)) }
    ends.push({ endsMs: Number(view.getBigUint64(0)), dot, cell: cursor.value.slice(), key })
  }
  cursor.close()
  return ends
}

/** Persists the replica's TTL clock. `isOrdered` marks the expiry index as complete. */
export function writeTime(state: Pick<CopyState, 'options' | 'nowMs'>, writer: EngineWriter, isOrdered: boolean): void {
  writer.put(recordKey(state.options, 'time'), encodeTime(state.nowMs(), isOrdered))
}

export function encodeTime(nowMs: number, isOrdered: boolean): Uint8Array {
  const bytes = new Uint8Array(9)
  bytes[0] = isOrdered ? 1 : 0
  writeU53(bytes, 1, Math.floor(nowMs))
  return bytes
}

/** Returns the time at which the TTL clock resumes after a restart: 0 if no value ever had a TTL. */
export function readTime(engine: EngineReader, options: CopyOptions): number {
  const bytes = engine.get(recordKey(options, 'time'))
  return bytes === undefined ? 0 : readU53(bytes, 1)
}

export function isOrdered({ options, environment }: CopyState): boolean {
  return environment.engine.get(recordKey(options, 'time'))?.[0] !== 0
}
