import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../../lab/index.ts'
import type { ShardSplits } from '../../../protocol/wire/index.ts'
import { createEarlyRequests } from './early-requests.ts'

const CLOSED: ShardSplits = { highest: 0, handoffs: [], receiving: { type: 'change', main: 1, sub: 0 } }
const OPEN: ShardSplits = { highest: 0, handoffs: [] }

test('requests wait a bounded time for a child shard to open', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  let changed = (): void => undefined
  const part = {
    splits: CLOSED,
    onSplits(listener: () => void) {
      changed = listener
      return () => undefined
    },
  }
  const early = createEarlyRequests(world, part)
  const answered: string[] = []
  const ask = (name: string): void => early.whenOpen(() => answered.push(`${name} ${simulation.nowMs}`))
  ask('a')
  simulation.run({ untilMs: 100 })
  // The child shard has received only some of its keys.
  changed()
  ask('b')
  assert.deepEqual(answered, [])
  part.splits = OPEN
  changed()
  ask('c')
  assert.deepEqual(answered, ['a 100', 'b 100', 'c 100'])
  part.splits = CLOSED
  ask('d')
  simulation.run({ untilMs: 1_000 })
  assert.equal(answered[3], 'd 600')
  ask('e')
  early.close()
  assert.equal(answered[4], 'e 1000')
})
