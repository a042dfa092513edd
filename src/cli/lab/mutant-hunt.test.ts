import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Case } from '../../lab/index.ts'
import { hunt } from './mutant-hunt.ts'

/** Hunts a mutant that seed 3 kills, and in which seed 2 fails another check. */
async function huntWith(recorded: number | undefined, leftMs: number, maxSeed = 4, needs = (_drawn: Case) => true) {
  const tried: number[] = []
  const run = async (seed: number) => {
    tried.push(seed)
    return { 2: ['alive: no answer'], 3: ['alive: no answer', 'lost: a write'] }[seed] ?? []
  }
  const { seed, check, isUnchecked } = await hunt(
    run,
    { scenario: 'mixed', check: 'lost', needs },
    { recorded, maxSeed, budget: { leftMs } },
  )
  return { tried, seed, check, isUnchecked }
}

test('the recorded seed runs first, even without time to search', async () => {
  assert.deepEqual(await huntWith(3, 0), { tried: [3], seed: 3, check: 'lost', isUnchecked: undefined })
})

test('a stale record is followed by a search, or leaves the mutant unchecked', async () => {
  assert.deepEqual(await huntWith(2, Infinity), { tried: [2, 1, 3], seed: 3, check: 'lost', isUnchecked: undefined })
  assert.deepEqual(await huntWith(1, 0), { tried: [1], seed: undefined, check: undefined, isUnchecked: true })
})

test('a search with a time limit declares no survivor, even if it tries every seed', async () => {
  assert.equal((await huntWith(undefined, 3_600_000, 2)).isUnchecked, true)
})

test('a mutant that fails only another check survives', async () => {
  const hunted = await huntWith(undefined, Infinity, 2)
  assert.deepEqual(hunted, { tried: [1, 2], seed: undefined, check: 'alive', isUnchecked: undefined })
})

test('a search skips the seeds whose case cannot reach the bug, but not the recorded one', async () => {
  assert.deepEqual((await huntWith(2, Infinity, 4, ({ seed }) => seed > 2)).tried, [2, 3])
})

test('a mutant that names its mix runs only that, on the clusters that it needs', async () => {
  const mix = { workloads: ['bank'], operators: ['undo'] }
  const ran: unknown[] = []
  const run = async (_seed: number, given: Case | undefined) => {
    const { workloads, operators, hasUsers } = given?.workload.mix ?? assert.fail()
    ran.push({ workloads, operators, hasUsers })
    return ['lost: a write']
  }
  const needs = ({ workload }: Case): boolean => workload.mix?.hasUsers === true
  const search = { recorded: undefined, maxSeed: 100, budget: { leftMs: Infinity } }
  await hunt(run, { scenario: 'mixed', mix, check: 'lost', needs }, search)
  assert.deepEqual(ran, [{ ...mix, hasUsers: true }])
})
