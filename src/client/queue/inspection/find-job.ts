/** Looks up one job's state and lists waiting jobs and their values, for operators. */
import { EMPTY, SkeinError } from '../../../platform/base/index.ts'
import { isGroupName, jsonObjectIn, locateJob } from '../../../protocol/wire/index.ts'
import type { Bytes } from '../../bytes.ts'
import { codecs } from '../../codec.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import type { HistoryBounds } from '../../keys/history.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { View } from '../../watches/view-types.ts'
import { getJob } from './get-job.ts'
import { priorityOf, pushedMs, recordsOf, SETTINGS } from '../key-layout.ts'
import { countPackedWith, firstPackedJobs, heldJobsIn, packedValues } from './packed-listing.ts'
import { settingsOf } from '../settings.ts'

export type FoundJob = {
  readonly isPaused: boolean
} & (
  | {
      readonly state: 'waiting'
      /** The number of free jobs ahead of this one. Undefined for caller-chosen ids, which do not sort by position. */
      readonly before: number | undefined
      /** The number of active jobs in the queue. */
      readonly atWork: number
    }
  | {
      readonly state: 'active'
      /** The name of the worker's client, if it has one. */
      readonly worker: string | undefined
      readonly lease: bigint
      readonly attempt: number
      readonly attempts: number
    }
  /** The job is delayed. `error` is from its last failed attempt, if any. */
  | { readonly state: 'delayed'; readonly atMs: number | undefined; readonly error: string | undefined }
  | { readonly state: 'dead'; readonly error: string; readonly attempts: number }
  | { readonly state: 'done'; readonly doneMs: number }
  /** The job was never pushed, or was completed and not retained. */
  | { readonly state: 'unknown' }
)

/** Matches generated job ids, which sort in processing order. */
const IN_ORDER = /^([!~]\d)?\d{16}-[0-9a-f]{16}/

export async function findJob(client: StoreCalls, queue: Bytes, id: string, options?: CallOptions): Promise<FoundJob> {
  const records = recordsOf(client, queue)
  const job = await getJob({ client, records }, codecs.bytes, id, options)
  const { paused: isPaused, batched } = settingsOf((await records.all.get(SETTINGS, options))?.bytes)
  if (job === undefined) return { state: 'unknown', isPaused }
  if (job.state === 'done') return { state: 'done', isPaused, doneMs: job.doneMs }
  if (job.state === 'delayed') return { state: 'delayed', isPaused, atMs: job.atMs, error: job.error }
  if (job.state === 'active') {
    const { worker, lease, attempts: attempt, maxAttempts: attempts } = job
    return { state: 'active', isPaused, worker, lease, attempt, attempts }
  }
  if (job.state === 'dead') return { state: 'dead', isPaused, error: job.error ?? '', attempts: job.attempts }
  const { jobs, claims, held } = records
  const reads = [countBefore(jobs, id), countBefore(claims, id), counted(claims.op.list()), held.op.list()] as const
  const [before, takenBefore, claimed, batches] = (await commitUnconditionally(client, reads, options)).results
  // Packed jobs have priority 0, so all of them precede an id that begins with `~`, and none one with `!`.
  const limit = locateJob(id) === undefined ? {} : { before: id }
  const hasPacked = batched !== undefined && IN_ORDER.test(id) && !id.startsWith('!')
  const ahead = hasPacked ? await countPackedWith(client, records, limit, options) : undefined
  const place = IN_ORDER.test(id) ? Math.max(0, before - takenBefore) + (ahead?.waiting ?? 0) : undefined
  return { state: 'waiting', isPaused, before: place, atWork: claimed + heldJobsIn(batches.entries).length }
}

function countBefore<T>(view: View<T>, id: string): Operation<number> {
  return counted(view.op.list({ to: id }))
}

/** Turns a range operation into a count-only one. */
function counted({ request, space }: Operation<unknown>): Operation<number> {
  return {
    space,
    request: request.type === 'range' ? { type: 'range', range: { ...request.range, countOnly: true } } : request,
    read: (response) => expected(response, 'range').range.count,
  }
}

/** Returns the first unclaimed jobs, in id order. */
export async function waitingJobs(
  client: StoreCalls,
  queue: Bytes,
  { limit, ...options }: CallOptions & { readonly limit: number },
): Promise<readonly { readonly id: string }[]> {
  const records = recordsOf(client, queue)
  const { jobs, claims } = records
  const packed = await firstPackedJobs(records, limit, options)
  const taken = new Set((await claims.scan({ ...options, keysOnly: true }).all()).map(({ key }) => key))
  const found = await jobs.scan({ ...options, keysOnly: true, limit: limit + taken.size }).all()
  const ids = new Set([...found.map(({ key }) => key), ...packed.map(({ id }) => id)])
  const free = [...ids].filter((id) => !taken.has(id))
  return (packed.length === 0 ? free : free.toSorted()).slice(0, limit).map((id) => ({ id }))
}

