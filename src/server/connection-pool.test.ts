import assert from 'node:assert/strict'
import { clusterTest } from '../cluster/member/scenario.testkit.ts'
import { createPool } from './connection-pool.ts'

clusterTest('a pooled connection closes when idle, but not while it is borrowed', { servers: 1 }, async (it) => {
  const { simulation } = it
  const { address } = await it.leader()
  const process = simulation.process('forwarder')
  const pool = createPool(process.world, {}, new Uint8Array(32))
  const { connection, release } = pool.borrow(address)
  await simulation.call((done) => connection.ensureHandshake(process.world.clock.monotonicMs() + 1_000, done))
  await simulation.sleep(125_000)
  assert.equal(process.held().connections, 1)
  release()
  await simulation.sleep(125_000)
  assert.equal(process.held().connections, 0)
})
