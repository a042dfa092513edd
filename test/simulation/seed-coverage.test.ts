import assert from 'node:assert/strict'
import { test } from 'node:test'
import { candidateSeeds, coveringSeeds, drawnGoals, GOALS, reachedGoals } from './seed-coverage.ts'

const candidates = candidateSeeds()

test('CI’s seeds draw every scenario, operator and workload, data servers and an older feature level', () => {
  const drawn = coveringSeeds(candidates, GOALS).flatMap(drawnGoals)
  assert.deepEqual(
    GOALS.filter((goal) => !drawn.includes(goal)),
    [],
  )
})

test('an operator that is drawn but takes no effect is not reached', () => {
  const [seed, ...others] = coveringSeeds(candidates, ['operator undo', 'a goal that no seed draws'])
  assert.ok(seed)
  assert.deepEqual(others, [])
  assert.ok(!reachedGoals(seed, ['bank+compact']).includes('operator undo'))
  assert.ok(reachedGoals(seed, ['bank+undo']).includes('operator undo'))
})
