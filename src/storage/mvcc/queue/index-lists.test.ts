import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { withLabChecks } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { IndexLists } from './index-lists.ts'

const LIST = Uint8Array.of(7)
const items = fc.array(fc.integer({ min: 0, max: 40 }), { maxLength: 20, size: 'max' })
const few = fc.array(fc.integer({ min: 0, max: 40 }), { maxLength: 3 })
const step = fc.record({
  put: fc.oneof(few, few, items),
  removeAll: fc.boolean(),
  remove: few,
  most: fc.constantFrom(1, 2, Infinity),
  /** Put while the first key is visited. */
  putInVisit: fc.oneof(fc.constant<number[]>([]), few, items),
})

test('a cached list visits the keys that the engine has, also while a visit changes it', () => {
  const property = fc.property(fc.array(step, { maxLength: 20, size: 'max' }), (steps) => {
    const engine = createSortedEngine()
    const lists = new IndexLists(engine)
    const stored = (): number[] => engine.pairs.map(({ key }) => key[1] ?? -1)
    const put = (item: number): void => lists.put(engine.writer, Uint8Array.of(7, item), LIST.length)
    for (const { most, ...changes } of steps) {
      for (const item of changes.removeAll ? stored() : changes.remove) engine.writer.remove(Uint8Array.of(7, item))
      assert.equal(lists.first(LIST)?.[1], stored()[0])
      changes.put.forEach(put)
      const visited: number[] = []
      const next = (): number | undefined => stored().find((item) => item > (visited.at(-1) ?? -1))
      lists.visit(LIST, ([, item = -1]) => {
        assert.equal(item, next())
        if (visited.push(item) === 1) for (const added of changes.putInVisit) put(added)
        return visited.length < most
      })
      if (visited.length < most) assert.equal(next(), undefined)
    }
  })
  withLabChecks(() => fc.assert(property, { seed: SEED, numRuns: 200 }))
})
