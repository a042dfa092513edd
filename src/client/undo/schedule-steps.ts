/**
 * Reverts what a schedule is, but not how far it has come: a tick that has fired must not fire again. The job of its
 * latest tick therefore stays, or that tick would never run.
 *
 * A stored schedule's record is reverted together with its entries in the timetable. Apart, a worker could drop an
 * entry whose record is not back yet, and the schedule would never tick again.
 */
import { EMPTY, latin1 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { decodeScheduleRecord, encodeScheduleRecord, type ScheduleRecord } from '../../protocol/wire/index.ts'
import { codecs } from '../base/codec.ts'
import { when } from '../keys/transaction.ts'
import { dueKey } from '../queue/key-layout.ts'
import type { JobAtRevisions } from './job-states.ts'
import { differs, hasCode, type KeyName, type Snapshots, type Versions } from './snapshots.ts'
import type { KeyChange, Write } from './step.ts'

const SECTION = /\/(?=(schedules\/|timetable\/\d{15}-|ticks\/|next\/).)/gs
/** Bounds the reads for a key that has many such parts. */
const MAX_READINGS = 4
const TICK_JOB_ID = /^(.+)-(\d{15})$/s
/** A value of `ticks/` or `next/` (queue/key-layout.ts). */
const TICK_TIME = /^00[1-9]\d{12}(?:\.00?)?$/

/** `queue` ends with a slash. `step` is undefined if the key stays, or is reverted with its record. */
export type ScheduleUndo = { readonly queue: KeyName; readonly step: Write | undefined }

type ScheduleName = { readonly queue: KeyName; readonly name: KeyName }

const recordOf = (stored: KeyValue | undefined): ScheduleRecord | undefined =>
  stored && decodeScheduleRecord(stored.value)

/** Undefined if the key belongs to no schedule that has changed. */
export async function revertSchedule(snapshots: Snapshots, difference: Versions): Promise<ScheduleUndo | undefined> {
  const key = latin1(difference.key)
  for (const { index, 1: section = '' } of [...key.matchAll(SECTION)].slice(0, MAX_READINGS)) {
    const queue = key.slice(0, index + 1)
    const name = key.slice(queue.length + section.length)
    const revert = section === 'ticks/' || section === 'next/' ? revertRepeated : revertStored
    const undo = await revert(snapshots, { queue, name }, difference)
    if (undo !== undefined) return undo
  }
  return undefined
}

async function revertStored(
  snapshots: Snapshots,
  { queue, name }: ScheduleName,
  difference: Versions,
): Promise<ScheduleUndo | undefined> {
  const [key, recordKey] = [latin1(difference.key), `${queue}schedules/${name}`]
  if (key !== recordKey) await snapshots.load([recordKey])
  const record = key === recordKey ? difference : snapshots.get(recordKey)
  const entryAt = (atMs: number): KeyName => `${queue}timetable/${dueKey(atMs, name)}`
  const entries = [...new Set([record.old, record.now].flatMap((kv) => recordOf(kv)?.nextMs ?? []))].map(entryAt)
  const isOfSchedule = key === recordKey ? entries.length > 0 : entries.includes(key)
  if (!isOfSchedule || !differs(record)) return undefined
  if (key !== recordKey && snapshots.isInRange(record.key)) return { queue, step: undefined }

  const wanted = await revertedRecord(snapshots, record)
  await snapshots.load(entries)
  const all: readonly KeyChange[] = [
    wanted === undefined ? record : { ...record, old: { value: encodeScheduleRecord(wanted), lease: 0n } },
    ...entries.map((entry) => {
      const isWanted = wanted !== undefined && entry === entryAt(wanted.nextMs)
      const { key: entryKey, now } = snapshots.get(entry)
      return { key: entryKey, old: isWanted ? { value: EMPTY, lease: 0n } : undefined, now }
    }),
  ]
  const changes = all.filter(differs)
  const guards = [when(codecs.bytes, record.key).modRevision.equals(record.now?.modRevision ?? 0).compare]
  return { queue, step: changes.length === 0 ? undefined : { type: 'write', changes, guards } }
}

/** The old definition, with the latest tick that has fired. Workers fire no tick up to that one (`fire.ts`). */
async function revertedRecord(snapshots: Snapshots, record: Versions): Promise<ScheduleRecord | undefined> {
  const [old, now] = [recordOf(record.old), recordOf(record.now)]
  if (record.old === undefined || old === undefined) return undefined
  const wasDeleted = record.old.createRevision !== record.now?.createRevision
  const lastMs = now?.lastMs ?? (wasDeleted ? recordOf(await snapshots.beforeDeletion(record.old)) : old)?.lastMs
  const hasSameTimes = now !== undefined && JSON.stringify(now.schedule) === JSON.stringify(old.schedule)
  return { ...old, lastMs, skippedTicks: (now ?? old).skippedTicks, nextMs: hasSameTimes ? now.nextMs : old.nextMs }
}

/** The keys of a `repeat` hold nothing but its progress. So they stay, or return as they were last. */
async function revertRepeated(
  snapshots: Snapshots,
  schedule: ScheduleName,
  difference: Versions,
): Promise<ScheduleUndo | undefined> {
  const isTime = [difference.old, difference.now].every((kv) => kv === undefined || isTickTime(kv))
  const ticks = isTime ? await ticksOf(snapshots, schedule) : undefined
  if (ticks === undefined || difference.old === undefined) return undefined
  if ((ticks.now ?? difference.now) !== undefined) return { queue: schedule.queue, step: undefined }
  const changes = [{ ...difference, old: await snapshots.beforeDeletion(difference.old) }]
  return { queue: schedule.queue, step: { type: 'write', changes } }
}

const isTickTime = (stored: KeyValue | undefined): boolean =>
  stored !== undefined && TICK_TIME.test(latin1(stored.value.subarray(0, 32)))

/** The key `ticks/NAME`, if a `repeat` had it at the target and still had ticks to come. */
async function ticksOf(snapshots: Snapshots, { queue, name }: ScheduleName): Promise<Versions | undefined> {
  const [ticks, next] = [`${queue}ticks/${name}`, `${queue}next/${name}`]
  await snapshots.load([ticks, next])
  const isRepeated = isTickTime(snapshots.get(ticks).old) && isTickTime(snapshots.get(next).old)
  return isRepeated ? snapshots.get(ticks) : undefined
}

/** Whether a job was pushed since the target, for the latest tick of a schedule that the undo does not change. */
export async function isLatestTick(snapshots: Snapshots, { queue, id, own }: JobAtRevisions): Promise<boolean> {
  const [, name, time] = TICK_JOB_ID.exec(id) ?? []
  if (name === undefined || Object.values(own).some((versions) => versions?.old !== undefined)) return false
  try {
    const ticks = await ticksOf(snapshots, { queue, name })
    if (ticks?.now !== undefined && Number(latin1(ticks.now.value)) === Number(time)) return true
    await snapshots.load([`${queue}schedules/${name}`])
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
    return false
  }
  const record = snapshots.get(`${queue}schedules/${name}`)
  const [old, now] = [recordOf(record.old), recordOf(record.now)]
  if (old === undefined || now?.lastMs !== Number(time)) return false
  const { lastMs, nextMs, skippedTicks } = now
  const reverted = encodeScheduleRecord({ ...old, lastMs, nextMs, skippedTicks })
  return !differs({ old: { value: reverted, lease: 0n }, now: record.now })
}
