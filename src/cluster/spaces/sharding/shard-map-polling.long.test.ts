import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import { createCalls } from '../../../client/rpc/calls.ts'
import type { SpacesResponse } from '../../../protocol/wire/index.ts'
import { SPACES_RESPONSE, SHARDS_REQUEST, SPACE_PATHS } from '../../../protocol/wire/index.ts'
import { clusterTest } from '../../member/scenario.testkit.ts'

clusterTest('a shard map is sent again only after a split or an election', {}, async (it) => {
  const { simulation, cluster } = it
  await it.leader()
  const { world } = simulation.process('app')
  const client = connectClient(world, { endpoints: cluster.endpoints })
  const calls = createCalls(world, { endpoints: cluster.endpoints })
  const poll = async ({ fingerprint = 0 }: Partial<SpacesResponse>): Promise<SpacesResponse> => {
    await simulation.sleep(3_000)
    const message = SHARDS_REQUEST.encode({ name: 'users', fresh: true, fingerprint })
    return calls.call({ path: SPACE_PATHS.parts, message, writes: false, decode: SPACES_RESPONSE.decode }, undefined)
  }
  await client.spaces.createSharded('users')
  const first = await poll({})
  await client.spaces.create('other')
  assert.deepEqual([first.spaces.length, (await poll(first)).spaces.length], [1, 0])
  await client.spaces.split('users', 'm/')
  const split = await poll(first)
  assert.equal(split.spaces.length, 2)
  cluster.servers.find(({ running }) => running?.memberId === split.spaces[0]?.leader)?.crash()
  assert.equal((await poll(split)).spaces.length, 2)
})
