/**
 * The keys of a queue's stored schedules. Only clients write them, so they need no feature level.
 *
 *   QUEUE/schedules/NAME       the record: one line of JSON, then the value of each job
 *   QUEUE/timetable/TIME-NAME  the index of the records by their next tick, with empty values
 *   QUEUE/timetable/declared   the schedules that the application's code owns (client/queue/schedules/declare.ts)
 */
import { concatBytes, utf8 } from '../../platform/base/index.ts'
import { jsonObjectIn } from './queue-flow.ts'

type ScheduleFields = Readonly<Record<string, unknown>>

export type ScheduleRecord = {
  /** `{ cron, zone }` or `{ everyMs }`. */
  readonly schedule: ScheduleFields
  /** `catchUpMs`, and the push options of each job. */
  readonly options: ScheduleFields
  /** The next tick, in Unix milliseconds. */
  readonly nextMs: number
  /** The last tick that pushed a job. */
  readonly lastMs: number | undefined
  /** The ticks that the last job has kept from firing. A worker of 0.10.0 erases it. */
  readonly skippedTicks?: number | undefined
  readonly value: Uint8Array
}

const LINE_END = 0x0a
const START = utf8('{"nextMs":')

export function encodeScheduleRecord(record: ScheduleRecord): Uint8Array {
  const { nextMs, lastMs, schedule, options, skippedTicks, value } = record
  return concatBytes([utf8(`${JSON.stringify({ nextMs, lastMs, schedule, options, skippedTicks })}\n`), value])
}

/** Undefined for anything else, such as an application's own value under such a key. */
export function decodeScheduleRecord(bytes: Uint8Array): ScheduleRecord | undefined {
  const lineEnd = START.every((byte, i) => bytes[i] === byte) ? bytes.indexOf(LINE_END) : -1
  if (lineEnd < 0) return undefined
  const { nextMs, lastMs, schedule, options, skippedTicks } = jsonObjectIn(bytes.subarray(0, lineEnd)) ?? {}
  if (!isTime(nextMs) || !(lastMs === undefined || isTime(lastMs))) return undefined
  if (!isObject(schedule) || !isObject(options)) return undefined
  return {
    nextMs,
    lastMs,
    schedule,
    options,
    ...(isTime(skippedTicks) && { skippedTicks }),
    value: bytes.subarray(lineEnd + 1),
  }
}

const isTime = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
const isObject = (value: unknown): value is ScheduleFields => typeof value === 'object' && value !== null
