/**
 * The command by which a leader checkpoints its group's uptime and the timers of maintenance, and a timer's record. In
 * any term but its own the command is a no-op. The formats are persisted and frozen.
 */
import type { Term } from '../../platform/base/index.ts'
import { count, format, list, optional, record, term, text, type Format } from './codec.ts'

/** A timer's name is part of an engine key. */
const MAX_NAME_BYTES = 512

type Timer = { readonly dueMs: number; readonly durationMs: number; readonly note: string }
type TimerRecord = { readonly task: string; readonly key: string; readonly timer: Timer | undefined }
export type UptimeCommand = { readonly term: Term; readonly uptimeMs: number; readonly changes: readonly TimerRecord[] }

const timerRecord = record<TimerRecord>({
  task: text(MAX_NAME_BYTES),
  key: text(MAX_NAME_BYTES),
  timer: optional(record<Timer>({ dueMs: count, durationMs: count, note: text() })),
})

export const TIMER_RECORD: Format<TimerRecord> = format('a timer', 1, timerRecord)
export const UPTIME_COMMAND: Format<UptimeCommand> = format(
  'a checkpoint of the uptime',
  1,
  record<UptimeCommand>({ term, uptimeMs: count, changes: list(timerRecord) }),
)
