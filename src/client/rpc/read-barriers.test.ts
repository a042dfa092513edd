/** Which reads a barrier releases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Clock } from '../../platform/world/index.ts'
import { ReadBarriers } from './read-barriers.ts'

test('a read passes only a barrier that was sent after it began', async () => {
  const sent: ((hasPassed: boolean) => void)[] = []
  const clock = { monotonicMs: () => 0 } as Clock
  const barriers = new ReadBarriers(clock, async () => new Promise((resolve) => void sent.push(resolve)))
  const outcomes: string[] = []
  const read = (name: string): void => void barriers.pass().then((hasPassed) => outcomes.push(`${name} ${hasPassed}`))
  for (const names of ['ab', 'cd', 'ef']) {
    for (const name of names) read(name)
    await nextTurn()
  }
  assert.equal(sent.length, 2)
  sent[0]?.(true)
  await nextTurn()
  assert.deepEqual([outcomes, sent.length], [['a true', 'b true'], 3])
  sent[2]?.(false)
  await nextTurn()
  assert.deepEqual([outcomes.slice(2), barriers.isPaused()], [['e false', 'f false'], true])
})
