/** Reads the keys of jobs at one revision, and tells each job's state from them. `get` and `list` share this. */
import { EMPTY } from '../../../platform/base/index.ts'
import type { ResponseOp } from '../../../protocol/etcd/index.ts'
import { isJobMetadata, jsonObjectIn, locateJob, placeIn } from '../../../protocol/wire/index.ts'
import { decodeValue, type Codec } from '../../base/codec.ts'
import type { Entry } from '../../keys/entry.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { bullmqTraceIn } from '../bullmq-queues.ts'
import { readClaim } from '../claims.ts'
import { failureIn, type JobFailure } from '../job-failure.ts'
import type { DeadJobMetadata, JobMetadata } from '../job-metadata.ts'
import { attemptsOf, DEFAULT_METADATA, freeStallsOf, hasFirstKey } from '../job-metadata.ts'
import { CURSOR, keyIn } from '../key-layout.ts'
import { inherited, plainMetadata } from '../job-metadata.ts'
import { priorityOf, pushedMs, SETTINGS } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import { isSuperseded } from '../reused-ids.ts'
import type { Session } from '../session.ts'
import { lacksIndex, sectionOperation } from './from-index.ts'
import { batchingIn, settingsOf } from '../settings.ts'
import { followUpOf, stateOf, type LiveState } from '../state/job-state.ts'
import { metadataIn, type JobClaim } from './inspect.ts'
import { heldJobsIn, waitingIn, type HeldJob, type WaitingPackedJob } from './packed-listing.ts'
import { suspensionIn, type JobTimeline } from './timeline.ts'

/** What `JobQueue.get` reports about a job that has not completed. */
export type JobDetails<T> = JobTimeline & {
  /** The job's id. */
  readonly id: string
  /** The job's value. Throws `codec-failed` if decoding fails. */
  readonly value: T
  /** When the job was pushed, in Unix milliseconds and to about a second. Absent if unknown: see `Job.pushedMs`. */
  readonly pushedMs?: number
  /** The job's priority. */
  readonly priority: number
  /** The job's group, if it has one. */
  readonly group: string | undefined
  /** How many attempts have started, including a running one. */
  readonly attempts: number
  /** The attempt after which the job is dead-lettered. */
  readonly maxAttempts: number
  /** The error of the last failed attempt, if any. */
  readonly error: string | undefined
  /** The last failed attempt, with its stack and cause. Absent if there is none. */
  readonly failure?: JobFailure
}

/** A job and its state, as `JobQueue.get` reports it. */
export type JobStatus<T> =
  | (JobDetails<T> & {
      /** `waiting`: ready to run. `dead`: in the dead-letter queue. */
      readonly state: 'waiting' | 'dead'
    })
  | (JobDetails<T> & {
      /** A worker has claimed the job. */
      readonly state: 'active'
      /** The name of the worker's client, if it has one. */
      readonly worker: string | undefined
      /** The worker's lease. */
      readonly lease: bigint
      /** When the worker claimed the job, in Unix milliseconds. Undefined if its claim has no time. */
      readonly sinceMs: number | undefined
      /** The value last passed to `Job.progress`. */
      readonly progress: unknown
    })
  | (JobDetails<T> & {
      /** The job is scheduled for later, or waits for a retry. */
      readonly state: 'delayed'
      /** When the job is due, in Unix milliseconds. */
      readonly atMs: number | undefined
    })
  | (JobTimeline & {
      /** The job has completed, and the queue retains it: see `keepDone`. */
      readonly state: 'done'
      /** The job's id. */
      readonly id: string
      /** The job's value. Undefined if over 256 KiB, which is not retained. */
      readonly value: T | undefined
      /** How many attempts the job took. */
      readonly attempts: number
      /** The completion time, in Unix milliseconds. */
      readonly doneMs: number
      /** When the job was pushed, if that is known. */
      readonly pushedMs?: number
    })

export type JobReader = Pick<Session, 'client' | 'records'>

type OwnKeys = {
  readonly ready: Entry<Uint8Array> | undefined
  readonly claim: Entry<string> | undefined
  readonly delayed: Entry<Uint8Array> | undefined
  readonly known: Entry<JobMetadata> | undefined
  readonly failed: Entry<Uint8Array> | undefined
  readonly reason: Entry<DeadJobMetadata> | undefined
}

export type StoredJobKeys = OwnKeys & {
  readonly queue: string
  readonly id: string
  readonly key: Uint8Array
  readonly revision: number
  /** The metadata of a job without options. */
  readonly plain: JobMetadata
  /** The job while it waits in a segment. */
  readonly packed: WaitingPackedJob | undefined
  readonly held: HeldJob | undefined
  /** Whether the dead job is not the latest with its id. */
  readonly isSuperseded: boolean
  /** When `ready` was created, if only that tells the push time. */
  readonly createdMs?: number | undefined
}

/** The most jobs of one `readJobs`. Their values must fit one response. */
export const JOBS_PER_READ = 32

