import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Case } from '../../lab/index.ts'
import { hunt } from './mutant-hunt.ts'

/** Hunts a mutant that seed 3 kills, and in which seed 2 fails another check. */
async function huntWith(maxSeed: number, seedsInTime = Infinity, needs = (_drawn: Case) => true) {
  const tried: number[] = []
  const run = async (seed: number) => {
    tried.push(seed)
    return { 2: ['alive: no answer'], 3: ['alive: no answer', 'lost: a write'] }[seed] ?? []
  }
  const { seed, check, isUnchecked } = await hunt(
    run,
    { scenario: 'mixed', check: 'lost', needs },
    { maxSeed, hasTime: () => tried.length < seedsInTime },
  )
  return { tried, seed, check, isUnchecked }
}

test('a search runs the seeds from 1 until the expected check fails', async () => {
  assert.deepEqual(await huntWith(4), { tried: [1, 2, 3], seed: 3, check: 'lost', isUnchecked: undefined })
})

test('a mutant’s first seed precedes the search, and does not run again', async () => {
  const tried: number[] = []
  const run = async (seed: number) => (tried.push(seed), [])
  await hunt(run, { scenario: 'kv', check: 'lost', firstSeed: 2 }, { maxSeed: 3, hasTime: () => true })
  assert.deepEqual(tried, [2, 1, 3])
})

test('a search whose time runs out leaves the mutant unchecked', async () => {
  assert.deepEqual(await huntWith(4, 2), { tried: [1, 2], seed: undefined, check: undefined, isUnchecked: true })
})

test('a mutant that fails only another check survives, even if its last seed used up the time', async () => {
  assert.deepEqual(await huntWith(2, 2), { tried: [1, 2], seed: undefined, check: 'alive', isUnchecked: undefined })
})

test('a search skips the seeds whose case cannot reach the bug', async () => {
  assert.deepEqual((await huntWith(4, Infinity, ({ seed }) => seed > 2)).tried, [3])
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
  const search = { maxSeed: 100, hasTime: () => true }
  await hunt(run, { scenario: 'mixed', mix, check: 'lost', needs }, search)
  assert.deepEqual(ran, [{ ...mix, hasUsers: true }])
})
