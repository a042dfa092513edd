/**
 * The persistent compaction record. Compaction first records the compacted revision, which makes older revisions
 * unreadable, then removes obsolete versions in time slices (`version-gc.ts`). After a restart the removal resumes
 * from `CompactionState`.
 */
import { invariant, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../engine/index.ts'
import { metaKey } from './key-layout.ts'

export type CompactionState = {
  readonly compacted: number
  readonly finished: number
  readonly target: number
  /** Main and sub revision at which garbage collection of compacted versions resumes. */
  readonly main: number
  readonly sub: number
}

/** The compacted revision before the first compaction, as in etcd: even revision 0 may still be compacted. */
export const NEVER_COMPACTED = -1

const FORMAT = 2
const NUMBERS = 5

export function readCompaction(reader: Pick<EngineReader, 'get'>, space: SpaceId): CompactionState {
  const bytes = reader.get(metaKey(space))
  if (bytes === undefined) {
    return { compacted: NEVER_COMPACTED, finished: NEVER_COMPACTED, target: NEVER_COMPACTED, main: 0, sub: 0 }
  }
  invariant(bytes.length === 1 + NUMBERS * 8 && bytes[0] === FORMAT, 'compaction-record', `${bytes.length} bytes`)
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const number = (index: number): number => Number(view.getBigInt64(1 + index * 8))
  return { compacted: number(0), finished: number(1), target: number(2), main: number(3), sub: number(4) }
}

export function writeCompaction(writer: EngineWriter, space: SpaceId, state: CompactionState): void {
  writer.put(metaKey(space), encodeCompaction(state))
}

/**
 * Persists how far compacted versions have been removed. The record becomes visible only after those deletions have
 * taken effect.
 */
export function noteCompaction(writer: EngineWriter, space: SpaceId, state: CompactionState): void {
  writer.note(metaKey(space), encodeCompaction(state))
}

function encodeCompaction(state: CompactionState): Uint8Array {
  const bytes = new Uint8Array(1 + NUMBERS * 8)
  bytes[0] = FORMAT
  const view = new DataView(bytes.buffer)
  const numbers = [state.compacted, state.finished, state.target, state.main, state.sub]
  for (const [index, value] of numbers.entries()) view.setBigInt64(1 + index * 8, BigInt(value))
  return bytes
}

/**
 * Builds the compaction record (a space's first record in key order) for a state restored from, e.g., a backup.
 * `copied` is the source's record, if any. The restored state starts and is compacted at `revision`, which must exceed
 * every revision of the source.
 */
export function recompacted(
  space: SpaceId,
  copied: Uint8Array | undefined,
  revision: number,
): { readonly key: Uint8Array; readonly value: Uint8Array } {
  const state = readCompaction({ get: () => copied }, space)
  return compactionRecord(space, { ...state, compacted: revision })
}

export function compactionRecord(
  space: SpaceId,
  state: CompactionState,
): { readonly key: Uint8Array; readonly value: Uint8Array } {
  return { key: metaKey(space), value: encodeCompaction(state) }
}
