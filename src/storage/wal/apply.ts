/** Applies a durable record to the log's state in memory. Appending and recovery both use it, so that they agree. */
import type { GroupId } from '../../platform/base/index.ts'
import { GroupLog, type BatchPosition } from './group-log.ts'
import type { LogRecord } from './records.ts'

/** Applies a WAL record to the in-memory index. Returns a description of the problem if the record contradicts it. */
export function applyRecord(
  groups: Map<GroupId, GroupLog>,
  record: LogRecord,
  position: BatchPosition,
): string | undefined {
  const group = groups.get(record.group)
  if (record.type === 'base') {
    if (group === undefined) groups.set(record.group, new GroupLog(record.group, record.base))
    else group.reset(record.base)
    return undefined
  }
  if (record.type === 'state') {
    if (group === undefined) groups.set(record.group, GroupLog.resume(record))
    else if (group.lastIndex !== record.lastIndex || group.base.index !== record.base.index)
      return `group ${record.group} is said to end at ${record.lastIndex}, and ends at ${group.lastIndex}`
    return undefined
  }
  if (group === undefined) return `a record of group ${record.group}, which has no beginning`
  switch (record.type) {
    case 'removed':
      group.free()
      groups.delete(record.group)
      return undefined
    case 'hardState':
      group.hardState = record.hardState
      return undefined
    case 'compacted':
      if (record.base.index > group.lastIndex) return `group ${record.group} is compacted beyond its end`
      group.compact(record.base)
      return undefined
    case 'moved':
      group.fill(record, position)
      return undefined
    case 'entries':
      if (group.append(record, position)) return undefined
      return `entries of group ${record.group} from ${record.entries[0]?.index} after ${group.lastIndex}`
    default:
      return record satisfies never
  }
}
