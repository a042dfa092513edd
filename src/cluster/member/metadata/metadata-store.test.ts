/** The metadata file of a data server, on a simulated disk. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, spaceId, term, type Result } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { encodePosition, positionKey, type MetadataUpdate } from '../../../replication/replica/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createMetadataStore } from './metadata-store.ts'

/** An update whose only record is a configuration with the feature level `index`. */
function update(index: number, isSnapshot: boolean): MetadataUpdate {
  const config = { voters: [memberId(1n)], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const value = encodePosition({ term: term(1), config: { ...config, level: index }, restored: false })
  return { index, isSnapshot, records: [{ key: positionKey(spaceId(1)), value }] }
}

test('an update that a newer one has overtaken is ignored', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('server')
  const open = () => createMetadataStore(world, { dataDirectory: 'data' }, () => undefined)
  await simulation.runAsync(async () => {
    await new Promise((resolve) => world.disk.makeDirectory('data', resolve))
    const store = open()
    const updates = [update(3, true), update(7, false), update(5, false), update(4, true)]
    const results = await Promise.all(
      updates.map(async (one) => new Promise<Result<void>>((done) => store.apply(one, done))),
    )
    assert.ok(results.every(({ ok }) => ok))
    const reopened = open()
    await new Promise((resolve) => reopened.load(resolve))
    for (const { index, view } of [store, reopened]) assert.deepEqual([index, view?.membership.level], [7, 7])
  })
})

test('a delta is stored beside the snapshot, and damage to it discards both', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world, disk } = simulation.process('server')
  const reopen = async () => {
    const store = createMetadataStore(world, { dataDirectory: 'data' }, () => undefined)
    await new Promise((resolve) => store.load(resolve))
    return store
  }
  await simulation.runAsync(async () => {
    await new Promise((resolve) => world.disk.makeDirectory('data', resolve))
    const store = await reopen()
    await new Promise((resolve) => store.apply(update(3, true), resolve))
    const snapshot = disk.peek('data/metadata')
    await new Promise((resolve) => store.apply(update(4, false), resolve))
    assert.deepEqual([disk.peek('data/metadata'), (await reopen()).index], [snapshot, 4])
    await new Promise((resolve) => world.disk.replace('data/metadata-delta', [new Uint8Array(9)], resolve))
    const damaged = await reopen()
    assert.equal(damaged.view, undefined)
    await new Promise((resolve) => damaged.apply(update(5, true), resolve))
    assert.equal((await reopen()).index, 5)
  })
})
