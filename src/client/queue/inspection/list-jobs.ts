/**
 * Lists a queue's jobs. A source of ids gives the order, and each page of jobs is then read by id, as `get` does. The
 * pages are of different revisions, so a job that changes its state meanwhile may be missed or listed twice.
 */
import { EMPTY, isStoreFull, refuse, text } from '../../../platform/base/index.ts'
import { JOB_LIST, type JobPage } from '../../../protocol/etcd/index.ts'
import { codecs, type Codec } from '../../base/codec.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { checkTypes, type CallOptions } from '../../rpc/index.ts'
import type { View } from '../../watches/view-types.ts'
import { readDone } from '../completed-jobs.ts'
import { CURSOR, dueKey, readDueKey } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import { hasCode } from '../session.ts'
import type { JobReader, JobStatus } from './job-status.ts'
import { deadStatusOf, JOBS_PER_READ, latestStatusOf, readJobs, unfinishedStatusOf } from './job-status.ts'
import { lacksIndex, sectionPages } from './from-index.ts'
import { heldJobs, waitingIn, type HeldJob } from './packed-listing.ts'

/** The states of a job. */
export type JobState = 'active' | 'waiting' | 'delayed' | 'dead' | 'done'

/** The options of `JobQueue.list`. `timeoutMs` applies per page. */
export type ListJobsOptions<State extends JobState = JobState> = CallOptions & {
  /** The state of the jobs to list. Default: active, waiting, delayed, dead and done ones, in that order. */
  readonly state?: State
  /** The maximum number of jobs. */
  readonly limit?: number
}

type Listing<T> = JobReader & {
  readonly codec: Codec<T>
  readonly options: CallOptions
  readonly pageSize: number
}
type Pages<Item> = AsyncGenerator<readonly Item[], void, void>
type IndexedState = 'waiting' | 'dead' | 'done'

const STATES: readonly JobState[] = ['active', 'waiting', 'delayed', 'dead', 'done']

const IDS_PER_PAGE = 250
const MAX_PLACE = 1_000

export function listJobs<T>(
  host: JobReader,
  codec: Codec<T>,
  given: ListJobsOptions = {},
): AsyncIterable<JobStatus<T>> {
  checkTypes(given)
  const { state: wanted, limit: most, ...options } = given
  const [state, limit] = [wanted ?? undefined, most ?? Infinity]
  if (state !== undefined && !STATES.includes(state))
    refuse('invalid-request', `state is one of ${STATES.join(', ')}, not ${JSON.stringify(state)}`)
  if (limit !== Infinity && !(Number.isSafeInteger(limit) && limit >= 0))
    refuse('invalid-request', `limit is a whole number, 0 or more, not ${String(limit)}`)
  const listing = { ...host, codec, options, pageSize: Math.min(limit, JOBS_PER_READ) }
  return {
    async *[Symbol.asyncIterator]() {
      let left = limit
      if (left === 0) return
      for (const one of state === undefined ? STATES : [state])
        for await (const page of pagesOf(listing, one))
          for (const job of page) {
            yield job
            if (--left === 0) return
          }
    },
  }
}

async function* pagesOf<T>(listing: Listing<T>, state: JobState): Pages<JobStatus<T>> {
  if (state === 'active') yield* activePages(listing)
  else if (state === 'delayed') yield* delayedPages(listing)
  else for await (const ids of indexedIds(listing, state)) yield await read(listing, state, ids)
}

async function* activePages<T>(listing: Listing<T>): Pages<JobStatus<T>> {
  const { options, pageSize } = listing
  const state = 'active'
  const held = await heldJobs(listing, options)
  for (const some of split(listing, held))
    yield await read(
      listing,
      state,
      some.map(({ id }) => id),
      some,
    )
  // A job may have been unpacked since.
  const listed = new Set(held.map(({ id }) => id))
  for await (const claims of sectionPages(listing, 'claims', pageSize, options))
    yield await read(
      listing,
      state,
      claims.map(({ key }) => key).filter((id) => !listed.has(id)),
    )
}

/** Leaves out the jobs that are in another state by now. */
async function read<T>(
  listing: Listing<T>,
  state: JobState,
  ids: readonly string[],
  held: readonly HeldJob[] = [],
): Promise<readonly JobStatus<T>[]> {
  const { client, records, codec, options } = listing
  if (ids.length === 0) return []
  if (state === 'done') {
    const { results } = await commitUnconditionally(
      client,
      ids.map((id) => records.done.op.get(id)),
      options,
    )
    return results
      .flatMap((entry) => (entry && readDone(codec, entry)) ?? [])
      .map((job) => Object.assign(job, { state }))
  }
  const statusOf = state === 'dead' ? deadStatusOf : state === 'delayed' ? latestStatusOf : unfinishedStatusOf
  const jobs = await readJobs(listing, ids, held, options)
  return jobs.flatMap((job) => statusOf(codec, job) ?? []).filter((job) => job.state === state)
}