/** Reads the batches too, unless the caller gives the jobs in them. */
export async function readJobs(
  host: JobReader,
  ids: readonly string[],
  batched: readonly HeldJob[] | undefined,
  options?: CallOptions,
): Promise<readonly StoredJobKeys[]> {
  const given = batched ?? []
  // Most jobs are found without the batches, in whose place this reads a key again.
  const first = await readWith(host, ids, { ...host.records.all.op.get(CURSOR), read: () => given }, options)
  const isMissing = ({ id, ready, delayed, packed }: StoredJobKeys): boolean =>
    (ready ?? delayed ?? packed) === undefined && locateJob(id) !== undefined
  if (batched !== undefined || !first.mayBePacked || !first.jobs.some(isMissing))
    return withCreationTimes(host, first.jobs, options)
  const packable = ids.filter((id) => locateJob(id) !== undefined)
  const fromIndex = sectionOperation(host.records, 'held', { ids: packable })
  const fromKeys = host.records.held.op.list()
  let hasIndex = true
  const indexed = await readWith(
    host,
    ids,
    {
      ...fromIndex,
      read(response) {
        const page = fromIndex.read(response)
        hasIndex = page !== undefined
        return heldJobsIn(page?.entries ?? [])
      },
    },
    options,
  ).catch((error: unknown) => (lacksIndex(error) ? undefined : Promise.reject(error)))
  const scan = { ...fromKeys, read: (response: ResponseOp | undefined) => heldJobsIn(fromKeys.read(response).entries) }
  const { jobs } = indexed !== undefined && hasIndex ? indexed : await readWith(host, ids, scan, options)
  return withCreationTimes(host, jobs, options)
}

async function readWith(
  host: JobReader,
  ids: readonly string[],
  heldJobs: Operation<readonly HeldJob[]>,
  options?: CallOptions,
): Promise<{ readonly jobs: readonly StoredJobKeys[]; readonly mayBePacked: boolean }> {
  const { all, jobs, segments } = host.records
  const names = [...new Set(ids.flatMap((id) => locateJob(id)?.segment ?? []))]
  const reads = [
    heldJobs,
    all.op.get(SETTINGS),
    all.op.get(CURSOR),
    together(
      host,
      names.map((name) => segments.op.get(name)),
    ),
    together(
      host,
      ids.map((id) => ownKeysOf(host, id)),
    ),
  ] as const
  const { results, revision } = await commitUnconditionally(host.client, reads, options)
  const [inBatches, set, cursor, found, own] = results
  const plain = plainMetadata(settingsOf(set?.bytes).defaults)
  const waiting = new Map(found.flatMap((segment) => waitingIn(segment, cursor)).map((job) => [job.id, job]))
  const stored = ids.map((id, i): StoredJobKeys => {
    const keys = own[i] as OwnKeys
    return {
      ...keys,
      queue: host.records.name,
      id,
      key: keyIn(jobs, id),
      revision,
      plain,
      packed: waiting.get(id),
      held: inBatches.find((job) => job.id === id),
      isSuperseded: keys.reason !== undefined && isSuperseded(keys.failed?.modRevision ?? 0, keys.reason.modRevision),
    }
  })
  return { jobs: stored, mayBePacked: batchingIn(set?.bytes).stored !== undefined }
}

function together<T>({ client }: JobReader, reads: readonly Operation<T>[]): Operation<readonly T[]> {
  const { read, ...nested } = client
    .txn()
    .do(...reads)
    .nested()
  return { ...nested, read: (response) => read(response).results as readonly T[] }
}

function ownKeysOf({ client, records }: JobReader, id: string): Operation<OwnKeys> {
  const { jobs, claims, later, about, dead, why } = records
  const { read, ...nested } = client
    .txn()
    .do(jobs.op.get(id), claims.op.get(id), later.op.get(id), about.op.get(id), dead.op.get(id), why.op.get(id))
    .nested()
  return {
    ...nested,
    read(response) {
      const outcome = read(response)
      const [ready, claim, delayed, known, failed, reason] = outcome.succeeded ? outcome.results : []
      return { ready, claim, delayed, known, failed, reason }
    },
  }
}

/** A job with only a narrow priority, or an older client's id, has no metadata. The servers' history dates it. */
async function withCreationTimes(
  { client, records }: JobReader,
  jobs: readonly StoredJobKeys[],
  options?: CallOptions,
): Promise<readonly StoredJobKeys[]> {
  const revisions = jobs.map(({ id, ready, known }) => {
    const metadata = metadataIn(known)
    const isUndated = (pushedMs(id) ?? metadata?.pushedMs) === undefined && hasFirstKey(metadata)
    return isUndated ? (ready?.createRevision ?? 0) : 0
  })
  if (revisions.every((revision) => revision === 0)) return jobs
  const times = packedOperation(records, 'times', { query: { list: 0, after: EMPTY, limit: 0, revisions } })
  try {
    const [{ page }] = (await commitUnconditionally(client, [times], options)).results
    return jobs.map((job, i) => ({ ...job, createdMs: page?.timesMs[i] || undefined }))
  } catch (error) {
    if (!lacksIndex(error)) throw error
    return jobs
  }
}

