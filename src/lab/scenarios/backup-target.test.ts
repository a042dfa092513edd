import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { createSimulation } from '../index.ts'
import { untilRunnable } from './backup-target.ts'

function killCommand(): WeakRef<object> {
  const simulation = createSimulation({ seed: 1 })
  void untilRunnable(simulation, { killedMs: 0, pausedMs: [0, 0] }).then(() =>
    assert.fail(`the killed command continues at ${simulation.nowMs} ms`),
  )
  return new WeakRef(simulation)
}

test('a killed backup command does not keep its simulation in memory', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  const simulation = killCommand()
  // A WeakRef holds its target until the current macrotask ends.
  await setImmediate()
  collectGarbage()
  assert.ok(simulation.deref() === undefined)
})
