import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { Disk } from '../../platform/world/index.ts'
import { openLmdbStore } from './lmdb.ts'
import { openMemoryEngine } from './memory.ts'

test('no engine reads its directory before an fsync of it has succeeded', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const failed = (path: string) => err(failure('disk-failed', path))
  const disk: Disk = {
    ...world.disk,
    syncDirectory: (path, done) => done(failed(path)),
    list: () => assert.fail('listed'),
    readWhole: () => assert.fail('read'),
  }
  const sizes = { checkpointBytes: 1, checkpointDelayMs: 1, maxOverlayBytes: 1 }
  const options = { directory: 'engine', ...sizes, onPressure() {}, onDurable() {} }
  const results: unknown[] = []
  openLmdbStore({ ...world, disk }, 'engine', (result) => results.push(result))
  openMemoryEngine({ ...world, disk }, options, (result) => results.push(result))
  simulation.run({ untilMs: 1_000 })
  assert.deepEqual(results, [failed('engine'), failed('engine')])
})
