import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { OBJECT_METADATA_SPACE, type SpaceRecord } from '../../protocol/wire/index.ts'
import { createSimulation } from '../sim/simulation.ts'
import { awaitStablePlacement } from './stable-placement.ts'

/** Checks a space that wants three replicas and has two, on three servers and a fourth that has never started. */
async function problemsWith(replaces: bigint | undefined): Promise<readonly string[]> {
  const members = [...[1n, 2n, 3n].map((id) => ({ id, name: `S${id}` })), { id: 4n, name: '', replaces }]
  const space = { name: 'likes', wanted: 3, replicas: [{ name: 'S1' }, { name: 'S2' }] }
  const client = {
    spaces: { drain: async () => ({ spaces: [{ name: 'default' }, space], drained: [] }) },
    memberList: async () => ({ members }),
  } as unknown as Client
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  return simulation.runAsync(async () => awaitStablePlacement(client, async (ms) => simulation.sleep(ms)))
}

test('a space counts as fully replicated without a server that is being replaced', async () => {
  assert.deepEqual(await problemsWith(3n), [])
  assert.match((await problemsWith(undefined)).join(), /^repairs: .* wants 3, has S1, S2$/)
})

/** Checks the object metadata space on four servers that all store blobs, of which `servers` have a replica. */
async function problemsWithMetadataOn(servers: readonly bigint[]): Promise<string> {
  const members = [1n, 2n, 3n, 4n].map((id) => ({ id, memberId: id, name: `S${id}` }))
  const space = { name: OBJECT_METADATA_SPACE, wanted: 3, replicas: members }
  const client = {
    spaces: { drain: async () => ({ spaces: [{ name: 'default' }, space], drained: [] }) },
    memberList: async () => ({ members }),
  } as unknown as Client
  const record = { ...space, copies: servers.map((server) => ({ server })) } as unknown as SpaceRecord
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  const cluster = { catalogue: () => [record] }
  return (await simulation.runAsync(async () => awaitStablePlacement(client, sleep, { cluster }))).join()
}

test('a server that stores only blobs is no replica of the object metadata space', async () => {
  assert.equal(await problemsWithMetadataOn([1n, 2n, 4n]), '')
  assert.match(await problemsWithMetadataOn([1n, 2n]), /wants 3, has S1, S2$/)
  assert.match(await problemsWithMetadataOn([1n, 2n, 3n, 4n]), /wants 3, has S1, S2, S3, S4$/)
})
