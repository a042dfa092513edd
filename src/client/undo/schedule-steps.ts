/**
 * Reverts a stored schedule's record together with its entries in the timetable. Apart, a worker could drop an entry
 * whose record is not back yet, and the schedule would never tick again.
 */
import { latin1 } from '../../platform/base/index.ts'
import { decodeScheduleRecord } from '../../protocol/wire/index.ts'
import { dueKey } from '../queue/key-layout.ts'
import { differs, type KeyName, type Snapshots, type Versions } from './snapshots.ts'
import type { Write } from './step.ts'

const SECTION = /\/(?=(schedules\/|timetable\/\d{15}-).)/gs
/** Bounds the reads for a key that has many such parts. */
const MAX_READINGS = 4

/** `queue` ends with a slash. `step` is undefined for an entry that is reverted with its record. */
export type ScheduleUndo = { readonly queue: KeyName; readonly step: Write | undefined }

/** Undefined if the key belongs to no schedule that has changed. */
export async function revertSchedule(snapshots: Snapshots, difference: Versions): Promise<ScheduleUndo | undefined> {
  const key = latin1(difference.key)
  for (const { index, 1: section = '' } of [...key.matchAll(SECTION)].slice(0, MAX_READINGS)) {
    const queue = key.slice(0, index + 1)
    const name = key.slice(queue.length + section.length)
    const recordKey = `${queue}schedules/${name}`
    if (key !== recordKey) await snapshots.load([recordKey])
    const record = key === recordKey ? difference : snapshots.get(recordKey)
    const ticksMs = [record.old, record.now].flatMap((kv) => (kv && decodeScheduleRecord(kv.value)?.nextMs) ?? [])
    const entries = [...new Set(ticksMs)].map((atMs) => `${queue}timetable/${dueKey(atMs, name)}`)
    const isOfSchedule = key === recordKey ? entries.length > 0 : entries.includes(key)
    if (!isOfSchedule || !differs(record)) continue
    if (key !== recordKey && snapshots.isInRange(record.key)) return { queue, step: undefined }
    await snapshots.load(entries)
    const changes = [record, ...entries.map((entry) => snapshots.get(entry)).filter(differs)]
    return { queue, step: { type: 'write', changes } }
  }
  return undefined
}
