/** Fires one due entry of the timetable. Every worker may try: a compare-and-swap on the record lets one succeed. */
import type { ScheduleRecord } from '../../../protocol/wire/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { dueKey, readDueKey } from '../key-layout.ts'
import { revisionOf } from '../reused-ids.ts'
import { runNamedBy } from '../steps/format.ts'
import type { ScheduleOptions } from './schedule-types.ts'
import { lastTick, LATE_MS, tickJobId, tickOf, type Schedule } from './schedule.ts'
import { noTick, pushOperation, recordIn, writeOperations, type ScheduleHost } from './stored.ts'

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
  const { operations, blocker } = record?.nextMs === atMs ? await planTick(host, name, record) : { operations: repair }
  const { succeeded } = await client
    .txn()
    .if(schedules.when(name).unchangedSince(entry))
    .do(...operations)
    .commit()
  if (succeeded && blocker === 'suspended') {
    const cause = 'its last job is a suspended run. Give it overlap: true if every tick needs a job'
    host.warnSparingly('tick-skipped', `the schedule ${name} of the queue ${records.name} skips a tick: ${cause}`)
  }
  return succeeded
}

/** `blocker` is the state of the schedule's last job, if that is why the tick is skipped. */
type TickPlan = { readonly operations: readonly Operation<unknown>[]; readonly blocker?: 'unfinished' | 'suspended' }

/** Plans the operations that advance a schedule past all its due ticks, and push a job for the latest unless it is skipped. */
async function planTick(host: ScheduleHost, name: string, record: ScheduleRecord): Promise<TickPlan> {
  const { world, records, time } = host
  const tickAfter = tickOf(record.schedule as Schedule, world)
  const nowMs = time.wallMs()
  const atMs = lastTick(tickAfter, record.nextMs, Math.floor(nowMs)) ?? record.nextMs
  const nextMs = tickAfter(atMs) ?? noTick()
  const { catchUpMs = Infinity, overlap } = record.options as ScheduleOptions
  const isTooLate = nowMs - atMs > Math.max(catchUpMs, LATE_MS)
  // An undo can move `nextMs` back. But a `lastMs` far ahead is from a fast clock, and must not stall the schedule.
  const hasFired = record.lastMs !== undefined && atMs <= record.lastMs && record.lastMs <= nowMs + LATE_MS
  const advance = (changes: Partial<ScheduleRecord>): readonly Operation<unknown>[] =>
    writeOperations(records, name, { ...record, nextMs, ...changes }, record.nextMs)
  if (isTooLate || hasFired) return { operations: advance({}) }
  const blocker = overlap === true ? undefined : await stateOfLastJob(host, name, record)
  if (blocker !== undefined) return { operations: advance({ skippedTicks: (record.skippedTicks ?? 0) + 1 }), blocker }
  return { operations: [...advance({ lastMs: atMs }), pushOperation(host, name, record, atMs)] }
}

/** Undefined if it has finished. An active job has not, because it waits again if its attempt fails. */
async function stateOfLastJob(
  { client, records: { jobs, later, about } }: ScheduleHost,
  name: string,
  { lastMs }: ScheduleRecord,
): Promise<TickPlan['blocker']> {
  if (lastMs === undefined) return undefined
  const id = tickJobId(name, lastMs)
  const reads = [revisionOf(jobs, id), revisionOf(later, id), about.op.get(id)] as const
  const [readyRevision, laterRevision, metadata] = (await commitUnconditionally(client, reads)).results
  if (readyRevision > 0) return 'unfinished'
  if (laterRevision === 0) return undefined
  return runNamedBy(metadata?.bytes) === undefined ? 'unfinished' : 'suspended'
}
