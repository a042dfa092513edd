/** Tests the listing of lock holders and waiters behind `skein lock list` and the console. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { type LockQueue, lockLines } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const told = ({ name, holders, waiting }: LockQueue): string =>
  `${text(name)}: ${holders.length} hold, ${waiting.length} wait`

clusterTest('lists locks by lease and by name prefix', async ({ clients, simulation }) => {
  const [ann, bob] = clients
  const alone = await ann.lock('alone')
  const shared = [await ann.readLock('of/many'), await bob.readLock('of/many')]
  const waits = [bob.lock('alone'), ann.lock('of/many')]
  await ann.put('beside', 'no lock', { lease: alone.lease })
  await ann.put('plain/abc', 'no lock either')
  await simulation.sleep(1_000)

  const all = await lockLines(ann)
  assert.deepEqual(all.lines.map(told), ['alone: 1 hold, 1 wait', 'of/many: 2 hold, 1 wait'])
  assert.equal(all.more, false)
  assert.equal(all.lines[0]?.holders[0]?.token, alone.token)
  assert.equal(all.lines[0]?.holders[0]?.lease, alone.lease)
  assert.deepEqual((await lockLines(ann, { prefix: 'of/' })).lines.map(told), ['of/many: 2 hold, 1 wait'])
  assert.equal((await lockLines(ann, { most: 1 })).more, true)

  for (const lock of [alone, ...shared]) await lock.release()
  for (const lock of await Promise.all(waits)) await lock.release()
  assert.deepEqual((await lockLines(ann)).lines, [])
})
