/** The size limit of the in-memory engine's checkpoint. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, logIndex, utf8, type Done, type Result } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { openMemoryEngine } from './memory.ts'
import type { Engine } from './types.ts'

const GROUP = groupId(1)
const LIMIT_BYTES = 1_000

test('a checkpoint too large to be read fails, and the last one still opens', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const resultOf = <T>(start: (done: Done<T>) => void): Result<T> => {
    const results: Result<T>[] = []
    start((result) => void results.push(result))
    simulation.run({ until: () => results.length > 0 })
    return results[0] ?? assert.fail('no result')
  }
  const open = (): Engine => {
    const sizes = { checkpointBytes: 1e9, checkpointDelayMs: 1e9, maxOverlayBytes: 1e9 }
    const options = { directory: 'engine', ...sizes, onPressure() {}, onDurable() {} }
    const opened = resultOf<Engine>((done) => openMemoryEngine(world, options, done, LIMIT_BYTES))
    return opened.ok ? opened.value : assert.fail(opened.error.message)
  }
  const engine = open()
  const store = (index: number, sizeBytes: number): string => {
    engine.applyBatch(GROUP, logIndex(index), (writer) => writer.put(utf8('key'), new Uint8Array(sizeBytes)))
    const saved = resultOf<void>((done) => engine.checkpoint(done))
    return saved.ok ? 'saved' : saved.error.code
  }
  assert.deepEqual([store(1, 10), store(2, LIMIT_BYTES)], ['saved', 'disk-full'])
  assert.deepEqual([engine.durableIndex(GROUP), open().appliedIndex(GROUP)], [1, 1])
  assert.deepEqual([store(3, 10), open().appliedIndex(GROUP)], ['saved', 3])
})
