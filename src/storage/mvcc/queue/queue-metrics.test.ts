/** Queue metrics, whose cost must not depend on the backlog. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { spaceId, term, utf8 } from '../../../platform/base/index.ts'
import { putRequest } from '../../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import type { EngineReader } from '../../engine/index.ts'
import { openStore, readQueueMetrics, type QueueMetrics } from '../index.ts'

const SPACE = spaceId(0)

/** Metrics of two queues, one with `jobs` jobs, and the number of records read to compute them. */
function metricsWith(jobs: number): { readonly figures: readonly QueueMetrics[]; readonly reads: number } {
  const engine = createSortedEngine()
  const { writer } = engine
  const store = openStore(engine, SPACE)
  const put = (key: string, value = 'x'): void =>
    void store.apply({ type: 'put', request: putRequest(key, value) }, writer)
  const note = (timeMs: number): void => void store.apply({ type: 'clock', request: { term: term(1) }, timeMs }, writer)
  note(1_000)
  for (const queue of ['idle', 'mails']) {
    const take = { queue: utf8(queue), lease: 7n, mark: 'm', most: 1, spare: 0, ttl: 60 }
    const request = { compare: [], success: [{ type: 'take' as const, take }], failure: [] }
    const taken = store.apply({ type: 'do', request, timeMs: 1_000 }, writer)
    assert.ok(taken.ok, JSON.stringify(taken))
  }
  put('mails/jobs/first')
  note(2_000)
  for (let i = 1; i < jobs; i++) put(`mails/jobs/${i}`)
  put('mails/next/nightly', '000000000005000')
  for (const name of ['nightly', 'stored'])
    put(`mails/schedules/${name}`, '{"nextMs":7000,"schedule":{"everyMs":7000},"options":{}}\nvalue')
  put('mails/schedules/of-the-application', '8000')
  note(3_000)
  let reads = 0
  const counting: EngineReader = {
    get(key) {
      reads++
      return engine.get(key)
    },
    scan(start, end, options) {
      const cursor = engine.scan(start, end, options)
      const next = cursor.next.bind(cursor)
      cursor.next = () => {
        reads++
        return next()
      }
      return cursor
    },
  }
  return { figures: readQueueMetrics(counting, SPACE, store, 9_000), reads }
}

test('queue metrics report the next job’s wait and when repeating jobs are due', () => {
  assert.deepEqual(metricsWith(5).figures, [
    {
      name: 'idle',
      waitsSinceMs: undefined,
      groups: 0,
      hungHandlers: 0,
      unattendedSinceMs: undefined,
      isPausedByRestore: undefined,
      ticks: [],
    },
    {
      name: 'mails',
      waitsSinceMs: 2_000,
      groups: 0,
      hungHandlers: 0,
      unattendedSinceMs: 2_000,
      isPausedByRestore: undefined,
      ticks: [
        { name: 'nightly', dueMs: 5_000 },
        { name: 'stored', dueMs: 7_000 },
      ],
    },
  ])
})

test('queue metrics need no more reads for a backlog a thousand times larger', () => {
  const few = metricsWith(2).reads
  assert.ok(few > 0)
  assert.equal(metricsWith(2_000).reads, few)
})