/** Jobs whose values are read in one transaction. */
const VALUES_PER_READ = 20

/** Returns the values of waiting, active or delayed jobs by id. A job in another state is left out. */
export async function jobValues(
  client: StoreCalls,
  queue: Bytes,
  ids: readonly string[],
  options?: CallOptions,
): Promise<ReadonlyMap<string, Uint8Array>> {
  const records = recordsOf(client, queue)
  const { jobs, later } = records
  const values = await packedValues(records, ids, options)
  for (let from = 0; from < ids.length; from += VALUES_PER_READ) {
    const reads = ids.slice(from, from + VALUES_PER_READ).flatMap((id) => [later.op.get(id), jobs.op.get(id)])
    const { results } = await commitUnconditionally(client, reads, options)
    for (const job of results) if (job !== undefined) values.set(job.key, job.bytes)
  }
  return values
}

export type JobLabels = {
  readonly priority: number
  readonly group: string | undefined
} & PushTime

type PushTime = {
  /** When the job was pushed. Undefined if its id has no timestamp and the servers record no times. */
  readonly pushedMs: number | undefined
  /** Whether the push is older than the space's history, which begins at `pushedMs`. */
  readonly isOlder?: boolean
}

/** Returns the priority, group and push time of waiting, active or delayed jobs, by id. */
export async function jobLabels(
  client: StoreCalls,
  queue: Bytes,
  ids: readonly string[],
  options?: CallOptions,
): Promise<ReadonlyMap<string, JobLabels>> {
  const { about, jobs } = recordsOf(client, queue)
  const labels = new Map<string, JobLabels>()
  // All keys of a queue are in one shard, so they share one history.
  let bounds: Promise<HistoryBounds> | undefined
  const boundsAt = async (key: Uint8Array): Promise<HistoryBounds> =>
    (bounds ??= client.historyBounds({ key, ...options }))
  for (let from = 0; from < ids.length; from += VALUES_PER_READ) {
    const some = ids.slice(from, from + VALUES_PER_READ)
    const reads = some.map((id) =>
      client
        .txn()
        .do(about.op.get(id), jobs.op.list({ from: id, to: `${id}\0`, keysOnly: true }))
        .nested(),
    )
    const { results } = await commitUnconditionally(client, reads, options)
    const labelled = some.map(async (id, i) => {
      const outcome = results[i]
      const [record, job] = outcome?.succeeded === true ? outcome.results : []
      const { priority, group } = jsonObjectIn(record?.bytes ?? EMPTY) ?? {}
      const own: JobLabels = {
        priority: typeof priority === 'number' ? priority : priorityOf(id),
        group: isGroupName(group) ? group : undefined,
        ...(await pushTimeOf({ client, boundsAt }, id, [record ?? [], job?.entries ?? []].flat(), options)),
      }
      return [id, own] as const
    })
    for (const [id, own] of await Promise.all(labelled)) labels.set(id, own)
  }
  return labels
}

/** A custom id, or one with a priority, has no timestamp. The history then dates the creation of the job's oldest key. */
async function pushTimeOf(
  { client, boundsAt }: { readonly client: StoreCalls; readonly boundsAt: (key: Uint8Array) => Promise<HistoryBounds> },
  id: string,
  keys: readonly { readonly keyBytes: Uint8Array; readonly createRevision: number }[],
  options?: CallOptions,
): Promise<PushTime> {
  const fromId = pushedMs(id)
  const [oldest] = keys.toSorted((a, b) => a.createRevision - b.createRevision)
  if (fromId !== undefined || oldest === undefined) return { pushedMs: fromId }
  const { keyBytes: key, createRevision } = oldest
  try {
    // Compaction keeps a live key's change, but not its time.
    const { oldestRevision, oldestMs } = await boundsAt(key)
    const older = { pushedMs: oldestMs, isOlder: true }
    if (createRevision < oldestRevision) return older
    // Changes from before the space's first timestamp have none.
    for await (const { timeMs } of client.history({ key, atRevision: createRevision, ...options }))
      return timeMs === undefined ? older : { pushedMs: timeMs }
    return { pushedMs: undefined }
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'unimplemented') return { pushedMs: undefined }
    throw error
  }
}
