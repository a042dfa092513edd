import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from './limits.ts'
import { memoryBudgetOf } from './memory-budget.ts'
import { resolveOptions } from './options.ts'

const MIB = 2 ** 20
const LARGE_HOST = { memoryBytes: 65_536 * MIB }

test('sizes follow the option, or else the memory of the process', () => {
  const small = memoryBudgetOf({}, { memoryBytes: 256 * MIB })
  assert.deepEqual(memoryBudgetOf({ memoryBytes: 256 * MIB }, LARGE_HOST), small)
  assert.deepEqual([small.maxOverlayBytes, small.checkpointBytes], [16 * MIB, 2 * MIB])
  assert.equal(memoryBudgetOf({}, LARGE_HOST).maxOverlayBytes, LIMITS.maxOverlayBytes)
})

test('only the option raises the heap above 2,000 MiB, and the in-memory engine has no limit', () => {
  const heaps = [{}, LARGE_HOST, { engine: 'memory' } as const].map(
    (options) => memoryBudgetOf(options, LARGE_HOST).oldGenerationBytes,
  )
  assert.deepEqual(heaps, [2_000 * MIB, 32_768 * MIB, undefined])
})

test('a memory size in other units, or a string, is rejected', () => {
  for (const invalid of [
    { memoryBytes: 512 },
    { memoryBytes: '1073741824' },
    { memoryBytes: Number.NaN },
    { autoDisarm: 'false' },
  ]) {
    const resolved = resolveOptions({
      name: 'S1',
      dataDirectory: 'data',
      listen: '127.0.0.1:1',
      join: ['127.0.0.1:2'],
      ...(invalid as object),
    })
    assert.match(resolved.ok ? '' : resolved.error.message, /the option (memoryBytes|autoDisarm) must/)
  }
})
