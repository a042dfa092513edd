/** The reason why a commit has failed is reported once, even if the library does not report it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { causeOf, classifyFailure } from './lmdb-failure.ts'
import type { WhenReported } from './lmdb-writer.ts'

test('a commit failure without a cause counts as an I/O error, which is fatal unless the disk is full', async () => {
  const simulation = createSimulation({ seed: 'cause', yieldMacrotask })
  const { world, disk } = simulation.process('server')
  const codeOf = (commitError: Promise<never>, whenReported: WhenReported = (then) => then()): Promise<string> =>
    new Promise((resolve) => {
      causeOf(world, Object.assign(new Error('Commit failed'), { commitError }), whenReported, (cause) =>
        classifyFailure(world, 'data', cause, ({ code }) => resolve(code)),
      )
    })
  const never = new Promise<never>(() => undefined)
  await simulation.runAsync(async () => {
    await new Promise((made) => world.disk.makeDirectory('data', made))
    assert.equal(await codeOf(never), 'disk-failed')
    assert.equal(await codeOf(Promise.reject(new Error('MDB_MAP_FULL'))), 'disk-full')
    // The library rejects a commit before it knows the reason, and may be busy for a long time.
    const later = new Promise<never>(
      (_, reject) => void world.clock.setTimer(60_000, () => reject(new Error('ENOSPC'))),
    )
    assert.equal(await codeOf(later, (then) => void world.clock.setTimer(60_001, then)), 'disk-full')
    disk.capacityBytes = 1_000
    assert.equal(await codeOf(never), 'disk-full')
  })
})
