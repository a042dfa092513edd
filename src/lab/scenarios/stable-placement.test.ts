import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createSimulation } from '../sim/simulation.ts'
import { awaitStablePlacement } from './stable-placement.ts'

/** Checks a space that wants three replicas and has two, on three servers and a fourth that has never started. */
async function problemsWith(replaces: bigint | undefined): Promise<readonly string[]> {
  const members = [...[1n, 2n, 3n].map((id) => ({ id, name: `S${id}` })), { id: 4n, name: '', replaces }]
  const space = { name: 'likes', wanted: 3, copies: [{ name: 'S1' }, { name: 'S2' }] }
  const client = {
    spaces: { drain: async () => ({ spaces: [{ name: 'default' }, space], drained: [] }) },
    memberList: async () => ({ members }),
  } as unknown as Client
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  return simulation.runAsync(async () => awaitStablePlacement(client, async (ms) => simulation.sleep(ms)))
}

test('a space counts as fully replicated without a server that is being replaced', async () => {
  assert.deepEqual(await problemsWith(3n), [])
  assert.match((await problemsWith(undefined)).join(), /^replicas: .* wants 3, has S1, S2$/)
})
