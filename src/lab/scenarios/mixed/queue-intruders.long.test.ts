/** The invariant `queue-prefixes` meets foreign keys in `mixed`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { MIXED } from './scenario.ts'

/** A seed with intruders. */
const SEED = 45

test('no record gets among the jobs of a queue that a worker has used', async () => {
  const drawn = MIXED.draw(SEED, { mix: { workloads: ['queue'], operators: [] }, servers: 3, dataServers: 0 })
  const { problems, tally } = await MIXED.run({ ...drawn, plan: [] }, { yieldMacrotask })
  assert.deepEqual(problems, [])
  assert.ok((tally['queue refusedKeys'] ?? 0) > 0, JSON.stringify(tally))
})