function liveStateOf({ ready, claim, delayed, known, packed, held }: StoredJobKeys): LiveState<Uint8Array> {
  const own = { ready: ready?.bytes, later: delayed?.bytes, isClaimed: claim !== undefined }
  return stateOf({
    ...own,
    hasRun: metadataIn(known)?.run !== undefined,
    inSegment: packed?.value,
    inBatch: held?.value,
  })
}

/** Undefined unless the job is waiting, active or delayed. */
export function unfinishedStatusOf<T>(codec: Codec<T>, job: StoredJobKeys): JobStatus<T> | undefined {
  const { ready, known, plain, held } = job
  const metadata = metadataIn(known) ?? (ready === undefined ? recordOf(held ?? job.packed) : undefined)
  const started = known === undefined || metadata === undefined ? 0 : Math.max(0, attemptsOf(known))
  const isUnbound = started === 0 && held === undefined && metadata?.fromDefaults?.includes('attempts') === true
  const policy = { ...(metadata ?? plain), ...(isUnbound && { attempts: plain.attempts }) }
  const state = liveStateOf(job)
  switch (state.type) {
    case 'absent':
      return undefined
    case 'active':
    case 'in-batch': {
      const details = detailsOf(job, policy, Math.max(1, started))
      return withValue(codec, job, { state: 'active', ...details, ...holderOf(job) } as const, state.value)
    }
    case 'waiting':
    case 'in-segment': {
      const details = detailsOf(job, policy, started)
      const atMs = state.type === 'in-segment' ? placeIn(job.packed?.record).atMs : undefined
      if (atMs !== undefined) return withValue(codec, job, { state: 'delayed', ...details, atMs } as const, state.value)
      return withValue(codec, job, { state: 'waiting', ...details } as const, state.value)
    }
    case 'delayed':
    case 'suspended': {
      const details = { ...detailsOf(job, policy, started), ...suspensionIn(policy) }
      return withValue(codec, job, { state: 'delayed', ...details, atMs: policy.atMs } as const, state.value)
    }
    default:
      return state satisfies never
  }
}

function holderOf({ held, claim }: StoredJobKeys): Omit<JobClaim, 'id'> {
  if (held !== undefined) return { worker: held.worker, lease: held.lease, sinceMs: held.sinceMs, progress: undefined }
  const { worker, sinceMs, progress } = readClaim(claim?.value ?? '')
  return { worker, lease: claim?.lease ?? 0n, sinceMs, progress }
}

/** The same, but of the job's follow-up if it has one. Only `due/` has that one's time. */
export function latestStatusOf<T>(codec: Codec<T>, job: StoredJobKeys): JobStatus<T> | undefined {
  const followUp = followUpOf(liveStateOf(job))
  if (followUp === undefined) return unfinishedStatusOf(codec, job)
  const { pushedMs: _unknown, ...policy } = inherited(metadataIn(job.known) ?? job.plain, 0, 0, '')
  const details = detailsOf({ id: job.id }, policy, 0)
  return withValue(codec, job, { state: 'delayed', ...details, atMs: undefined } as const, followUp)
}

function recordOf(job: WaitingPackedJob | undefined): JobMetadata | undefined {
  const fields = job?.record && jsonObjectIn(job.record)
  return isJobMetadata(fields) ? (fields as JobMetadata) : undefined
}

/** Undefined if no dead job has this id. */
export function deadStatusOf<T>(codec: Codec<T>, job: StoredJobKeys): JobStatus<T> | undefined {
  const reason = metadataIn(job.reason)
  // Any `createdMs` is that of a later job with this id.
  const details = detailsOf({ id: job.id }, reason ?? DEFAULT_METADATA, reason?.tries ?? 0)
  return job.failed && withValue(codec, job, { state: 'dead', ...details } as const, job.failed.bytes)
}

function detailsOf(
  { id, createdMs }: Pick<StoredJobKeys, 'id' | 'createdMs'>,
  policy: JobMetadata,
  attempts: number,
): Omit<JobDetails<never>, 'value'> {
  const atMs = policy.pushedMs ?? pushedMs(id) ?? createdMs
  return {
    id,
    ...(atMs !== undefined && { pushedMs: Math.floor(atMs) }),
    ...(policy.parent !== undefined && { parent: policy.parent }),
    ...(policy.run !== undefined && { run: { waitsFor: [] } }),
    priority: policy.priority ?? priorityOf(id),
    group: policy.group,
    attempts,
    maxAttempts: policy.attempts + freeStallsOf(policy, attempts),
    error: policy.error,
    ...failureIn(policy),
  }
}

/** Decodes on demand, so that a bad value hides nothing else. */
function withValue<T, Rest extends { readonly failure?: JobFailure }>(
  codec: Codec<T>,
  { queue, key, revision }: StoredJobKeys,
  rest: Rest,
  bytes: Uint8Array,
): Rest & { readonly value: T } {
  const value = { enumerable: true, get: () => decodeValue(codec, key, revision, bytes) }
  const status = { ...rest, ...bullmqTraceIn(queue, rest.failure, bytes) }
  return Object.defineProperty(status, 'value', value) as Rest & { readonly value: T }
}
