/** Lists a queue's jobs by BullMQ's states. A list of several pages is not of one revision. */
import type { JobState } from 'bullmq'
import { EMPTY, text } from '../../platform/base/index.ts'
import { BEFORE_LOW_PRIORITIES, type KeyValue } from '../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import { ask, extendIndex, listAction, liveKeys, pageIn, type JobList } from './from-index.ts'
import { IN_TRANSIT_MS, parseMetadata } from './job-store.ts'
import { idAfter, readTimed, sortable, unescapeName } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { transact } from './transaction.ts'

export type ListOptions = {
  readonly limit?: number
  readonly isReversed?: boolean
  /** A hint: jobs that are indexed under a later time may be left out. */
  readonly untilMs?: number
}

type IndexedState = 'waiting' | 'failed'
type TimedState = 'delayed' | 'completed' | 'waiting-children'

/** The servers' lists of a state: the one in its order, and the reverse. */
const LISTS = {
  waiting: ['waiting', 'lastWaiting'],
  failed: ['oldestDead', 'dead'],
  delayed: ['due', 'lastDue'],
  completed: ['completed', 'lastCompleted'],
  'waiting-children': ['parents', 'lastParents'],
} as const

/** Ids in run order, or oldest first. */
export async function listIds(bound: BoundQueue, state: JobState, options: ListOptions = {}): Promise<string[]> {
  const { limit = Infinity, isReversed = false } = options
  if (limit <= 0) return []
  if (state === 'delayed' || state === 'completed' || state === 'waiting-children')
    return timedIds(bound, state, options)
  const ids: string[] = []
  for await (const page of pagesOf(bound, state, isReversed, limit)) {
    for (const id of page) ids.push(id)
    if (ids.length >= limit) break
  }
  return ids.slice(0, limit)
}

async function timedIds(bound: BoundQueue, state: TimedState, options: ListOptions): Promise<string[]> {
  const { session, queue } = bound
  const { limit = Infinity, isReversed = false, untilMs } = options
  const prefix = state === 'delayed' ? queue.native('due') : queue.own(state)
  const from = sortable(state === 'delayed' ? IN_TRANSIT_MS + 1 : 0)
  const to = untilMs === undefined || state === 'delayed' ? ':' : sortable(Math.floor(untilMs) + 1)
  if (from >= to) return []
  const namesOf = (found: readonly KeyValue[]): string[] => found.map(({ key }) => text(key).slice(prefix.length))
  const list = LISTS[state][isReversed ? 1 : 0]
  let names =
    list === 'due'
      ? namesOf(await liveKeys(bound, list, { after: from, limit }))
      : await timedNames(bound, list, limit, (name) => (isReversed ? name >= from : name < to))
  if (names === undefined) {
    const range = { key: prefix + from, rangeEnd: prefix + to, ...(limit !== Infinity && { limit }) }
    names = namesOf(await session.client.scan({ ...range, keysOnly: true, reverse: isReversed }).all())
  }
  return names.map((name) => readTimed(name).id)
}

/** The first items of a list, as `TIME-ID`, until one is not wanted. Undefined without an index. */
async function timedNames(
  bound: BoundQueue,
  list: JobList,
  limit: number,
  isWanted: (name: string) => boolean,
): Promise<string[] | undefined> {
  const names: string[] = []
  for (let after: Uint8Array = EMPTY; names.length < limit;) {
    const page = pageIn(await ask(bound, [listAction(bound.queue, list, limit - names.length, after)]))
    if (page === undefined) return undefined
    const wanted = page.ids.map((id) => text(id)).filter(isWanted)
    names.push(...wanted)
    if (page.next.length === 0 || wanted.length < page.ids.length) break
    after = page.next
  }
  return names
}

