import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { Fault } from '../faults/fault.ts'
import { withMembers, type ScenarioRun } from '../scenario.ts'
import { runScenario } from '../scenario-registry.ts'
import { OUTAGE_HISTORY } from './outage-history.ts'

const LONG = { atMs: 4_000, untilMs: 10_000 } as const
const targets = [0, 1, 2]
const CRASH: Fault = { kind: 'crash', ...LONG, params: { targets, keepWrites: true, silent: false } }

/** The run must pass, and `longGaps` of the three spaces must have had a gap to report. */
async function passWithSeed(seed: number, longGaps: number, ...plan: readonly Fault[]): Promise<ScenarioRun> {
  const workload = {
    servers: 3,
    clients: 1,
    durationMs: Math.max(...plan.map(({ atMs, untilMs = atMs }) => untilMs)) + 1_000,
  }
  const run = await runScenario(OUTAGE_HISTORY, withMembers({ seed, workload, plan }), { yieldMacrotask })
  assert.deepEqual([run.problems, run.tally['longGaps']], [[], longGaps])
  for (const { kind } of plan) assert.ok(kind in run.faults, `${kind} was not injected`)
  return run
}

const pass = (longGaps: number, ...plan: readonly Fault[]): Promise<ScenarioRun> => passWithSeed(1, longGaps, ...plan)

test('a crash of all servers is reported', async () => {
  await pass(3, CRASH)
})

test('a pause of all servers is reported, although they crash as it ends', async () => {
  await pass(3, { kind: 'pause', ...LONG, params: { targets } }, { ...CRASH, atMs: 10_020, untilMs: 10_100 })
})

test('an outage of an available space is recorded even if all disks are full', async () => {
  await pass(3, {
    kind: 'full-disk',
    ...LONG,
    untilMs: 12_000,
    params: { targets, spareBytes: 0, copiesOnWrite: true },
  })
})

test('an outage of an available space is still reported after a replica has moved to a new server', async () => {
  const { tally } = await pass(3, CRASH, { kind: 'replace-member', atMs: 13_000, params: { target: 0 } })
  assert.equal(tally['replaced'], 1)
})

test('an outage is still reported after a replica has moved to a replaced server', async () => {
  await pass(3, CRASH, { kind: 'lost-disk', atMs: 13_000, untilMs: 13_100, params: { target: 0 } })
})

test('an outage is reported if the leader dies while its peers are paused', async () => {
  const params = { targets: ['leader'], keepWrites: true, silent: false } as const
  await pass(
    3,
    { kind: 'pause', ...LONG, params: { targets } },
    { kind: 'crash', atMs: 5_000, untilMs: 11_000, params },
  )
})

test('no outage is reported for a replica that accepted writes alone until it lost power', async () => {
  const params = { targets: [2], keepWrites: false, silent: false }
  // A power loss keeps an unsynced write by chance, in about a third of the seeds.
  for (let seed = 1; seed <= 5; seed++)
    await passWithSeed(
      seed,
      2,
      { kind: 'pause', ...LONG, params: { targets: [0, 1] } },
      { kind: 'crash', atMs: 9_400, untilMs: 9_500, params },
    )
})
