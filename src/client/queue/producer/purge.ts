/**
 * Empties a queue: removes the jobs that are delayed or waiting, page by page, and never one that a worker has.
 * A run stays too, unless the call has `force`, and so does a key that no push has marked as a job.
 */
import {
  decodeSegment,
  isGeneratedId,
  isJobMetadata,
  isSegmentName,
  jsonObjectIn,
} from '../../../protocol/wire/index.ts'
import { CONFLICT, retryConflicts } from '../../keys/conflicts.ts'
import { Deadline } from '../../keys/deadline.ts'
import { advisedKeysOf } from '../../keys/refused-deletes.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { refuseIfBullmq } from '../bullmq-queues.ts'
import { CURSOR, readDueKey } from '../key-layout.ts'
import { waitingIn } from '../inspection/packed-listing.ts'
import { isNested } from '../nested-queues.ts'
import { resumingPages } from '../resuming-scan.ts'
import { dropEarlierRecords } from '../reused-ids.ts'
import type { Session } from '../session.ts'
import { removeSegment } from '../state/segments.ts'
import { branch, exists, type JobTransition, type Writes } from '../state/transition.ts'
import { purgeDelayed, purgeWaiting } from '../state/unclaimed.ts'
import { readOwned } from '../steps/cleanup.ts'
import { runNamedBy } from '../steps/format.ts'
import { checkBoolean } from './push-options.ts'

type PurgedQueue = Pick<Session, 'client' | 'records' | 'transactions'>
type Removal = { readonly id: string; readonly transition: JobTransition }
type RemovalOf = (id: string, owned?: Writes) => JobTransition

const PAGE = 64
/** Other keys under `due/` are an application's. */
const DUE_KEY = /^\d{15}-./s

/** Resolves with the number of removed jobs. They move from delayed and packed to `jobs/`, so that comes last. */
export async function purgeJobs(
  host: PurgedQueue,
  given: CallOptions & { readonly force?: boolean } = {},
): Promise<number> {
  const { records } = host
  const { force, ...options } = given
  checkBoolean('force', force)
  const plan = force === true ? planForced : planUnlessBegun
  await refuseIfBullmq(records, 'queue.drain(true)', options)
  const { jobs, due, segments } = records
  const scan = { ...options, keysOnly: true, pageSize: PAGE }
  let removed = 0
  for await (const page of resumingPages(due, scan)) {
    // A stale entry may name a job a second time, and a transaction changes a key only once.
    const entries = page.filter(({ key }) => DUE_KEY.test(key)).map(({ key }) => readDueKey(key))
    const byId = new Map(entries.map(({ id, atMs }) => [id, atMs]))
    const removalOf: RemovalOf = (id, owned) => purgeDelayed(records, id, byId.get(id) ?? 0, owned)
    const removals = await plan(host, [...byId.keys()], removalOf, options, 'later')
    removed += await remove(host, removals, options)
  }
  for await (const page of resumingPages(segments, scan))
    for (const { key } of page) if (isSegmentName(key)) removed += await purgeSegment(host, key, options)
  for await (const page of resumingPages(jobs, scan)) {
    const own = page.filter(({ key, lease }) => lease === 0n && !isNested(key))
    const createdAt = new Map(own.map(({ key, createRevision }) => [key, createRevision]))
    const removalOf: RemovalOf = (id, owned) => purgeWaiting(records, id, createdAt.get(id) ?? 0, owned)
    const removals = await plan(host, [...createdAt.keys()], removalOf, options, 'jobs')
    removed += await remove(host, removals, options)
  }
  return removed
}

async function planForced(
  host: PurgedQueue,
  ids: readonly string[],
  removalOf: RemovalOf,
  options: CallOptions,
): Promise<readonly Removal[]> {
  const owned = await readOwned(host, 'about', ids, options)
  return ids.map((id) => ({ id, transition: removalOf(id, owned.get(id)) }))
}

async function planUnlessBegun(
  { records }: PurgedQueue,
  ids: readonly string[],
  removalOf: RemovalOf,
  options: CallOptions,
  section: 'later' | 'jobs',
): Promise<readonly Removal[]> {
  const { about, jobs } = records
  const found = ids.length === 0 ? [] : await about.getMany(ids, options)
  return ids.flatMap((id, i) => {
    const isRun = runNamedBy(found[i]?.bytes) !== undefined
    if (isRun && section === 'jobs') return []
    if (section === 'jobs' && !isJob(id, found[i]?.bytes)) return []
    const { guards, writes } = removalOf(id)
    // Beside `jobs/ID`, the delayed value is a follow-up. Any other job may begin its steps until the commit.
    const guard = isRun ? exists(jobs, id) : about.when(id).unchangedSince(found[i])
    return { id, transition: { guards: [...guards, guard], writes } }
  })
}

/** The servers refuse an application's keys only once a worker has started the queue. */
const isJob = (id: string, metadata: Uint8Array | undefined): boolean =>
  isGeneratedId(id) || (metadata !== undefined && isJobMetadata(jsonObjectIn(metadata)))

async function remove(host: PurgedQueue, removals: readonly Removal[], options: CallOptions): Promise<number> {
  try {
    return await removeAtOnce(host, removals, options)
  } catch (error) {
    if (advisedKeysOf(error) === undefined || removals.length === 1) throw error
    const half = removals.length >> 1
    return (await remove(host, removals.slice(0, half), options)) + (await remove(host, removals.slice(half), options))
  }
}

async function removeAtOnce(host: PurgedQueue, removals: readonly Removal[], options: CallOptions): Promise<number> {
  if (removals.length === 0) return 0
  const operations = removals.map(({ transition: { guards, writes } }) => branch(host.records, guards, writes))
  const { results, revision } = await commitUnconditionally(host.client, operations, options)
  const removed = removals.filter((_, i) => results[i] === true)
  // As in `cancel`, the jobs are gone even if this fails.
  await dropEarlierRecords(
    host,
    removed.map(({ id }) => id),
    revision,
    options,
  ).catch(() => undefined)
  return removed.length
}

async function purgeSegment(host: PurgedQueue, name: string, options: CallOptions): Promise<number> {
  const { client, records } = host
  const { all, segments } = records
  const deadline = new Deadline(host.transactions, options)
  return retryConflicts({ deadline, action: () => `purge the queue ${records.name}` }, async () => {
    const segment = await segments.get(name, deadline.limit(options))
    if (segment === undefined || decodeSegment(segment.bytes) === undefined) return 0
    const { guards, writes } = removeSegment(records, segment)
    const outcome = await client
      .txn()
      .if(...guards)
      .do(all.op.get(CURSOR), ...writes)
      .commit(deadline.limit(options))
    return outcome.succeeded ? waitingIn(segment, outcome.results[0]).length : CONFLICT
  })
}
