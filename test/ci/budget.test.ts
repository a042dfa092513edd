import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { runWithin } from './budget.ts'

test('work starts in order while there is time, and a failure counts even if it comes later', async () => {
  const started: string[] = []
  const run = async (name: string): Promise<boolean> => {
    started.push(name)
    await setImmediate()
    return name !== 'c'
  }
  const spent = await runWithin({ concurrency: 2, hasTime: () => started.length < 3 }, ['a', 'b', 'c', 'd', 'e'], run)
  assert.deepEqual({ started, ...spent }, { started: ['a', 'b', 'c'], failed: ['c'], left: ['d', 'e'] })
})
