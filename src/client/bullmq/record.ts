/** The value of a job: BullMQ's fields as JSON, with name and data first, so that operators can read it. */
import type { JobJson, JobProgress, JobState, JobsOptions, ParentKeys } from 'bullmq'
import { numeric, withNumbers } from './numbers.ts'

type Optional<Fields> = { readonly [Name in keyof Fields]?: Fields[Name] | undefined }

/** BullMQ's lock, until a cluster time. It is void without the native claim of the revision `claim`. */
export type Lock = { readonly token: string; readonly untilMs: number; readonly claim: number }

export type JobRecord = {
  readonly name: string
  readonly data: unknown
  readonly opts: JobsOptions
  readonly timestamp: number
} & Optional<{
  delay: number
  priority: number
  progress: JobProgress
  attemptsMade: number
  attemptsStarted: number
  stalledCounter: number
  processedOn: number
  processedBy: string
  finishedOn: number
  returnvalue: unknown
  failedReason: string
  stacktrace: string
  /** The error with which the next worker fails the job instead of running it. */
  deferredFailure: string
  repeatJobKey: string
  deduplicationId: string
  parent: ParentKeys
  /** When a delayed job is due, by the application's clock. It remains after the servers have promoted the job. */
  dueOn: number
  /** Since when a parent waits for its children. */
  waitingSince: number
  /** The staged flow that holds the job back until all of its jobs are stored. */
  heldBy: string
  lock: Lock
  /** Whether there may be keys under `children/`. Most jobs are spared those reads. */
  hasChildren: true
}>

/** BullMQ's name for a job of any queue. */
export const jobKeyOf = ({ queueKey, id }: ParentKeys): string => `${queueKey}:${id}`

export function newRecord(json: JobJson): JobRecord {
  const { name, opts, parent, repeatJobKey, deduplicationId } = json
  const { delay = 0, priority = 0 } = withNumbers(opts, ['delay', 'priority'])
  const timestamp = numeric('timestamp', json.timestamp)
  const data: unknown = JSON.parse(json.data || '{}')
  return { name, data, opts, timestamp, delay, priority, parent, repeatJobKey, deduplicationId }
}

/** A value that Skein's own API has pushed becomes the data of a job without a name. */
export function parseRecord(value: string): JobRecord {
  let data: unknown = value
  try {
    data = JSON.parse(value)
  } catch {
    // Text is data too.
  }
  const { opts, timestamp } = (data ?? {}) as Partial<Record<keyof JobRecord, unknown>>
  const isRecord = typeof opts === 'object' && opts !== null && typeof timestamp === 'number'
  return isRecord ? (data as JobRecord) : { name: '', data, opts: {}, timestamp: 0 }
}

export function toJobJson(id: string, state: JobState, record: JobRecord): JobJson {
  const { parent, dueOn, returnvalue } = record
  const json: Optional<JobJson> = {
    id,
    name: record.name,
    data: JSON.stringify(record.data) ?? '{}',
    opts: record.opts,
    timestamp: record.timestamp,
    // The servers promote a job, and an operator requeues a failed one, without changing its record.
    delay: dueOn !== undefined && state !== 'delayed' ? 0 : (record.delay ?? 0),
    finishedOn: state === 'completed' || state === 'failed' ? record.finishedOn : undefined,
    priority: record.priority ?? 0,
    progress: record.progress ?? 0,
    attemptsMade: record.attemptsMade ?? 0,
    attemptsStarted: record.attemptsStarted ?? 0,
    stalledCounter: record.stalledCounter ?? 0,
    processedOn: record.processedOn,
    processedBy: record.processedBy,
    returnvalue: returnvalue === undefined ? undefined : JSON.stringify(returnvalue),
    failedReason: record.failedReason,
    stacktrace: record.stacktrace,
    deferredFailure: record.deferredFailure,
    repeatJobKey: record.repeatJobKey,
    deduplicationId: record.deduplicationId,
    parent,
    parentKey: parent && jobKeyOf(parent),
  }
  return json as JobJson
}
