/** Fires one due entry of the timetable. Every worker may try: a compare-and-swap on the record lets one succeed. */
import type { ScheduleRecord } from '../../../protocol/wire/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { dueKey, readDueKey } from '../key-layout.ts'
import { revisionOf } from '../reused-ids.ts'
import { lastTick, LATE_MS, tickJobId, tickOf, type Schedule } from './schedule.ts'
import { noTick, pushOperation, recordIn, writeOperations, type ScheduleHost, type ScheduleOptions } from './stored.ts'

/** Resolves with false if another client has changed the schedule first. */
export async function fire(host: ScheduleHost, key: string): Promise<boolean> {
  const { client, records } = host
  const { schedules, timetable } = records
  const { atMs, id: name } = readDueKey(key)
  const { results } = await commitUnconditionally(client, [schedules.op.get(name), timetable.op.get(key)])
  const [entry, indexed] = results
  if (indexed === undefined) return false
  const record = entry && recordIn(records, entry)
  // The record is the truth. An entry that disagrees was left by a write to single keys, such as a partial restore.
  const repair = [timetable.op.delete(key), ...(record ? [timetable.op.put(dueKey(record.nextMs, name), '')] : [])]
  const operations = record?.nextMs === atMs ? await tickOperations(host, name, record) : repair
  const { succeeded } = await client
    .txn()
    .if(schedules.when(name).unchangedSince(entry))
    .do(...operations)
    .commit()
  return succeeded
}

/** The operations that advance a schedule past all its due ticks, and push a job for the latest unless it is skipped. */
async function tickOperations(
  host: ScheduleHost,
  name: string,
  record: ScheduleRecord,
): Promise<readonly Operation<unknown>[]> {
  const { world, records, time } = host
  const tickAfter = tickOf(record.schedule as Schedule, world)
  const nowMs = time.wallMs()
  const atMs = lastTick(tickAfter, record.nextMs, Math.floor(nowMs)) ?? record.nextMs
  const nextMs = tickAfter(atMs) ?? noTick()
  const { catchUpMs = Infinity } = record.options as ScheduleOptions
  const isTooLate = nowMs - atMs > Math.max(catchUpMs, LATE_MS)
  // An undo can move `nextMs` back. But a `lastMs` far ahead is from a fast clock, and must not stall the schedule.
  const hasFired = record.lastMs !== undefined && atMs <= record.lastMs && record.lastMs <= nowMs + LATE_MS
  if (isTooLate || hasFired || (await hasUnfinishedJob(host, name, record)))
    return writeOperations(records, name, { ...record, nextMs }, record.nextMs)
  return [
    ...writeOperations(records, name, { ...record, nextMs, lastMs: atMs }, record.nextMs),
    pushOperation(host, name, record, atMs),
  ]
}

/** An active job counts too, because it waits again if its attempt fails. */
async function hasUnfinishedJob(
  { client, records: { jobs, later } }: ScheduleHost,
  name: string,
  { lastMs }: ScheduleRecord,
): Promise<boolean> {
  if (lastMs === undefined) return false
  const id = tickJobId(name, lastMs)
  const { results } = await commitUnconditionally(client, [revisionOf(jobs, id), revisionOf(later, id)])
  return results.some((revision) => revision > 0)
}
