/** An operator adds a server with a wrong address, and corrects it before the server votes. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { connectClient, type Client } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const WRONG = 'http://typo:2379'
const RIGHT = 'http://S4:2379'

const operator = ({ simulation, cluster }: ClusterTest): Client =>
  connectClient(simulation.process('operator').world, { endpoints: cluster.endpoints })

const isVoter = ({ cluster }: ClusterTest, id: bigint): boolean =>
  Array.from(cluster.configs()).some(({ voters }) => voters.some((voter) => voter === id))

/** Returns the id of the new member, which differs from before only by its address. */
async function addAndCorrect(it: ClusterTest, client: Client, replaces?: bigint): Promise<bigint> {
  const request = { peerUrls: [WRONG], isLearner: false, ...(replaces !== undefined && { replaces }) }
  const { member } = await client.memberAdd(request)
  assert.ok(member?.joining)
  const { id } = member
  await it.simulation.sleep(3_000)
  assert.equal(await codeOf(client.memberUpdate({ id, peerUrls: ['http://S1:2379'] })), 'peer-url-exists')
  const { members } = await client.memberUpdate({ id, peerUrls: [RIGHT] })
  assert.deepEqual(
    members.find((one) => one.id === id),
    { ...member, peerUrls: [RIGHT] },
  )
  assert.ok(!isVoter(it, id), 'it has not started, so it must not count for the quorum')
  return id
}

async function startAndVote(it: ClusterTest, id: bigint): Promise<void> {
  const server = it.cluster.join('S4')
  await it.until('it votes', () => isVoter(it, id) && server.running?.status().isLearner === false)
  assert.equal(server.running?.memberId, id)
  assert.equal(await it.put(server, 'key', 'through the new server'), 'ok')
}

clusterTest('a joining server whose address is corrected is promoted once it has caught up', {}, async (it) => {
  await it.leader()
  const client = operator(it)
  const id = await addAndCorrect(it, client)
  await startAndVote(it, id)
  const { members } = await client.memberList()
  assert.deepEqual(members.find(({ name }) => name === 'S4')?.peerUrls, [RIGHT])
  client.close()
})

clusterTest(
  'a successor whose address is corrected still replaces its predecessor, also after restarts',
  {},
  async (it) => {
    await it.leader()
    await it.simulation.sleep(1_000)
    const [first, second, dead] = it.cluster.servers as [SimServer, SimServer, SimServer]
    const replaced = dead.running?.memberId ?? assert.fail('it runs')
    dead.member?.retire()
    it.lose(dead)
    await it.leader()
    const client = operator(it)
    const id = await addAndCorrect(it, client, replaced)
    // After a checkpoint the correction is read from the engine, and not applied again from the log.
    await it.simulation.sleep(1_000)
    for (const server of [first, second]) {
      server.crash()
      server.start()
    }
    await it.leader()
    await startAndVote(it, id)
    await it.simulation.sleep(3_000)
    assert.deepEqual((await client.memberList()).members.map(({ name }) => name).toSorted(), ['S1', 'S2', 'S4'])
    client.close()
  },
)

clusterTest('a learner whose address is corrected keeps its name and stays a learner', {}, async (it) => {
  const leader = await it.leader()
  const client = operator(it)
  const { member } = await client.memberAdd({ peerUrls: [RIGHT], isLearner: true })
  const id = member?.id ?? assert.fail('it was added')
  const server = it.cluster.join('S4')
  await it.until('it knows the leader', () => server.running?.status().leader === leader.running?.memberId)
  await it.simulation.sleep(1_000)
  const before = (await client.memberList()).members.find(({ name }) => name === 'S4')
  assert.ok(before?.isLearner)
  const peerUrls = ['http://S4.example:2379', RIGHT]
  const updated = await client.memberUpdate({ id, peerUrls })
  // The server publishes its own record again if it differs, which must neither be needed nor undo the correction.
  await it.simulation.sleep(3_000)
  for (const { members } of [updated, await client.memberList()])
    assert.deepEqual(
      members.find((one) => one.id === id),
      { ...before, peerUrls },
    )
  await client.memberPromote(id)
  assert.deepEqual((await client.memberList()).members.find((one) => one.id === id)?.peerUrls, peerUrls)
  client.close()
})
