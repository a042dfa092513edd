/** Lists and counts a queue's jobs by BullMQ's states. A list of several pages is not of one revision. */
import type { JobState } from 'bullmq'
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import { JOB_LIST, PACKED_ACTION, type JobPage, type PackedRequest } from '../../protocol/etcd/index.ts'
import { expected } from '../index.ts'
import { IN_TRANSIT_MS, parseMetadata } from './job-store.ts'
import { idAfter, readTimed, sortable, unescapeName } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { rangeOf, transact } from './transaction.ts'

export type ListOptions = {
  readonly limit?: number
  readonly isReversed?: boolean
  /** A hint: jobs that are indexed under a later time may be left out. */
  readonly untilMs?: number
}

const PAGE_SIZE = 256

/** Ids in run order, or oldest first. */
export async function listIds(bound: BoundQueue, state: JobState, options: ListOptions = {}): Promise<string[]> {
  const { limit = Infinity, isReversed = false } = options
  if (limit <= 0) return []
  if (state === 'delayed' || state === 'completed' || state === 'waiting-children')
    return timedIds(bound, state, options)
  // The servers' index of dead jobs starts with the newest, and no index can be read backwards.
  const isBackwards = isReversed !== (state === 'failed')
  const ids: string[] = []
  for await (const page of pagesOf(bound, state)) {
    ids.push(...page)
    if (!isBackwards && ids.length >= limit) break
  }
  return (isBackwards ? ids.toReversed() : ids).slice(0, limit)
}

async function timedIds(
  { session, queue }: BoundQueue,
  state: 'delayed' | 'completed' | 'waiting-children',
  { limit = Infinity, isReversed = false, untilMs }: ListOptions,
): Promise<string[]> {
  const prefix = state === 'delayed' ? queue.native('due') : queue.own(state)
  const key = prefix + sortable(state === 'delayed' ? IN_TRANSIT_MS + 1 : 0)
  const rangeEnd = prefix + (untilMs === undefined || state === 'delayed' ? ':' : sortable(Math.floor(untilMs) + 1))
  if (key >= rangeEnd) return []
  const options = { keysOnly: true, reverse: isReversed, ...(limit !== Infinity && { limit }) }
  const found = await session.client.scan({ key, rangeEnd, ...options }).all()
  return found.map((entry) => readTimed(text(entry.key).slice(prefix.length)).id)
}

async function* pagesOf(
  bound: BoundQueue,
  state: 'waiting' | 'prioritized' | 'active' | 'failed',
): AsyncGenerator<readonly string[], void, void> {
  const { session, queue } = bound
  if (state === 'failed') {
    yield* indexPages(bound, 'dead')
    return
  }
  if (state === 'active') {
    const prefix = queue.native('claims')
    const claims = await session.client.scan({ prefix, keysOnly: true }).all()
    const ordered = claims.toSorted((a, b) => a.createRevision - b.createRevision)
    for (const { key } of ordered) yield [idAfter(prefix, key)]
    return
  }
  const usesPriorities = (await session.client.get(queue.single('uses-priorities'))) !== undefined
  if (!usesPriorities && state === 'prioritized') return
  for await (const ids of indexPages(bound, 'waiting')) {
    const plain = usesPriorities ? await withoutPriority(bound, ids) : new Set(ids)
    yield ids.filter((id) => plain.has(id) === (state === 'waiting'))
    // Jobs without a priority come first.
    if (state === 'waiting' && plain.size < ids.length) return
  }
}

async function withoutPriority({ session, queue }: BoundQueue, ids: readonly string[]): Promise<ReadonlySet<string>> {
  return transact(session, async (tx) => {
    await tx.read(ids.map((id) => queue.native('about', id)))
    return new Set(ids.filter((id) => !parseMetadata(tx.peek(queue.native('about', id))).priority))
  })
}

async function* indexPages(bound: BoundQueue, list: 'waiting' | 'dead'): AsyncGenerator<readonly string[], void, void> {
  const { session, queue } = bound
  const run = async (action: number, more: Partial<PackedRequest> = {}): Promise<JobPage | undefined> => {
    const packed = { queue: queue.nameBytes(), action, batch: '', ids: [], ...more }
    const { responses } = await session.client.txn({ compare: [], success: [{ type: 'packed', packed }], failure: [] })
    return expected(responses[0], 'packed').packed.page
  }
  for (let after: Uint8Array = EMPTY; ;) {
    const page = await run(PACKED_ACTION.list, {
      query: { list: JOB_LIST[list], after, limit: PAGE_SIZE, revisions: [] },
    })
    if (page?.isIndexed === true) {
      yield page.ids.map((id) => unescapeName(text(id)))
      if (page.next.length === 0) return
      after = page.next
      continue
    }
    // No worker has built the index yet, and an empty queue needs none.
    const prefix = queue.native(list === 'dead' ? 'dead' : 'jobs')
    if ((await session.client.scan({ prefix, keysOnly: true, limit: 1 }).all()).length === 0) return
    await run(PACKED_ACTION.index)
  }
}

