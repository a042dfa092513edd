import assert from 'node:assert/strict'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('a proclaimed value is visible to others, and expires with the leader’s lease', async (scene) => {
  const [ann, bob] = scene.clients
  const lease = await ann.grantLease(60)
  const leadership = await ann.election('chair').campaign('ann', { lease })
  await leadership.proclaim('ann, again')
  assert.equal((await bob.election('chair').leader())?.text, 'ann, again')
  await bob.revokeLease(lease.id)
  assert.equal((await bob.range({ key: leadership.key })).count, 0)
})
