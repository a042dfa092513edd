import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { forEach } from './context.ts'

test('forEach starts no item while those in flight weigh as much as the limit', async () => {
  const weights = [1, 1, 1, 4, 1, 4, 4, 1, 1, 1, 1, 1]
  const loadsAtStart: number[] = []
  let load = 0
  const run = async (weight: number): Promise<void> => {
    loadsAtStart.push(load)
    load += weight
    for (let turn = 0; turn < weight * 2; turn++) await nextTurn()
    load -= weight
  }
  await forEach(weights, 4, run, (weight) => weight)
  assert.deepEqual([loadsAtStart.length, Math.max(...loadsAtStart), load], [weights.length, 3, 0])
})
