/** Lists and counts a queue's jobs by BullMQ's states. A list of several pages is not of one revision. */
import type { JobState } from 'bullmq'
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import type { KeyValue, RequestOp, ResponseOp } from '../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import { expected } from '../index.ts'
import { ask, extendIndex, indexAction, listAction, liveKeys, MAX_PAGE, pageIn, summaryIn } from './from-index.ts'
import { IN_TRANSIT_MS, parseMetadata } from './job-store.ts'
import { idAfter, readTimed, sortable, unescapeName } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { hasCode, rangeOf, transact } from './transaction.ts'

export type ListOptions = {
  readonly limit?: number
  readonly isReversed?: boolean
  /** A hint: jobs that are indexed under a later time may be left out. */
  readonly untilMs?: number
}

type IndexedState = 'waiting' | 'failed'

/** The servers' lists of a state: the one in its order, and the reverse. */
const LISTS = { waiting: ['waiting', 'lastWaiting'], failed: ['oldestDead', 'dead'] } as const
/** Counting this many keys costs more than it does to keep an index. */
const MIN_INDEXED_JOBS = 1_000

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
  const found = await (state === 'delayed' && !isReversed
    ? liveKeys({ session, queue }, 'due', { after: sortable(IN_TRANSIT_MS + 1), limit })
    : session.client.scan({ key, rangeEnd, ...options }).all())
  return found.map((entry) => readTimed(text(entry.key).slice(prefix.length)).id)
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
  for await (const ids of indexPages(bound, 'waiting', isReversed, comesFirst ? limit : MAX_PAGE)) {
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

async function* indexPages(
  bound: BoundQueue,
  state: IndexedState,
  isReversed: boolean,
  pageSize: number,
): AsyncGenerator<readonly string[], void, void> {
  const { session, queue } = bound
  const list = LISTS[state][isReversed ? 1 : 0]
  for (let after: Uint8Array = EMPTY; ;) {
    const answer = await ask(bound, [listAction(queue, list, pageSize, after)])
    const page = pageIn(answer)
    if (page !== undefined) {
      yield page.ids.map((id) => unescapeName(text(id)))
      if (page.next.length === 0) return
      after = page.next
    } else if (answer === undefined && (list === 'lastWaiting' || list === 'oldestDead')) {
      // Servers of 0.7.0 read each list from one end only.
      const pages: (readonly string[])[] = []
      for await (const ids of indexPages(bound, state, !isReversed, MAX_PAGE)) pages.push(ids)
      yield pages.flat().toReversed()
      return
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

export type Counts = Readonly<Record<JobState | 'repeat', number>> & {
  /** The numbers of prioritized jobs, by BullMQ's priority. */
  readonly byPriority: ReadonlyMap<number, number>
}

/** Counts at one revision. The counts of states that are not `wanted` are void. */
export async function countJobs(bound: BoundQueue, wanted: readonly (keyof Counts)[]): Promise<Counts> {
  const { queue } = bound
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
  const { counts, revision } = await countKeys(bound, asked)
  const count = (name: keyof typeof prefixes): number => counts.get(name) ?? 0
  const byPriority =
    count('usesPriorities') > 0 && count('ready') + count('inTransit') > count('active')
      ? await countPriorities(bound, revision).catch(ifCompacted)
      : new Map<number, number>()
  if (byPriority === undefined) return countJobs(bound, wanted)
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
}

function ifCompacted(error: unknown): undefined {
  if (!hasCode(error, 'compacted')) throw error
}

type Section = { readonly name: string; readonly prefix: string }

/** The sections whose keys the servers' index counts. */
const IN_INDEX: readonly string[] = ['ready', 'active', 'later', 'failed']

async function countKeys(
  bound: BoundQueue,
  sections: readonly Section[],
): Promise<{ readonly counts: ReadonlyMap<string, number>; readonly revision: number }> {
  const counting = ({ prefix }: Section): RequestOp => ({ type: 'range', range: rangeOf(prefix, { countOnly: true }) })
  const named = (scanned: readonly Section[], responses: readonly ResponseOp[]): (readonly [string, number])[] =>
    scanned.map(({ name }, i) => [name, expected(responses[i], 'range').range.count])
  const others = sections.filter(({ name }) => !IN_INDEX.includes(name))
  const answer =
    others.length < sections.length
      ? await ask(bound, [indexAction(bound.queue, 'summary'), ...others.map(counting)])
      : undefined
  const summary = summaryIn(answer)
  if (answer !== undefined && summary !== undefined) {
    const { waiting, active, delayed, dead } = summary
    const totals = Object.entries({ ready: waiting + active, active, later: delayed, failed: dead })
    return { counts: new Map([...totals, ...named(others, answer.responses.slice(1))]), revision: answer.revision }
  }
  const { responses, revision } = await bound.session.client.txn({
    compare: [],
    success: sections.map(counting),
    failure: [],
  })
  const counts = new Map(named(sections, responses))
  // Each count builds a part of the index of a large queue that has no worker.
  if (answer !== undefined && IN_INDEX.some((name) => (counts.get(name) ?? 0) >= MIN_INDEXED_JOBS))
    await extendIndex(bound)
  return { counts, revision }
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
  if (start < 0 && end < 0)
    return between((await listIds(bound, state, { limit: -start, isReversed: isAscending })).toReversed(), start, end)
  const limit = start < 0 || end < 0 ? Infinity : end + 1
  return between(await listIds(bound, state, { limit, isReversed: !isAscending }), start, end)
}
