/** `--disk-lost` in a simulated cluster: a refusal changes nothing, and what is given up never returns. */
import assert from 'node:assert/strict'
import { type ClusterTest, clusterTest } from '../../cluster/member/scenario.testkit.ts'
import { cartsAt, clientOf, isolate } from '../../cluster/spaces/available-replicas.testkit.ts'
import { declareLostForRemoval, replaceLostMember } from './lost-disk.ts'

const NEW_URL = 'http://N1:2379'
/** Longer than peers need to notice a partition, or to merge a replica. */
const SETTLE_MS = 5_000
const unexpected = (space: string): never => assert.fail(`${space} is emptied`)

async function begin(it: ClusterTest, replicas: number) {
  await it.leader()
  const carts = await clientOf(it).spaces.create('carts', { kind: 'available', replicas })
  const { name, memberId: id } = carts.replicas[0] ?? assert.fail()
  const others = it.cluster.servers.map((server) => server.name).filter((other) => other !== name)
  const client = clientOf(it, others)
  const state = async () => {
    const { spaces, drained } = await client.spaces.drain()
    const { members } = await client.memberList({ linearizable: true })
    return [
      new Set(members.map((member) => member.id)),
      drained,
      spaces.map((space) => new Set(space.replicas.map(({ memberId }) => memberId))),
    ]
  }
  const partition = async () => {
    const heal = isolate(it, name)
    await it.simulation.sleep(SETTLE_MS)
    return heal
  }
  await cartsAt(it, name).counter('sold').get()
  return { name, id, others, client, state, partition }
}

clusterTest('a refused replacement of a lost disk changes nothing', {}, async (it) => {
  const { id, others, client, state, partition } = await begin(it, 1)
  const before = await state()
  const index = it.cluster.leader()?.running?.status().lastIndex
  await assert.rejects(replaceLostMember(client, id, NEW_URL, unexpected), /still reachable/)
  assert.equal(it.cluster.leader()?.running?.status().lastIndex, index)
  await partition()
  await assert.rejects(replaceLostMember(client, id, `http://${others[0]}:2379`, unexpected), {
    code: 'peer-url-exists',
  })
  assert.deepEqual(await state(), before)
})

clusterTest('a replacement is undone if the lost disk is refused only afterwards', {}, async (it) => {
  const { id, client } = await begin(it, 3)
  const unchecked = { ...client, spaces: { ...client.spaces, checkDiskLost: async () => Promise.resolve() } }
  await assert.rejects(replaceLostMember(unchecked, id, NEW_URL, unexpected), /still reachable/)
  assert.equal((await client.memberList({ linearizable: true })).members.length, 3)
})

clusterTest('a removal that a strong space would block gives up no replica', {}, async (it) => {
  const { id, client, state, partition } = await begin(it, 3)
  for (const name of ['a', 'b', 'c']) await client.spaces.create(name, { replicas: 1 })
  await partition()
  await assert.rejects(declareLostForRemoval(client, id, unexpected), /has no quorum without it/)
  assert.deepEqual((await client.spaces.drain()).drained, [])
  for (const member of (await client.memberList()).members) if (member.id !== id) await client.spaces.drain(member.id)
  await it.simulation.sleep(SETTLE_MS)
  const before = await state()
  await assert.rejects(declareLostForRemoval(client, id, unexpected), /last replica/)
  assert.deepEqual(await state(), before)
})

async function returnAfterRestore(it: ClusterTest, replicas: number): Promise<void> {
  const { name, id, others, client, partition } = await begin(it, replicas)
  const heal = await partition()
  await cartsAt(it, name).counter('sold').add(100)
  const interrupted = await client.memberAdd({ peerUrls: [NEW_URL], replaces: id })
  const emptied: string[] = []
  const { member } = await replaceLostMember(client, id, NEW_URL, (space) => void emptied.push(space))
  assert.deepEqual([member?.id, emptied], [interrupted.member?.id, replicas === 1 ? ['carts'] : []])
  const restored = cartsAt(it, ...others).counter('sold')
  assert.equal(await restored.get(), 0)
  await restored.add(100)
  heal()
  await it.until('the lost replica is deleted', () => it.count('copy-leaves') > 0)
  await it.simulation.sleep(SETTLE_MS)
  assert.equal(await restored.get(), 100)
}

clusterTest('a lost replica adds nothing to its restored space', {}, async (it) => returnAfterRestore(it, 1))
clusterTest('a lost replica sends its peers no changes when it returns', {}, async (it) => returnAfterRestore(it, 2))
