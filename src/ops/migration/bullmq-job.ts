/** Translates a BullMQ job into a Skein job, and lists what the translation would lose. Pure. */
import { strictText, text, utf8 } from '../../platform/base/index.ts'
import type { PushOptions } from '../../client/index.ts'
import type { BullmqJob } from './bullmq-queue.ts'
import { MAX_REQUEST_BYTES, tooLarge } from './common.ts'

export type Unmovable = { readonly type: 'unmovable'; readonly reason: string }

export type Translation =
  | Unmovable
  | {
      readonly type: 'job'
      /** The Skein job's value: the BullMQ job's name and data, as the JSON `{ name, data }`. */
      readonly value: Uint8Array
      /** The options for pushing the job in Skein, except its due time, which the caller adds. */
      readonly options: PushOptions
      /** Whether the application chose the job's id, rather than BullMQ's counter. */
      readonly isIdChosen: boolean
      /** The job's BullMQ features that Skein lacks. If there are any, the job is moved only with `--lossy`. */
      readonly losses: readonly string[]
      /** How the job behaves differently around its runs. Each completes the sentence "N jobs …". */
      readonly differences: readonly string[]
    }

/** The fields of a BullMQ job's `opts` that affect how it runs. */
export type JobOpts = {
  readonly jobId?: string | number
  readonly priority?: number
  readonly attempts?: number
  readonly backoff?: number | { readonly type?: string; readonly delay?: number; readonly jitter?: number }
  readonly de?: {
    readonly ttl?: number
    readonly replace?: boolean
    readonly reschedule?: boolean
    readonly keepLastIfActive?: boolean
  }
  readonly lifo?: boolean
  readonly removeOnComplete?: unknown
  readonly removeOnFail?: unknown
  /** Telemetry metadata, such as a trace context. */
  readonly tm?: string
  /** BullMQ Pro's. */
  readonly group?: unknown
}

/** BullMQ's other options, as it stores them. They have taken effect already, or concern flows, schedulers or logs. */
const SETTLED_OPTIONS = `delay timestamp sizeLimit kl keepLogs stackTraceLimit omc telemetry repeat repeatJobKey prevMillis
  parent fpof cpof idof rdof failParentOnFailure deduplication debounce`
const TRANSLATED_OPTIONS = 'jobId priority attempts backoff de lifo removeOnComplete removeOnFail tm group'
const KNOWN_OPTIONS: ReadonlySet<string> = new Set(`${SETTLED_OPTIONS} ${TRANSLATED_OPTIONS}`.split(/\s+/))

/** The default of a BullMQ worker's `maxStalledCount`. Redis does not know what the workers are set to. */
const MAX_STALLS = 1
/** Skein caps a backoff at a day by default, and BullMQ not at all. */
const DAY_MS = 86_400_000
const MAX_BACKOFF_MS = 100 * 365 * DAY_MS

export function translateJob(job: BullmqJob): Translation {
  const field = (name: string): string | undefined => {
    const bytes = job.fields.get(name)
    return bytes === undefined ? undefined : text(bytes)
  }
  if (job.sizeBytes > MAX_REQUEST_BYTES) return { type: 'unmovable', reason: tooLarge(`${job.sizeBytes} bytes`) }
  if (job.hasChildren || job.fields.has('parentKey'))
    return { type: 'unmovable', reason: 'it is part of a flow, and Skein has no flows' }
  if (job.fields.has('defa'))
    return { type: 'unmovable', reason: `BullMQ will fail it instead of running it: ${field('defa')}` }
  // Copy the job's JSON data as text: parsing it would round large integers written by producers in other languages.
  const data = strictText(job.fields.get('data') ?? utf8('')) ?? '\0'
  const opts = parseJson(field('opts') ?? '{}') as JobOpts | null | undefined
  if (data !== '' && parseJson(data) === undefined) return { type: 'unmovable', reason: 'its data is not JSON' }
  if (typeof opts !== 'object' || opts === null) return { type: 'unmovable', reason: 'its options are not JSON' }

  const losses: string[] = []
  // Prefer the job hash's `priority` field: BullMQ's `changePriority()` updates that, but not `opts.priority`.
  const priority = Number(field('priority') ?? opts.priority ?? 0)
  const chosenId = chosenIdOf(job, opts, field('deid'), losses)
  if (job.hasProgress) losses.push('its progress')
  if (job.fields.has('gid') || opts.group !== undefined) losses.push('its group')
  const retries = retryOptions(opts, Number(field('atm') ?? field('attemptsMade') ?? 0), losses)
  const maxStalls = MAX_STALLS - Number(field('stc') ?? field('stalledCounter') ?? 0)
  const id = chosenId ?? (priority === 0 ? job.id : undefined)
  return {
    type: 'job',
    value: utf8(`{"name":${JSON.stringify(field('name') ?? '')},"data":${data === '' ? '{}' : data}}`),
    options: {
      // BullMQ runs jobs without a priority first, then 1, 2, …; Skein runs 0 first, then -1, -2, ….
      ...(priority !== 0 && { priority: -priority }),
      ...(id !== undefined && { id }),
      ...retries,
      ...(maxStalls > 0 && { maxStalls }),
    },
    isIdChosen: chosenId !== undefined,
    losses,
    differences: differencesOf(job, opts, retries),
  }
}

