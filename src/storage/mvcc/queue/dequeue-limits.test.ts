/** Limits on the jobs that one `take` claims, promotes and counts, for any backlog. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { spaceId, text, utf8 } from '../../../platform/base/index.ts'
import { nameOf, putRequest } from '../../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { TXN_RESPONSE, type TakeResponse } from '../../../protocol/etcd/index.ts'
import { MAX_TAKEN, MAX_TAKEN_BYTES, MAX_WAITING_COUNTED } from '../limits.ts'
import { openStore } from '../store.ts'

const NOW_MS = 1_000_000

type Queue = {
  readonly put: (key: string, sizeBytes?: number) => void
  /** Ids of the jobs, and the rest of the answer. */
  readonly take: (most: number, spare?: number) => Omit<TakeResponse, 'jobs'> & { readonly ids: readonly string[] }
}

function queue(): Queue {
  const engine = createSortedEngine()
  const store = openStore(engine, spaceId(0))
  const it: Queue = {
    put(key, sizeBytes = 1) {
      const request = putRequest(`q/${key}`, 'x'.repeat(sizeBytes))
      assert.equal(nameOf(store.apply({ type: 'put', request }, engine.writer)), 'ok')
    },
    take(most, spare = 0) {
      const take = { queue: utf8('q'), lease: 7n, mark: 'm', most, spare, ttl: 60 }
      const request = { compare: [], success: [{ type: 'take' as const, take }], failure: [] }
      const result = store.apply({ type: 'do', request, timeMs: NOW_MS }, engine.writer)
      const decoded = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
      assert.ok(decoded.ok, nameOf(decoded))
      const [answer] = decoded.value.responses
      assert.ok(answer?.type === 'take')
      const { jobs, ...rest } = answer.take
      return { ...rest, ids: jobs.map(({ job }) => text(job?.key ?? utf8('')).slice('q/jobs/'.length)) }
    },
  }
  it.take(1)
  return it
}

const names = (from: number, count: number): string[] => Array.from({ length: count }, (_, i) => `job${from + i}`)

test('the remaining backlog is counted up to a limit', () => {
  const { put, take } = queue()
  for (const name of names(100, 40)) put(`jobs/${name}`)
  const first = take(MAX_TAKEN)
  assert.deepEqual([first.ids, first.waiting], [names(100, MAX_TAKEN), MAX_WAITING_COUNTED])
  const second = take(4, 2)
  assert.deepEqual([second.ids, second.waiting], [names(100 + MAX_TAKEN, 6), 40 - MAX_TAKEN - 6])
  assert.deepEqual([take(0).ids, take(0).waiting], [[], 40 - MAX_TAKEN - 6])
})

test('large jobs are claimed in smaller batches, and an oversized job alone', () => {
  const { put, take } = queue()
  const third = Math.floor(MAX_TAKEN_BYTES / 3)
  for (const [i, size] of [third, third, third, 2 * MAX_TAKEN_BYTES, 1, 1].entries()) put(`jobs/${i}`, size)
  const taken = Array.from({ length: 4 }, () => take(MAX_TAKEN))
  assert.deepEqual(
    taken.map(({ ids }) => ids),
    [['0', '1'], ['2'], ['3'], ['4', '5']],
  )
  assert.deepEqual(
    taken.map(({ waiting }) => waiting),
    [4, 3, 2, 0],
  )
})

test('due jobs are promoted in bounded batches, smaller ones for large jobs', () => {
  const { put, take } = queue()
  const delayed = (name: string, atMs: number, sizeBytes = 1): void => {
    put(`later/${name}`, sizeBytes)
    put(`due/${String(atMs).padStart(15, '0')}-${name}`)
  }
  for (const [i, name] of names(100, 20).entries()) delayed(name, NOW_MS - 50 + i)
  delayed('tomorrow', NOW_MS + 1)
  assert.deepEqual(take(0).waiting, MAX_TAKEN)
  assert.deepEqual(take(0), { ...take(0), waiting: 20, nextDueMs: NOW_MS + 1, ids: [] })
  assert.deepEqual([...take(MAX_TAKEN).ids, ...take(MAX_TAKEN).ids], names(100, 20))
  for (const name of names(200, 5)) delayed(name, NOW_MS, MAX_TAKEN_BYTES / 2)
  // More delayed jobs are already due.
  assert.deepEqual([take(0).nextDueMs, take(0).nextDueMs], [NOW_MS, NOW_MS])
  assert.equal(take(0).nextDueMs, NOW_MS + 1)
})
