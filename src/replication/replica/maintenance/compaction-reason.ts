/** Why a space's history was last compacted. It is replicated, since any server may compact, and any may be asked. */
import { concatBytes, EMPTY, text, utf8, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { readU64, recordKey, u64 } from '../metadata-records.ts'

const REVISION_BYTES = 8

export function writeCompactionReason(writer: EngineWriter, space: SpaceId, revision: number, reason: string): void {
  writer.put(recordKey(space, 'compactionReason', EMPTY), concatBytes([u64(BigInt(revision)), utf8(reason)]))
}

/** Undefined if the compaction at this revision has left no reason: a client's, a restore's or an older release's. */
export function readCompactionReason(reader: EngineReader, space: SpaceId, revision: number): string | undefined {
  const stored = reader.get(recordKey(space, 'compactionReason', EMPTY))
  if (stored === undefined || Number(readU64(stored, 0)) !== revision) return undefined
  return text(stored.subarray(REVISION_BYTES))
}
