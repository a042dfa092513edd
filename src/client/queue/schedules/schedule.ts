/** Schedules. All instances of an application compute the same run times (ticks) from them. */
import { failure, SkeinError, unknownOption } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { inMilliseconds, type Duration } from '../../base/durations.ts'
import { tickNonce } from '../job-nonce.ts'
import { timeText, type Records } from '../key-layout.ts'
import { NONCE, type PushTimes } from '../producer/push-options.ts'
import { nextTick, parseCron } from './cron.ts'
import { nextTickIn } from './time-zone.ts'

/**
 * When a schedule ticks.
 *
 * - `'0 6 * * *'`: a cron expression in UTC.
 * - `{ cron: '0 9 * * mon-fri', zone: 'Europe/Berlin' }`: cron in a time zone. With fixed hours, a time that DST
 *   skips fires right after the gap, and a repeated time fires once.
 * - `{ every: '1m30s' }` or `{ everyMs: 90_000 }`: every multiple of an interval from a second to a year.
 */
export type Schedule =
  | string
  | { readonly cron: string; readonly zone?: string }
  | { readonly everyMs: number }
  | { readonly every: Duration }

export type TickAfter = (afterMs: number) => number | undefined

/** While waiting for a tick, re-read the wall clock at least this often, in case it is stepped. */
export const MAX_TIMER_MS = 60_000
/** A tick counts as missed once it is this old. */
export const LATE_MS = 60_000

const FIELDS = ['cron', 'zone', 'everyMs'] as const
const MIN_INTERVAL_MS = 1_000
const MAX_INTERVAL_MS = 31_622_400_000

/** Compiles a schedule. Throws `invalid-request` if it is malformed. */
export function tickOf(schedule: Schedule, { zone }: Pick<World, 'zone'>): TickAfter {
  if (typeof schedule === 'string') return tickOf({ cron: schedule }, {})
  const given: { readonly cron?: unknown; readonly zone?: string; readonly everyMs?: unknown } = inMilliseconds<object>(
    schedule ?? {},
    ['every'],
  )
  // Reject unknown options: with a misspelt `zone`, the job would run at the wrong hour.
  const why = unknownOption('a schedule', given, FIELDS)
  if (why !== undefined) return reject(why)
  if (typeof given.cron === 'string' && given.everyMs === undefined) {
    const cron = parseCron(given.cron)
    if (given.zone === undefined) return (afterMs) => nextTick(cron, afterMs)
    const offsetAt = typeof given.zone === 'string' ? zone?.(given.zone) : undefined
    if (offsetAt === undefined)
      return reject(
        `there is no time zone ${JSON.stringify(given.zone)} here: a zone has a name such as "Europe/Berlin"`,
      )
    return (afterMs) => nextTickIn(cron, offsetAt, afterMs)
  }
  const { everyMs } = given
  if (given.cron !== undefined || typeof everyMs !== 'number')
    return reject('a schedule is a cron expression, { cron, zone } or { everyMs }')
  if (!Number.isInteger(everyMs) || everyMs < MIN_INTERVAL_MS || everyMs > MAX_INTERVAL_MS)
    return reject(`everyMs is a whole number from ${MIN_INTERVAL_MS} to ${MAX_INTERVAL_MS} (a year), not ${everyMs}`)
  return (afterMs) => (Math.floor(afterMs / everyMs) + 1) * everyMs
}

/** The runtime takes BST for Bangladesh, and EST for a zone without summer time. Stored schedules keep firing. */
export function refuseAbbreviation(schedule: Schedule): void {
  const zone = typeof schedule === 'object' && 'zone' in schedule ? schedule.zone : undefined
  if (zone !== undefined && /^(?!utc|gmt)[a-z]{3}$/i.test(zone))
    reject(`the time zone ${zone} is an abbreviation, which is ambiguous: give a name such as "Europe/London", or UTC`)
}

/** Binary-searches for the last tick in (`fromMs`, `toMs`]. */
export function lastTick(tickAfter: TickAfter, fromMs: number, toMs: number): number | undefined {
  const isAnyAfter = (ms: number): boolean => (tickAfter(ms) ?? Number.POSITIVE_INFINITY) <= toMs
  if (fromMs >= toMs || !isAnyAfter(fromMs)) return undefined
  let [some, none] = [Math.floor(fromMs), Math.ceil(toMs)]
  while (none - some > 1) {
    const middle = Math.floor((some + none) / 2)
    if (isAnyAfter(middle)) some = middle
    else none = middle
  }
  return tickAfter(some)
}

/** The id of the job for a tick. */
export const tickJobId = (name: string, atMs: number): string => `${name}-${timeText(atMs)}`

/** What identifies the job of a tick, whichever client pushes it. */
export function tickOptions(records: Records, name: string, atMs: number): PushTimes {
  const id = tickJobId(name, atMs)
  return { id, atMs, [NONCE]: tickNonce(records, id) }
}

/** The name of the schedule for whose tick a job was pushed, going by its id. */
export const scheduleOfJob = (id: string): string | undefined => /^(.*)-00[1-9]\d{12}$/s.exec(id)?.[1]

/** The time of that tick. */
export function tickOfJob(id: string): Date | undefined {
  if (scheduleOfJob(id) === undefined) return undefined
  const atMs = Number(id.slice(id.lastIndexOf('-') + 1))
  return new Date(atMs)
}

function reject(message: string): never {
  throw new SkeinError(failure('invalid-request', message))
}
