import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, memberId, ok } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import type { Replica, ReplicaStatus } from '../../../replication/replica/index.ts'
import { createReadiness } from './readiness.ts'

type Done = Parameters<Replica['linearizable']>[1]

/** A readiness checker whose leader and linearizable reads the test controls. */
function rig() {
  const simulation = createSimulation({ seed: 1 })
  const reads: Done[] = []
  const it = { leader: memberId(1n) as ReplicaStatus['leader'], follows: false }
  const readiness = createReadiness(
    simulation.process('s').world,
    { requestTimeoutMs: 5_000, electionTimeoutMs: 500 },
    () => false,
    {
      status: () => ({ leader: it.leader }) as ReplicaStatus,
      linearizable: (_deadlineMs, done) => void reads.push(done),
      clusterRestore: () => undefined,
      refusalOfClients: () => (it.follows ? failure('following', 'it follows') : undefined),
    },
  )
  return Object.assign(it, {
    readiness,
    confirm: (isOk = true) => reads.shift()?.(isOk ? ok() : err(failure('timed-out', 'no'))),
    pass: (ms: number) => void simulation.run({ untilMs: simulation.nowMs + ms }),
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