async function* delayedPages<T>(listing: Listing<T>): Pages<JobStatus<T>> {
  const { records, options } = listing
  /** The listed jobs whose metadata has no time. Servers keep moving the entry of a follow-up. */
  const undated = new Set<string>()
  let isIndexed = false
  const onIndexed = (): void => void (isIndexed = true)
  for await (const entries of sectionPages(listing, 'due', listing.pageSize, options, onIndexed)) {
    const keys = entries.map(({ key }) => key)
    const jobs = await read(
      listing,
      'delayed',
      keys.map((key) => readDueKey(key).id),
    )
    const byId = new Map(jobs.map((job) => [job.id, job]))
    const page: JobStatus<T>[] = []
    for (const key of keys) {
      const job = byId.get(readDueKey(key).id)
      if (job?.state !== 'delayed' || undated.has(job.id)) continue
      if (job.atMs === undefined) {
        undated.add(job.id)
        page.push(Object.assign(job, { atMs: readDueKey(key).atMs }))
        continue
      }
      // An entry for another time is stale, unless it has replaced the job's own because the id was in use.
      const own = dueKey(job.atMs, job.id)
      if (own === key || (await records.due.get(own, options)) === undefined) page.push(job)
    }
    yield page
  }
  // Only the index has the jobs of delayed segments among the others.
  if (isIndexed) return
  try {
    for await (const ids of packedIds(listing)) yield await read(listing, 'delayed', ids)
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
  }
}

/** How many waiting jobs `list` has before this one. Undefined if it is not among the first, or there is no index. */
export async function placeOf(host: JobReader, id: string, options: CallOptions = {}): Promise<number | undefined> {
  const listing = { ...host, codec: codecs.bytes, options, pageSize: IDS_PER_PAGE }
  let page = await firstPage(listing, 'waiting')
  for (let before = 0; page !== undefined; before += IDS_PER_PAGE) {
    const index = page.ids.findIndex((other) => text(other) === id)
    if (index >= 0) return before + index
    const isLast = page.next.length === 0 || before + IDS_PER_PAGE >= MAX_PLACE
    page = isLast ? undefined : await readPage(listing, 'waiting', page.next)
  }
  return undefined
}

/** The ids in the order of the servers' index, or else in their own. */
async function* indexedIds<T>(listing: Listing<T>, state: IndexedState): Pages<string> {
  let page = await firstPage(listing, state)
  if (page === undefined) yield* scannedIds(listing, state)
  while (page !== undefined) {
    yield page.ids.map((id) => text(id))
    page = page.next.length === 0 ? undefined : await readPage(listing, state, page.next)
  }
}

/** Undefined if the servers have no index, or this user may not read or build it. */
async function firstPage<T>(listing: Listing<T>, state: IndexedState): Promise<JobPage | undefined> {
  try {
    return await readPage(listing, state, EMPTY)
  } catch (error) {
    if (!lacksIndex(error) && !isStoreFull(error)) throw error
    return undefined
  }
}

/** Builds the index if no worker has yet, in steps of a few thousand keys. */
async function readPage<T>(listing: Listing<T>, state: IndexedState, after: Uint8Array): Promise<JobPage> {
  const { client, records, options, pageSize: limit } = listing
  const list = packedOperation(records, 'list', { query: { list: JOB_LIST[state], after, limit, revisions: [] } })
  for (;;) {
    const [{ page }] = (await commitUnconditionally(client, [list], options)).results
    if (page === undefined) refuse('protocol-error', 'the server sent no page of jobs')
    // A misspelt name must not leave an index behind.
    if (page.isIndexed || (await scannedIds(listing, state).next()).done === true) return page
    await commitUnconditionally(client, [packedOperation(records, 'index')], options)
  }
}

async function* scannedIds<T>(listing: Listing<T>, state: IndexedState): Pages<string> {
  yield* keysOf(listing, listing.records[state === 'waiting' ? 'jobs' : state])
  if (state === 'waiting') yield* packedIds(listing)
}

async function* packedIds<T>(listing: Listing<T>): Pages<string> {
  const { records, options } = listing
  for await (const segment of records.segments.scan({ ...options, pageSize: 1 })) {
    const ids = waitingIn(segment, await records.all.get(CURSOR, options)).map(({ id }) => id)
    yield* split(listing, ids)
  }
}

async function* keysOf<T, Value>({ options, pageSize }: Listing<T>, view: View<Value>): Pages<string> {
  // A scan for each page, because one at a fixed revision fails once that is compacted.
  for (let from = ''; ;) {
    const page = await view.scan({ ...options, from, keysOnly: true, limit: pageSize }).all()
    const last = page.at(-1)
    if (last === undefined) return
    yield page.map(({ key }) => key)
    if (page.length < pageSize) return
    from = `${last.key}\0`
  }
}

function split<T, Item>({ pageSize }: Listing<T>, items: readonly Item[]): readonly (readonly Item[])[] {
  const length = Math.ceil(items.length / pageSize)
  return Array.from({ length }, (_, i) => items.slice(i * pageSize, (i + 1) * pageSize))
}
