/** The settings that restrict a queue's jobs, and so must return before them in an undo or a restore by value. */
import {
  flowIn,
  jsonObjectIn,
  keepSecondsOf,
  MAX_SETTINGS_BYTES,
  type FlowSettings,
  type QueueLimits,
} from '../../protocol/wire/index.ts'

export type QueueRules = { readonly isPaused: boolean; readonly flow: FlowSettings | undefined }

/** Parses the value of `QUEUE/settings` as servers do. */
export function queueRulesIn(settings: Uint8Array | undefined): QueueRules {
  const fields = settings !== undefined && settings.length <= MAX_SETTINGS_BYTES ? jsonObjectIn(settings) : undefined
  return { isPaused: fields?.['paused'] === true, flow: flowIn(fields?.['flow']) }
}

export const hasOrderedGroups = ({ flow }: QueueRules): boolean => flow?.groups?.concurrency === 1

/** Whether the settings `actual` start no job that `wanted` would hold back, or would give other default options. */
export function enforces(actual: Uint8Array | undefined, wanted: Uint8Array | undefined): boolean {
  const [has, needs] = [queueRulesIn(actual), queueRulesIn(wanted)]
  if (has.isPaused || needs.isPaused) return has.isPaused
  // A shorter retention would delete the dead jobs again as they return.
  if (keepDeadSecondsIn(actual) < keepDeadSecondsIn(wanted)) return false
  const defaults = needs.flow?.defaults
  if (defaults !== undefined && JSON.stringify(defaults) !== JSON.stringify(has.flow?.defaults)) return false
  return isWithin(has.flow, needs.flow) && isWithin(has.flow?.groups, needs.flow?.groups)
}

const keepDeadSecondsIn = (settings: Uint8Array | undefined): number =>
  keepSecondsOf(settings && jsonObjectIn(settings)?.['keepDead']) ?? Infinity

function isWithin(actual: QueueLimits = {}, wanted: QueueLimits = {}): boolean {
  if ((actual.concurrency ?? Infinity) > (wanted.concurrency ?? Infinity)) return false
  if (wanted.rate === undefined) return true
  return (
    actual.rate !== undefined && actual.rate.limit <= wanted.rate.limit && actual.rate.windowMs >= wanted.rate.windowMs
  )
}
