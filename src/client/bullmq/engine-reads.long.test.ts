/**
 * What the back end's calls cost the server, in engine reads, in a small and in a large queue. With `SKEIN_CHECKS` they
 * have 1,000 and 100,000 jobs.
 */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import type { JobType } from 'bullmq'
import { OrderedMap } from '../../storage/engine/index.ts'
import { backendTest, named, start, type Machine } from './backend.testkit.ts'
import { childKey } from './flows.ts'
import type { SkeinBackend } from './index.ts'
import { makeDelayed, makeFinished, makeParentWait, makeWaiting, type Job } from './job-store.ts'
import { QueueKeys } from './keys.ts'
import { sessionOf } from './session.ts'
import { transact, type Transaction } from './transaction.ts'

const STATES: JobType[] = ['waiting', 'prioritized', 'delayed', 'active', 'completed', 'failed', 'waiting-children']
const SIZES = process.env['SKEIN_CHECKS'] === undefined ? [400, 2_400] : [1_000, 100_000]
const PAGE = 10
const YEAR_MS = 31_536_000_000
const ROUNDS_PER_COMMIT = 25
/** The cheapest of these runs counts, because the server's periodic tasks read too. */
const RUNS = [0, 1, 2]

/** Adds eight jobs: one in each state but `active`, and a delayed job and a parent to be removed. */
async function addRound(tx: Transaction, queue: QueueKeys, round: number, nowMs: number): Promise<void> {
  const job = (kind: string, priority: number = 0): Job => ({
    queue,
    id: `${kind}-${round}`,
    record: { name: 'job', data: {}, opts: {}, timestamp: nowMs, priority },
    state: undefined,
  })
  await makeWaiting(tx, job('plain'), {})
  await makeWaiting(tx, job('ranked', 1 + round), { priority: 1 + round })
  await makeDelayed(tx, job('delayed'), YEAR_MS + round, nowMs)
  await makeDelayed(tx, job('gone-delayed'), 2 * YEAR_MS, nowMs)
  makeFinished(tx, job('completed'), 'completed', nowMs + round)
  makeFinished(tx, job('failed'), 'failed', nowMs + round)
  makeParentWait(tx, job('parent'), nowMs)
  makeParentWait(tx, job('gone-parent'), nowMs + YEAR_MS)
  for (const kind of ['processed', 'unprocessed'] as const)
    tx.put(childKey({ queue, id: 'parent-0' }, kind, job(kind)), null)
}

async function fill(on: Machine, name: string, rounds: number): Promise<void> {
  const queue = new QueueKeys(`bull:${name}`)
  const session = sessionOf(on.client, { applicationMs: on.nowMs, loadBullmq: () => undefined })
  const nowMs = on.nowMs() - rounds
  // As a worker does, before the jobs arrive.
  await start(on.open({}, name))
  await transact(session, async (tx) => tx.put(queue.single('last-id'), 0))
  for (let first = 0; first < rounds; first += ROUNDS_PER_COMMIT)
    await transact(session, async (tx) => {
      for (let round = first; round < Math.min(first + ROUNDS_PER_COMMIT, rounds); round++)
        await addRound(tx, queue, round, nowMs)
    })
  const gone = [queue.native('later', 'gone'), queue.native('about', 'gone'), queue.own('records', 'gone')]
  for (const prefix of gone) await on.client.deleteRange({ prefix })
  await on.client.deleteRange({ key: queue.due(nowMs + 1.5 * YEAR_MS, ''), rangeEnd: queue.native('due', ':') })
  await on.client.deleteRange({ prefix: queue.indexed('waiting-children', nowMs + YEAR_MS, '') })
}

async function readsOf(call: () => Promise<unknown>): Promise<number> {
  const map = new OrderedMap<Uint8Array>()
  const cursors = Object.getPrototypeOf(map.cursor(Uint8Array.of(0), Uint8Array.of(1), false)) as { next(): boolean }
  const spies = [mock.method(OrderedMap.prototype, 'get'), mock.method(cursors, 'next')]
  try {
    await call()
    // No real server runs the lab's check of segments.
    const isOfServer = ({ stack }: { stack: Error }): boolean => !stack.stack?.includes('checkSegmentKinds')
    return spies.reduce((sum, spy) => sum + spy.mock.calls.filter(isOfServer).length, 0)
  } finally {
    mock.reset()
  }
}

function callsOn(on: Machine, queue: SkeinBackend, each: number): Record<string, (run: number) => Promise<unknown>> {
  const page = async (isAscending: boolean): Promise<void> => {
    const pages = await queue.getRanges(STATES, 0, PAGE - 1, isAscending)
    assert.deepEqual(
      pages.map(({ length }) => length),
      STATES.map((state) => (state === 'active' ? 0 : PAGE)),
    )
    await Promise.all(pages.flat().map(async (id) => queue.getJobData(id)))
  }
  const keep = { count: each, age: YEAR_MS / 1_000 }
  const counts = STATES.map((state) => (state === 'active' ? 0 : each))
  return {
    getJobCounts: async () => assert.deepEqual(await queue.getCounts(STATES), counts),
    'first pages': async () => page(false),
    'last pages': async () => page(true),
    getCountsPerPriority: async () => assert.deepEqual(await queue.getCountsPerPriority([0, 3, 1e6]), [each, 1, 0]),
    getDependenciesCount: async () =>
      assert.deepEqual(await queue.getDependencyCounts('parent-0', ['processed', 'unprocessed', 'failed']), [
        each,
        each,
        0,
      ]),
    getDependencies: async () => queue.getDependencies('parent-0', { processed: { count: PAGE } }),
    paginate: async () => queue.paginate(`${queue.toKey('parent-0')}:processed`, { start: 0, end: PAGE }),
    add: async () => queue.addJob(on.job(), ''),
    complete: async () => queue.moveToCompleted(named(await start(queue)), 1, keep, 'token', false),
    fail: async () => queue.moveToFailed(named(await start(queue)), 'broken', keep, 'token', false),
    retention: async () => assert.deepEqual(await queue.getCounts(['completed', 'failed']), [each, each]),
    retry: async () => queue.retryJob(await start(queue), false, 'token'),
    changePriority: async (run) => queue.changePriority(`ranked-${5 + run}`, 2),
    promote: async (run) => queue.promote(`delayed-${run}`),
    promoteJobs: async () => queue.promoteJobs(PAGE),
    remove: async (run) => assert.equal(await queue.remove(`completed-${9 + run}`, true), 1),
    clean: async () => assert.equal((await queue.cleanJobsByState('completed', on.nowMs(), PAGE)).length, PAGE),
    moveStalledJobsToWait: async () => queue.moveStalledJobsToWait(),
  }
}

backendTest(
  'a call reads as much in a large queue as in a small one',
  async ({ machine }) => {
    const on = machine()
    const costs: Record<string, number[]> = {}
    for (const jobs of SIZES) {
      await fill(on, `q${jobs}`, jobs / 8)
      for (const [name, call] of Object.entries(callsOn(on, on.open({}, `q${jobs}`), jobs / 8))) {
        const reads: number[] = []
        for (const run of RUNS) reads.push(await readsOf(async () => call(run)))
        costs[name] = [...(costs[name] ?? []), Math.min(...reads)]
      }
    }
    assert.deepEqual(
      Object.entries(costs).filter(([, [small = 0, large = 0]]) => small === 0 || large > small),
      [],
    )
  },
  { engine: 'memory' },
)
