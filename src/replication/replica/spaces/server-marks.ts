/**
 * The catalogue's marks on servers that are away or full, from which a data server learns about those that it has no
 * link to. A mark has no time: each server measures how long it has seen it, so a night with all servers stopped starts
 * no repair.
 */
import { EMPTY, invariant, memberId, type MemberId, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { SERVER_MARKS, type MarkChange, type ServerMark } from '../../../protocol/wire/index.ts'
import { readU64, recordEnd, recordKey, u64 } from '../metadata-records.ts'

export type ServerMarks = ReadonlyMap<MemberId, ServerMark>

export function loadMarks(engine: EngineReader, space: SpaceId): ServerMarks {
  const marks = new Map<MemberId, ServerMark>()
  const prefix = recordKey(space, 'mark', EMPTY)
  const cursor = engine.scan(prefix, recordEnd(space, 'mark'))
  while (cursor.next()) {
    const mark = SERVER_MARKS[cursor.value[0] ?? -1]
    invariant(mark !== undefined, 'mark-record')
    marks.set(memberId(readU64(cursor.key, prefix.length)), mark)
  }
  cursor.close()
  return marks
}

/** Writes the changes, and returns the new marks. */
export function applyMarks(
  before: ServerMarks,
  changes: readonly MarkChange[],
  space: SpaceId,
  writer: EngineWriter,
): ServerMarks {
  const marks = new Map(before)
  for (const { server, mark } of changes) {
    const key = recordKey(space, 'mark', u64(server))
    if (mark !== undefined) {
      marks.set(server, mark)
      writer.put(key, Uint8Array.of(SERVER_MARKS.indexOf(mark)))
    } else if (marks.delete(server)) writer.remove(key)
  }
  return marks
}
