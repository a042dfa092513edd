/** A lock's waiter is disconnected while the revision from which it watches its predecessor is compacted. */
import assert from 'node:assert/strict'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import type { Client } from '../index.ts'
import { type Scene, clusterTest } from '../simulated.testkit.ts'

const LONG = { ttlSeconds: 600 } as const
/** Enough for a client to connect again. */
const RECONNECT_MS = 10_000

/** Starts to wait for the lock. `outcome` is `waiting`, `ok` or the code of the failure. */
async function wait({ simulation }: Scene, client: Client): Promise<{ readonly outcome: string }> {
  const waiter = { outcome: 'waiting' }
  void codeOf(client.lock('lock', LONG)).then((code) => (waiter.outcome = code))
  await simulation.sleep(500)
  return waiter
}

/** Does `meanwhile` and compacts while the second client is disconnected. Returns the calls that follow. */
async function reconnect(scene: Scene, meanwhile?: () => Promise<unknown>): Promise<readonly string[]> {
  const { simulation, cluster, clients, callsOf } = scene
  const [ann] = clients
  simulation.partition('bob', 'S1', { mode: 'reset' })
  await meanwhile?.()
  for (const value of ['a', 'b', 'c']) await ann.put('other', value)
  await ann.compact(cluster.leader()?.running?.status().revision ?? 0)
  simulation.heal('bob', 'S1')
  return callsOf(() => simulation.sleep(RECONNECT_MS))
}

const readsIn = (calls: readonly string[]): number => calls.filter((method) => method.endsWith('Txn')).length

clusterTest('a waiter whose revision was compacted reads the queue once, and keeps waiting', async (scene) => {
  const [ann, bob] = scene.clients
  const held = await ann.lock('lock', LONG)
  const waiter = await wait(scene, bob)
  for (let times = 0; times < 2; times++) {
    assert.equal(readsIn(await reconnect(scene)), 1)
    assert.equal(waiter.outcome, 'waiting')
  }
  await held.release()
  await scene.simulation.sleep(500)
  assert.equal(waiter.outcome, 'ok')
})

clusterTest('a waiter gets the lock although the release was compacted', async (scene) => {
  const [ann, bob] = scene.clients
  const held = await ann.lock('lock', LONG)
  const waiter = await wait(scene, bob)
  await reconnect(scene, () => held.release())
  assert.equal(waiter.outcome, 'ok')
})

clusterTest('a waiter whose own key was deleted in the compacted history does not get the lock', async (scene) => {
  const [ann, bob] = scene.clients
  await ann.lock('lock', LONG)
  const waiter = await wait(scene, bob)
  await reconnect(scene, () => ann.deleteRange({ prefix: 'lock/' }))
  assert.equal(waiter.outcome, 'lease-lost')
})
