/** Tests the reservation of blob ids: upload latency, and the cleanup of unused ids. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, latin1, ok } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import { createBlobAllocator, type ReservedBlob } from './blob-allocator.ts'
import type { LeaseRef } from '../metadata/index.ts'

const COMMIT_MS = 5

/** `records` holds the keys of existing records, and `users` counts references to the lease. */
function begin() {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const stage = {
    records: new Set<string>(),
    commits: 0,
    users: 0,
    isFresh: true,
    isReached: true,
    good: (_shard: number): boolean => true,
    pass: (ms: number) => void simulation.run({ untilMs: simulation.nowMs + ms }),
    reserve: (onReserved: (named: ReservedBlob | undefined) => void): void =>
      names.take((named) => onReserved(named.ok ? named.value : undefined)),
    /** Takes a blob id, and returns how long that took. */
    take(): { readonly tookMs: number; readonly named: ReservedBlob | undefined } {
      const beganMs = simulation.nowMs
      let result: { readonly tookMs: number; readonly named: ReservedBlob | undefined } | undefined
      stage.reserve((named) => (result = { tookMs: simulation.nowMs - beganMs, named }))
      assert.equal(result, undefined, 'nothing is called back before the function has returned')
      stage.pass(100)
      return result ?? assert.fail()
    },
  }
  const lease = (): LeaseRef => {
    stage.users++
    return { id: 1n, release: () => void stage.users--, share: lease, isFresh: () => stage.isFresh }
  }
  const commit = ({ success }: TxnRequest, _patience: unknown, done: (result: unknown) => void): void => {
    stage.commits++
    for (const operation of success) {
      if (operation.type === 'put' && stage.isReached) stage.records.add(latin1(operation.put.key))
      const deleted = operation.type === 'txn' ? operation.txn.success[0] : undefined
      if (deleted?.type === 'deleteRange' && stage.isReached) stage.records.delete(latin1(deleted.deleteRange.key))
    }
    const result = stage.isReached
      ? ok({ succeeded: true, responses: [] })
      : { ok: false, error: failure('no-leader', '') }
    world.clock.setTimer(COMMIT_MS, () => done(result))
  }
  let group = 0
  const names = createBlobAllocator({
    world,
    metadata: { commit } as unknown as Parameters<typeof createBlobAllocator>[0]['metadata'],
    leases: { take: (_untilMs, done) => done(ok(lease())) },
    choice: { choose: () => group++ % 256, isGood: (number) => stage.good(number) },
  })
  return stage
}

test('a single upload reserves no spare id, and in a burst only the first uploads wait for a transaction', () => {
  const stage = begin()
  const first = stage.take()
  assert.deepEqual([first.tookMs >= COMMIT_MS, stage.records.size], [true, 1])
  const taken = Array.from({ length: 100 }, () => stage.take())
  const waited = taken.filter(({ tookMs }) => tookMs >= COMMIT_MS).length
  assert.ok(waited <= 2 && stage.commits < 30, `${waited} uploads have waited, and there were ${stage.commits} commits`)
  const ids = new Set(taken.map(({ named }) => named?.blob.id))
  assert.deepEqual([ids.size, ids.has(undefined)], [100, false])
  for (const { named } of [first, ...taken]) named?.lease.release()
  // The allocator goes idle.
  stage.pass(60_000)
  assert.deepEqual([stage.users, stage.records.size], [0, 101])
})

test('a reserved id is not used if its lease is stale or its servers are unreachable', () => {
  const stage = begin()
  for (let i = 0; i < 9; i++) stage.take()
  stage.isFresh = false
  const late = stage.take()
  assert.ok(late.tookMs >= COMMIT_MS && late.named !== undefined)
  stage.isFresh = true
  const old = stage.take().named?.blob.group ?? 0
  stage.good = (group) => group > old + 100
  assert.ok(stage.take().tookMs >= COMMIT_MS)
})

test('waiters fail if no record can be written, and later callers succeed', () => {
  const stage = begin()
  stage.isReached = false
  assert.equal(stage.take().named, undefined)
  stage.isReached = true
  const { named } = stage.take()
  assert.notEqual(named, undefined)
  named?.lease.release()
  stage.pass(60_000)
  assert.equal(stage.users, 0)
})

test('a caller that arrives while waiters are being failed also gets a result', () => {
  const stage = begin()
  stage.isReached = false
  const results: boolean[] = []
  for (let i = 0; i < 2; i++) {
    stage.reserve((named) => void results.push(named !== undefined))
    stage.pass(1)
  }
  stage.pass(COMMIT_MS)
  stage.isReached = true
  stage.pass(100)
  assert.equal(results.length, 2)
})

test('a failed record deletion is retried, although other uploads keep its lease alive', () => {
  const stage = begin()
  for (let i = 0; i < 20; i++) stage.take().named?.lease.release()
  const kept = stage.users
  assert.ok(stage.records.size > 20, 'names are kept ready')
  stage.isReached = false
  stage.pass(30_000)
  assert.ok(stage.users < kept && stage.records.size > 20, 'nobody needs the names, and nothing could be deleted')
  stage.isReached = true
  stage.pass(30_000)
  assert.equal(stage.records.size, 20)
})
