import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { temporaryDirectory } from '../../../cli/cli.testkit.ts'
import { createDiskSorter } from './disk-sorter.ts'

test('pairs come back sorted and unchanged, however many runs they take, and no file is left', async () => {
  const directory = temporaryDirectory()
  const pairs = fc.uniqueArray(
    fc.record({ key: fc.uint8Array({ minLength: 1, maxLength: 9 }), value: fc.uint8Array({ maxLength: 70 }) }),
    { maxLength: 200, size: 'max', comparator: (a, b) => compareBytes(a.key, b.key) === 0 },
  )
  const property = fc.property(pairs, fc.integer({ min: 30, max: 5_000 }), (given, runBytes) => {
    const sorter = createDiskSorter(directory.path, runBytes)
    for (const { key, value } of given) sorter.add(key, value)
    const found = Array.from(sorter.sorted(), ({ key, value }) => [Uint8Array.from(key), Uint8Array.from(value)])
    sorter.close()
    const expected = given.toSorted((a, b) => compareBytes(a.key, b.key)).map(({ key, value }) => [key, value])
    assert.deepEqual(found, structuredClone(expected))
    assert.deepEqual(readdirSync(directory.path), [])
  })
  try {
    fc.assert(property, { seed: SEED, numRuns: 100 })
  } finally {
    await directory.remove()
  }
})