function differencesOf(job: BullmqJob, opts: JobOpts, retries: PushOptions): readonly string[] {
  const { attempts = 1, backoffMs } = retries
  const differences: string[] = []
  const isSet = (retention: unknown): boolean => retention !== undefined && retention !== null && retention !== false
  const isRemoved = (retention: unknown): boolean => retention === true || retention === 0
  if (hasCustomId(job, opts) && !(isRemoved(opts.removeOnComplete) && isRemoved(opts.removeOnFail)))
    differences.push('have a custom id, which in Skein stops deduplicating once the job is completed or dead-lettered')
  if (isSet(opts.removeOnComplete) && !isRemoved(opts.removeOnComplete))
    differences.push('lose removeOnComplete: the keepDone of the Skein queue decides how long they are retained')
  if (isSet(opts.removeOnFail))
    differences.push('lose removeOnFail: if they fail, they stay in the dead-letter queue until they are deleted')
  if (opts.lifo === true && attempts > 1 && backoffMs === 0)
    differences.push('keep their place, but lose lifo: a retry goes to the back of the queue')
  if (opts.tm !== undefined) differences.push('lose their telemetry metadata')
  if (job.hasLogs) differences.push('lose their logs')
  for (const name of Object.keys(opts))
    if (!KNOWN_OPTIONS.has(name)) differences.push(`lose the unknown option ${JSON.stringify(name)}`)
  return differences
}

/**
 * BullMQ rejects only a custom id that its counter could produce, so `007` and numbers above 2^53 are custom. Old versions
 * accepted any number, which shows only in the options. A scheduler sets `jobId` itself.
 */
export function hasCustomId({ id, fields }: BullmqJob, { jobId }: JobOpts): boolean {
  const isLikeCounter = /^[1-9]\d*$/.test(id) && Number.isSafeInteger(Number(id))
  return !fields.has('rjk') && (!isLikeCounter || String(jobId) === id)
}

/**
 * Returns the job's custom id, or else its BullMQ deduplication id: a Skein job id also deduplicates while the job
 * exists.
 */
function chosenIdOf(
  job: BullmqJob,
  opts: JobOpts,
  deduplicationId: string | undefined,
  losses: string[],
): string | undefined {
  const isCustom = hasCustomId(job, opts)
  if (deduplicationId === undefined) return isCustom ? job.id : undefined
  const { ttl, replace, reschedule, keepLastIfActive } = opts.de ?? {}
  const name = JSON.stringify(deduplicationId)
  if (isCustom && job.id !== deduplicationId) losses.push(`its deduplication id ${name} (a Skein job has one id)`)
  else if ((ttl ?? 0) > 0 || replace === true || reschedule === true || keepLastIfActive === true)
    losses.push(`the throttling or debouncing of its deduplication id ${name}`)
  return isCustom ? job.id : deduplicationId
}

export function retryOptions({ attempts = 1, backoff }: JobOpts, attemptsMade: number, losses: string[]): PushOptions {
  // Give the job at least one attempt: a pending job may have used them all, for example before a manual retry.
  const attemptsLeft = Math.max(1, Math.ceil(attempts) - attemptsMade)
  const { type = 'fixed', delay = 0, jitter = 0 } = typeof backoff === 'number' ? { delay: backoff } : (backoff ?? {})
  const backoffFactor = type === 'exponential' ? 2 : 1
  // Skein restarts the attempt count at 1, so scale the initial backoff by the attempts already made in BullMQ.
  const backoffMs = delay === 0 ? 0 : delay * backoffFactor ** attemptsMade
  const isRetried = attemptsLeft > 1
  if (isRetried && type !== 'fixed' && type !== 'exponential')
    losses.push(`its custom backoff strategy ${JSON.stringify(type)}`)
  const lastBackoffMs = backoffMs * backoffFactor ** (attemptsLeft - 2)
  return {
    attempts: Math.min(attemptsLeft, Number.MAX_SAFE_INTEGER),
    backoffMs: Math.min(backoffMs, MAX_BACKOFF_MS),
    backoffFactor,
    ...(isRetried && jitter > 0 && { jitter }),
    ...(isRetried && lastBackoffMs > DAY_MS && { maxBackoffMs: MAX_BACKOFF_MS }),
  }
}

export function parseJson(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch {
    return undefined
  }
}
