/** Counts a queue's jobs by BullMQ's states: from the servers' index, or else by their keys. */
import type { JobState } from 'bullmq'
import { text, utf8 } from '../../platform/base/index.ts'
import { priorityCounter, type RequestOp } from '../../protocol/etcd/index.ts'
import { expected } from '../index.ts'
import { ask, indexIfLarge, kvsIn, listAction, MAX_PAGE, pageIn, summaryAction, summaryIn } from './from-index.ts'
import { IN_TRANSIT_MS, parseMetadata } from './job-store.ts'
import { readTimed } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { hasCode, rangeOf, transact } from './transaction.ts'

export type Counts = Readonly<Record<JobState | 'repeat', number>> & {
  /** The numbers of prioritized jobs, by BullMQ's priority. */
  readonly byPriority: ReadonlyMap<number, number>
}
type CountQuery = { readonly states: readonly (JobState | 'repeat')[]; readonly priorities?: readonly number[] }

const COUNTERS = ['completed/', 'waiting-children/', 'schedulers/', priorityCounter('any')] as const
export const MAX_COUNTED_PRIORITIES: number = MAX_PAGE - COUNTERS.length
/** A job is in transit only for a moment. */
const FEW_IN_TRANSIT = 4

/** Counts at one revision. The counts that are not `wanted` are void. */
export async function countJobs(bound: BoundQueue, wanted: CountQuery): Promise<Counts> {
  for (;;) {
    try {
      return (await countInIndex(bound, wanted.priorities ?? [], FEW_IN_TRANSIT)) ?? (await countKeys(bound, wanted))
    } catch (error) {
      if (!hasCode(error, 'compacted')) throw error
    }
  }
}

async function countInIndex(
  bound: BoundQueue,
  priorities: readonly number[],
  mostInTransit: number,
): Promise<Counts | undefined> {
  const { session, queue } = bound
  const names = [...COUNTERS, ...priorities.map((priority) => priorityCounter(-priority))]
  const answer = await ask(bound, [listAction(queue, 'due', mostInTransit), summaryAction(queue, names)])
  const [page, summary] = [pageIn(answer), summaryIn(answer, 1)]
  if (answer === undefined || page === undefined || summary === undefined) return undefined
  const due = kvsIn(page).map(({ key }) => readTimed(text(key).slice(queue.native('due').length)))
  const inTransit = due.filter(({ atMs }) => atMs === IN_TRANSIT_MS)
  if (inTransit.length === mostInTransit)
    return mostInTransit < MAX_PAGE ? countInIndex(bound, priorities, MAX_PAGE) : undefined
  const [completed = 0, parents = 0, repeat = 0, ranked = 0, ...each] = summary.counters ?? []
  const byPriority = new Map(priorities.map((priority, i) => [priority, each[i] ?? 0]))
  let prioritized = ranked
  const reads = inTransit.map(async ({ id }) =>
    session.client.range({ key: queue.native('about', id), revision: answer.revision }),
  )
  for (const { kvs } of await Promise.all(reads)) {
    const { priority } = parseMetadata(kvs[0] && text(kvs[0].value))
    if (!priority) continue
    prioritized++
    byPriority.set(-priority, (byPriority.get(-priority) ?? 0) + 1)
  }
  return {
    waiting: summary.waiting + inTransit.length - prioritized,
    prioritized,
    byPriority,
    active: summary.active,
    delayed: summary.delayed - inTransit.length,
    failed: summary.dead,
    completed,
    'waiting-children': parents,
    repeat,
  }
}

async function countKeys(bound: BoundQueue, { states }: CountQuery): Promise<Counts> {
  const { session, queue } = bound
  const isReady = states.includes('waiting') || states.includes('prioritized')
  const prefixes = {
    ready: isReady && queue.native('jobs'),
    usesPriorities: isReady && queue.single('uses-priorities'),
    inTransit: (isReady || states.includes('delayed')) && queue.due(IN_TRANSIT_MS, ''),
    active: (isReady || states.includes('active')) && queue.native('claims'),
    later: states.includes('delayed') && queue.native('later'),
    failed: states.includes('failed') && queue.native('dead'),
    completed: states.includes('completed') && queue.own('completed'),
    parents: states.includes('waiting-children') && queue.own('waiting-children'),
    repeat: states.includes('repeat') && queue.own('schedulers'),
  }
  const asked = Object.entries(prefixes).flatMap(([name, prefix]) => (prefix === false ? [] : [{ name, prefix }]))
  const success = asked.map(({ prefix }): RequestOp => ({ type: 'range', range: rangeOf(prefix, { countOnly: true }) }))
  const { responses, revision } = await session.client.txn({ compare: [], success, failure: [] })
  const counts = new Map(asked.map(({ name }, i) => [name, expected(responses[i], 'range').range.count]))
  const count = (name: keyof typeof prefixes): number => counts.get(name) ?? 0
  const byPriority =
    count('usesPriorities') > 0 && count('ready') + count('inTransit') > count('active')
      ? await countPriorities(bound, revision)
      : new Map<number, number>()
  const prioritized = [...byPriority.values()].reduce((sum, one) => sum + one, 0)
  await indexIfLarge(bound, [...counts.values()])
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

/** Reads the metadata of all unfinished jobs. */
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