async function* pagesOf(
  bound: BoundQueue,
  state: 'waiting' | 'prioritized' | 'active' | 'failed',
  isReversed: boolean,
  limit: number,
): AsyncGenerator<readonly string[], void, void> {
  const { session, queue } = bound
  if (state === 'failed') return yield* indexPages(bound, state, isReversed, limit)
  if (state === 'active') {
    const claims = (await liveKeys(bound, 'claims')).toSorted((a, b) => a.createRevision - b.createRevision)
    return yield (isReversed ? claims.toReversed() : claims).map(({ key }) => idAfter(queue.native('claims'), key))
  }
  const usesPriorities = (await session.client.get(queue.single('uses-priorities'))) !== undefined
  if (!usesPriorities) return state === 'waiting' ? yield* indexPages(bound, state, isReversed, limit) : undefined
  // Jobs without a priority come first.
  const comesFirst = (state === 'waiting') !== isReversed
  for await (const ids of indexPages(bound, 'waiting', isReversed, limit, comesFirst ? EMPTY : BEFORE_LOW_PRIORITIES)) {
    const plain = await withoutPriority(bound, ids)
    const chosen = ids.filter((id) => plain.has(id) === (state === 'waiting'))
    yield chosen
    if (comesFirst && chosen.length < ids.length) break
  }
  return undefined
}

async function withoutPriority({ session, queue }: BoundQueue, ids: readonly string[]): Promise<ReadonlySet<string>> {
  return transact(session, async (tx) => {
    await tx.read(ids.map((id) => queue.native('about', id)))
    return new Set(ids.filter((id) => !parseMetadata(tx.peek(queue.native('about', id))).priority))
  })
}

/** `start` is a hint: without an index, the pages begin at the first job. */
async function* indexPages(
  bound: BoundQueue,
  state: IndexedState,
  isReversed: boolean,
  pageSize: number,
  start: Uint8Array = EMPTY,
): AsyncGenerator<readonly string[], void, void> {
  const { session, queue } = bound
  const list = LISTS[state][isReversed ? 1 : 0]
  for (let after = start; ;) {
    const answer = await ask(bound, [listAction(queue, list, pageSize, after)])
    const page = pageIn(answer)
    if (page !== undefined) {
      yield page.ids.map((id) => unescapeName(text(id)))
      if (page.next.length === 0) return
      after = page.next
    } else {
      // No worker has built the index yet, and an empty queue needs none.
      const prefix = queue.native(state === 'failed' ? 'dead' : 'jobs')
      if ((await session.client.scan({ prefix, keysOnly: true, limit: 1 }).all()).length === 0) return
      if (answer !== undefined && (await extendIndex(bound))) continue
      const ids = await (state === 'failed' ? sortFailed(bound) : sortWaiting(bound))
      yield isReversed ? ids.toReversed() : ids
      return
    }
  }
}

async function readSection(
  { session, queue }: BoundQueue,
  section: 'jobs' | 'claims' | 'about' | 'why',
): Promise<Map<string, KeyValue>> {
  const prefix = queue.native(section)
  const found = await session.client.scan({ prefix, keysOnly: section === 'jobs' }).all()
  return new Map(found.map((kv) => [idAfter(prefix, kv.key), kv]))
}

/** For a user who may only read, and so cannot build the index. Jobs that were added together sort by id. */
async function sortWaiting(bound: BoundQueue): Promise<readonly string[]> {
  const [jobs, claims, about] = await Promise.all([
    readSection(bound, 'jobs'),
    readSection(bound, 'claims'),
    readSection(bound, 'about'),
  ])
  const places = Array.from(jobs, ([id, { createRevision }]) => {
    const { priority = 0, front } = parseMetadata(text(about.get(id)?.value ?? EMPTY))
    return { id, priority, turn: front ? -createRevision : createRevision }
  })
  return places
    .filter(({ id }) => !claims.has(id))
    .toSorted((a, b) => b.priority - a.priority || a.turn - b.turn || a.id.length - b.id.length)
    .map(({ id }) => id)
}

async function sortFailed(bound: BoundQueue): Promise<readonly string[]> {
  const failures = Array.from(await readSection(bound, 'why'), ([id, { value }]) => ({
    id,
    failedMs: Number(jsonObjectIn(value)?.['failedMs']),
  }))
  return failures.toSorted((a, b) => a.failedMs - b.failedMs).map(({ id }) => id)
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
  if (start < 0 && end < 0)
    return between((await listIds(bound, state, { limit: -start, isReversed: isAscending })).toReversed(), start, end)
  const limit = start < 0 || end < 0 ? Infinity : end + 1
  return between(await listIds(bound, state, { limit, isReversed: !isAscending }), start, end)
}