export type Counts = Readonly<Record<JobState | 'repeat', number>> & {
  /** The numbers of prioritized jobs, by BullMQ's priority. */
  readonly byPriority: ReadonlyMap<number, number>
}

/** Counts at one revision. The counts of states that are not `wanted` are void. */
export async function countJobs(bound: BoundQueue, wanted: readonly (keyof Counts)[]): Promise<Counts> {
  const { session, queue } = bound
  const isReady = wanted.includes('waiting') || wanted.includes('prioritized')
  const prefixes = {
    ready: isReady && queue.native('jobs'),
    usesPriorities: isReady && queue.single('uses-priorities'),
    inTransit: (isReady || wanted.includes('delayed')) && queue.due(IN_TRANSIT_MS, ''),
    active: (isReady || wanted.includes('active')) && queue.native('claims'),
    later: wanted.includes('delayed') && queue.native('later'),
    failed: wanted.includes('failed') && queue.native('dead'),
    completed: wanted.includes('completed') && queue.own('completed'),
    parents: wanted.includes('waiting-children') && queue.own('waiting-children'),
    repeat: wanted.includes('repeat') && queue.own('schedulers'),
  }
  const asked = Object.entries(prefixes).flatMap(([name, prefix]) => (prefix === false ? [] : [{ name, prefix }]))
  return transact(session, async (tx) => {
    const responses =
      asked.length === 0 ? [] : await tx.ranges(asked.map(({ prefix }) => rangeOf(prefix, { countOnly: true })))
    const count = (name: keyof typeof prefixes): number =>
      responses[asked.findIndex((one) => one.name === name)]?.count ?? 0
    const byPriority =
      count('usesPriorities') > 0 ? await countPriorities(bound, tx.revision) : new Map<number, number>()
    const prioritized = [...byPriority.values()].reduce((sum, one) => sum + one, 0)
    return {
      waiting: count('ready') + count('inTransit') - count('active') - prioritized,
      prioritized,
      byPriority,
      active: count('active'),
      delayed: count('later') - count('inTransit'),
      failed: count('failed'),
      completed: count('completed'),
      'waiting-children': count('parents'),
      repeat: count('repeat'),
    }
  })
}

/** No index counts by priority, so this reads the metadata of all unfinished jobs. */
async function countPriorities({ session, queue }: BoundQueue, revision: number): Promise<Map<number, number>> {
  const idsIn = async (section: 'claims' | 'later'): Promise<ReadonlySet<string>> => {
    const prefix = queue.native(section)
    const found = await session.client.scan({ prefix, revision, keysOnly: true }).all()
    return new Set(found.map(({ key }) => text(key).slice(prefix.length)))
  }
  const [claimed, later] = await Promise.all([idsIn('claims'), idsIn('later')])
  const counts = new Map<number, number>()
  const prefix = queue.native('about')
  for await (const { key, value } of session.client.scan({ prefix, revision })) {
    const id = text(key).slice(prefix.length)
    const { priority, atMs } = parseMetadata(text(value))
    const isDelayed = later.has(id) && atMs !== IN_TRANSIT_MS
    if (priority && !isDelayed && !claimed.has(id)) counts.set(-priority, (counts.get(-priority) ?? 0) + 1)
  }
  return counts
}

export async function countDelayedBefore({ session, queue }: BoundQueue, beforeMs: number): Promise<number> {
  return transact(session, async (tx) => {
    const untilMs = Math.min(Math.max(beforeMs + session.skewMs(), IN_TRANSIT_MS + 1), 10 ** 15 - 1)
    const [key, rangeEnd] = [utf8(queue.due(IN_TRANSIT_MS + 1, '')), utf8(queue.due(untilMs, ''))]
    return (await tx.ranges([rangeOf('', { key, rangeEnd, countOnly: true })]))[0]?.count ?? 0
  })
}

/** The items from `start` to `end` inclusive, where negative positions count from the end, as in Redis. */
export function between<T>(items: readonly T[], start: number, end: number): T[] {
  return items.slice(start, end === -1 ? undefined : end + 1)
}

export async function rangeOfIds(
  bound: BoundQueue,
  state: JobState,
  start: number,
  end: number,
  isAscending: boolean,
): Promise<string[]> {
  const limit = start < 0 || end < 0 ? Infinity : end + 1
  return between(await listIds(bound, state, { limit, isReversed: !isAscending }), start, end)
}
