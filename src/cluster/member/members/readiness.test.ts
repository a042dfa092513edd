import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, memberId, ok } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import type { Replica, ReplicaStatus } from '../../../replication/replica/index.ts'
import { createReadiness } from './readiness.ts'

type Done = Parameters<Replica['linearizable']>[1]

/** A readiness checker whose leader and linearizable reads the test controls. */
function rig() {
  const clock = manualClock()
  const reads: Done[] = []
  const it = { leader: memberId(1n) as ReplicaStatus['leader'], follows: false, isJoining: false, isRestoring: false }
  const readiness = createReadiness(
    { clock } as unknown as World,
    { requestTimeoutMs: 5_000, electionTimeoutMs: 500 },
    () => it.isJoining,
    {
      status: () => ({ leader: it.leader }) as ReplicaStatus,
      linearizable(deadlineMs, done) {
        assert.equal(deadlineMs, clock.monotonicMs() + 5_000)
        reads.push(done)
      },
      clusterRestore: () => (it.isRestoring ? ({} as never) : undefined),
      refusalOfClients: () => (it.follows ? failure('following', 'it follows') : undefined),
    },
  )
  return Object.assign(it, {
    readiness,
    confirm: (isOk = true) => reads.shift()?.(isOk ? ok() : err(failure('timed-out', 'no'))),
    pass: clock.advance,
    reads,
  })
}

test('a server is ready once it has applied the commit index of its check', () => {
  const { readiness, confirm } = rig()
  assert.equal(readiness.problem(), 'catching up')
  confirm()
  assert.equal(readiness.problem(), undefined)
})

test('a server that mirrors an etcd is not ready', () => {
  const rigged = rig()
  rigged.confirm()
  rigged.follows = true
  assert.equal(rigged.readiness.problem(), 'it follows')
  assert.equal(rigged.readiness.problem('vote'), undefined)
  rigged.follows = false
  assert.equal(rigged.readiness.problem(), undefined)
})

test('a server that falls behind later says so, and is ready again once it has caught up', () => {
  const { readiness, confirm, pass } = rig()
  confirm()
  pass(10_000)
  assert.equal(readiness.problem(), undefined)
  pass(2_000)
  assert.equal(readiness.problem(), 'catching up')
  confirm(false)
  assert.equal(readiness.problem(), 'catching up')
  confirm()
  assert.equal(readiness.problem(), undefined)
})

test('a server that has lost its leader catches up with the next one before it is ready', () => {
  const it = rig()
  it.confirm()
  it.leader = undefined
  it.readiness.recheck()
  assert.equal(it.readiness.problem(), 'no leader')
  it.leader = memberId(2n)
  assert.equal(it.readiness.problem(), 'catching up')
  it.confirm()
  assert.equal(it.readiness.problem(), undefined)
})

test('a learner is not ready, and each condition can be asked alone', () => {
  const it = rig()
  const problems = () =>
    [undefined, 'vote' as const, 'data' as const].map((one) => it.readiness.problem(one)?.split(':')[0])
  assert.deepEqual(problems(), ['catching up', undefined, 'catching up'])
  it.confirm()
  it.isJoining = true
  assert.deepEqual(problems(), ['joining', 'joining', undefined])
})

test('a server stays ready while a restore refuses other clients', () => {
  const it = Object.assign(rig(), { follows: true, isRestoring: true })
  it.confirm()
  assert.equal(it.readiness.problem(), undefined)
})

test('probes share one read, which is valid and may take two election timeouts', () => {
  const { readiness, confirm, pass, reads } = rig()
  const probeAfter = (ms: number) => {
    pass(ms)
    return [readiness.problem(), reads.length]
  }
  confirm()
  assert.deepEqual(probeAfter(1_000), [undefined, 0])
  assert.deepEqual(probeAfter(1), [undefined, 1])
  assert.deepEqual(probeAfter(1_000), [undefined, 1])
  assert.deepEqual(probeAfter(1), ['catching up', 1])
})
