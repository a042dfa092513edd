/** Words the call that recreates a BullMQ job scheduler in Skein, with the same ticks as far as possible. Pure. */
import { expandOptions } from './bullmq-record.ts'
import type { BullmqScheduler } from './bullmq-queue.ts'
import { parseJson, retryOptions, type JobOpts } from './bullmq-job.ts'

/** `call` is JavaScript, to follow `queue.`. Each of `differences` is a sentence about what the call does not keep. */
export type SchedulerAdvice = { readonly call: string; readonly differences: readonly string[] }

const DAY_RANGES = { ofMonth: '1-31', ofWeek: '0-7' } as const

/** For a native queue. `localZone` stands in for the time zone of BullMQ's workers, which Redis does not know. */
export function adviseSchedule(scheduler: BullmqScheduler, localZone: string): SchedulerAdvice {
  const fields = fieldsOf(scheduler)
  const [pattern, every, tz] = ['pattern', 'every', 'tz'].map((name) => fields.get(name))
  const differences: string[] = []
  if (pattern === undefined) differences.push('Skein counts the interval from the Unix epoch, so the ticks may shift')
  else if (tz === undefined)
    differences.push(`it has no tz, so BullMQ used its workers' time zone: check that this is ${localZone}`)
  for (const name of ['startDate', 'endDate', 'limit'])
    if (fields.has(name)) differences.push(`it loses its ${name} ${fields.get(name)}`)

  const opts = (parseJson(fields.get('opts') ?? '{}') ?? {}) as JobOpts
  const losses: string[] = []
  const retries = retryOptions(opts, 0, losses)
  differences.push(...losses.map((loss) => `it loses ${loss}`))
  const options = {
    ...(retries.attempts === 1 ? { attempts: 1 } : retries),
    ...(opts.priority && { priority: -opts.priority }),
  }
  const when =
    pattern === undefined ? { everyMs: Number(every) } : { cron: withEitherDay(pattern), zone: tz ?? localZone }
  const value = `{"name":${JSON.stringify(fields.get('name') ?? '')},"data":${fields.get('data') ?? '{}'}}`
  const words = [JSON.stringify(scheduler.key), JSON.stringify(when), value, JSON.stringify(options)]
  return { call: `schedules.set(${words.join(', ')})`, differences }
}

/** For `skein/bullmq`, where BullMQ itself reads the pattern. The call has the scheduler's ticks after `nowMs`. */
export function adviseUpsert(scheduler: BullmqScheduler, nowMs: number): SchedulerAdvice {
  const { key, nextMs, nextOpts = '{}' } = scheduler
  const fields = fieldsOf(scheduler)
  const numberOf = (name: string): number | undefined => (fields.has(name) ? Number(fields.get(name)) : undefined)
  const [every, startDate, endDate, limit] = ['every', 'startDate', 'endDate', 'limit'].map(numberOf)
  const isDue = nextMs <= nowMs
  // The limit applies to the job's count, which an upsert restarts, unlike the scheduler's.
  const count =
    (parseJson(nextOpts) as { repeat?: { count?: number } } | undefined)?.repeat?.count ?? numberOf('ic') ?? 1
  const pastTicks = isDue ? count : count - 1
  const ticks =
    every === undefined ? { pattern: fields.get('pattern'), startDate } : intervalThrough(nextMs, every, nowMs)
  const repeat = { ...ticks, tz: fields.get('tz'), endDate, limit: limit && Math.max(0, limit - pastTicks) }
  const name = JSON.stringify(fields.get('name') ?? '')
  const opts = JSON.stringify(expandOptions({ ...(parseJson(fields.get('opts') ?? '{}') as JobOpts) }))
  const template = `{"name":${name},"data":${fields.get('data') ?? '{}'},"opts":${opts}}`
  const differences = [
    ...(isDue ? ['its latest tick is past: if that job has not run, add it yourself'] : []),
    ...(every !== undefined && ticks.startDate !== undefined
      ? ['after its startDate, leave that out, or the ticks shift']
      : []),
    ...(repeat.limit === limit ? [] : [`its limit is what remains of ${limit}`]),
  ]
  return { call: `upsertJobScheduler(${JSON.stringify(key)}, ${JSON.stringify(repeat)}, ${template})`, differences }
}

/** BullMQ starts an interval at once if its `offset` is 0 or its `startDate` is past, and counts from there. */
function intervalThrough(
  tickMs: number,
  every: number,
  nowMs: number,
): Readonly<Record<'every' | 'offset' | 'startDate', number | undefined>> {
  return { every, offset: tickMs % every || every, startDate: tickMs > nowMs + every ? tickMs : undefined }
}

/** A legacy repeatable job has no hash. Its key is `NAME:JOB_ID:END_DATE:TZ:PATTERN`, with an interval as the pattern. */
function fieldsOf({ key, fields }: BullmqScheduler): ReadonlyMap<string, string> {
  if (fields.size > 0) return fields
  const words = key.split(':')
  const [endDate = '', tz = '', schedule = ''] = words.slice(-3)
  const kind = /^\d+$/.test(schedule) ? 'every' : 'pattern'
  const all = Object.entries({ name: words.slice(0, -4).join(':'), endDate, tz, [kind]: schedule })
  return new Map(all.filter(([, value]) => value !== ''))
}

/**
 * If both day fields are restricted, either may match. BullMQ counts a step over `*` as a restriction, and Skein, like
 * Vixie cron, does not. Over the explicit range, both do.
 */
function withEitherDay(pattern: string): string {
  const words = pattern.trim().split(/\s+/)
  const [ofMonth = '*', month = '*', ofWeek = '*'] = words.slice(-3)
  if (words.length < 5 || [ofMonth, ofWeek].some((field) => field === '*' || field === '?')) return pattern
  const days = [ofMonth.replace(/^\*/, DAY_RANGES.ofMonth), month, ofWeek.replace(/^\*/, DAY_RANGES.ofWeek)]
  return [...words.slice(0, -3), ...days].join(' ')
}
