/** Words the call that recreates a BullMQ job scheduler in Skein, with the same ticks as far as possible. Pure. */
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

/** For `skein/bullmq`, where BullMQ itself reads the pattern. */
export function adviseUpsert(scheduler: BullmqScheduler): SchedulerAdvice {
  const fields = fieldsOf(scheduler)
  const numberOf = (name: string): number | undefined => (fields.has(name) ? Number(fields.get(name)) : undefined)
  const [every, startDate, endDate, limit] = ['every', 'startDate', 'endDate', 'limit'].map(numberOf)
  const repeat = { pattern: fields.get('pattern'), tz: fields.get('tz'), every, startDate, endDate, limit }
  const name = JSON.stringify(fields.get('name') ?? '')
  const template = `{"name":${name},"data":${fields.get('data') ?? '{}'},"opts":${fields.get('opts') ?? '{}'}}`
  return {
    call: `upsertJobScheduler(${JSON.stringify(scheduler.key)}, ${JSON.stringify(repeat)}, ${template})`,
    differences: limit === undefined ? [] : ['its limit counts from 0 again'],
  }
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
