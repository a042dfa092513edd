import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createSimCluster, createSimulation, type Fault, type FaultPlan, scenarioOf, startNemesis } from '../index.ts'
import { EPOCH_MS } from '../sim/clock.ts'
import { CLOCK_FAULTS } from './clocks.ts'
import { scene } from './faults.testkit.ts'
import { FaultRandom } from './kind.ts'
import { FAULT_KINDS, KINDS } from './kinds.ts'

/**
 * Returns how far the clocks of S1 are from simulated time at each of these times, and when a timer fires that is set
 * to 100 ms at the beginning.
 */
function clocksUnder(faults: readonly Omit<Fault, never>[], atMs: readonly number[]) {
  const simulation = createSimulation({ seed: 1 })
  const cluster = createSimCluster(simulation, 1)
  const nemesis = startNemesis({ seed: 1, simulation, cluster, clients: [] }, faults as FaultPlan)
  const { clock } = simulation.process('S1').world
  const epochMs = clock.wallMs()
  const seen: { monotonic: number[]; wall: number[]; fired: number | undefined } = {
    monotonic: [],
    wall: [],
    fired: undefined,
  }
  clock.setTimer(100, () => (seen.fired = simulation.nowMs))
  for (const ms of atMs) {
    simulation.run({ untilMs: ms })
    seen.monotonic.push(Math.round(clock.monotonicMs() - ms))
    seen.wall.push(Math.round(clock.wallMs() - epochMs - ms))
  }
  assert.equal(Object.keys(nemesis.injected).length, new Set(faults.map(({ kind }) => kind)).size)
  return seen
}

test('each clock fault affects clocks and timers as specified, and is healed independently', () => {
  const during = { atMs: 20, untilMs: 60 }
  const target = 0
  assert.deepEqual(clocksUnder([{ kind: 'clock-drift', ...during, params: { target, rate: 0.5 } }], [50, 80, 200]), {
    monotonic: [-15, -20, -20],
    wall: [-15, -20, -20],
    fired: 120,
  })
  assert.deepEqual(
    clocksUnder([{ kind: 'clock-leap', atMs: 20, params: { targets: [target], byMs: 500 } }], [10, 30]),
    {
      monotonic: [0, 500],
      wall: [0, 500],
      // Timers that were due in the skipped time fire at once.
      fired: 20,
    },
  )
  assert.deepEqual(clocksUnder([{ kind: 'clock-freeze', ...during, params: { target } }], [50, 80, 200]), {
    monotonic: [-30, -40, -40],
    wall: [-30, -40, -40],
    fired: 140,
  })
  assert.deepEqual(clocksUnder([{ kind: 'wall-jump', atMs: 20, params: { target, byMs: -9_000 } }], [10, 30, 200]), {
    monotonic: [0, 0, 0],
    wall: [0, -9_000, -9_000],
    fired: 100,
  })
  assert.deepEqual(
    clocksUnder([{ kind: 'wall-offset', ...during, params: { target, byMs: 70 } }], [50, 80]).wall,
    [70, 0],
  )
  assert.deepEqual(clocksUnder([{ kind: 'wall-freeze', ...during, params: { target } }], [50, 80]).wall, [-30, 0])
  assert.deepEqual(
    clocksUnder([{ kind: 'wall-strobe', ...during, params: { target, byMs: 7, everyMs: 10 } }], [25, 35, 45, 55, 65])
      .wall,
    [7, 0, 7, 0, 0],
  )
  const both = clocksUnder(
    [
      { kind: 'wall-offset', atMs: 10, params: { target, byMs: 1_000 } },
      { kind: 'wall-offset', ...during, params: { target, byMs: 70 } },
      { kind: 'clock-freeze', ...during, params: { target } },
      { kind: 'clock-drift', atMs: 30, params: { target, rate: 0.5 } },
    ],
    [50, 80, 250],
  )
  // A freeze overrides drift, which resumes afterwards.
  assert.deepEqual(both, { monotonic: [-30, -50, -135], wall: [1_040, 950, 865], fired: 220 })
})

test('a cluster tolerates clock faults, also on the leader', async () => {
  const target = 'leader'
  const plan: FaultPlan = [
    { kind: 'clock-leap', atMs: 1_000, params: { targets: [target], byMs: 5_000 } },
    { kind: 'clock-freeze', atMs: 1_150, untilMs: 2_150, params: { target } },
    { kind: 'wall-strobe', atMs: 2_200, untilMs: 2_450, params: { target, byMs: -1e9, everyMs: 5 } },
    { kind: 'wall-freeze', atMs: 2_250, untilMs: 2_450, params: { target } },
    { kind: 'wall-offset', atMs: 2_300, untilMs: 2_450, params: { target, byMs: 1e9 } },
  ]
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const run = await kv.run({ ...kv.draw(3, { servers: 3, clients: 1, durationMs: 2_500 }), plan }, { yieldMacrotask })
  assert.deepEqual(run.problems, [])
  assert.deepEqual(Object.keys(run.faults).sort(), plan.map(({ kind }) => kind).sort())
  assert.ok(run.answered > 40, `${run.answered} answers`)
})

test('CLOCK_FAULTS has exactly the kinds that change a clock', async () => {
  const changing = []
  for (const kind of FAULT_KINDS.filter((one) => KINDS[one].weight > 0)) {
    const params = KINDS[kind].draw(new FaultRandom(1, kind, 0, 3, false))
    const { cluster, awaitTo } = scene([{ kind, atMs: 2_000, untilMs: 2_500, params }] as FaultPlan)
    let isChanged = false
    for (let atMs = 2_010; atMs < 2_500; atMs += 10) {
      await awaitTo(atMs)
      const errorsMs = cluster.servers.flatMap(({ process: { clock } }) => [
        clock.localMs(atMs) - atMs,
        clock.wallMs(atMs) - EPOCH_MS - atMs,
      ])
      isChanged ||= errorsMs.some((errorMs) => Math.abs(errorMs) > 0.01)
    }
    if (isChanged) changing.push(kind)
  }
  assert.deepEqual(changing.toSorted(), [...CLOCK_FAULTS].toSorted())
})

test('a scenario whose checker needs right clocks draws no fault that changes one', () => {
  for (const name of ['application', 'outage-history'])
    for (let seed = 1; seed <= 200; seed++) {
      const { plan } = scenarioOf(name)?.draw(seed) ?? assert.fail(name)
      // `outage-history` sets a single wall clock wrong by itself, which the other two outvote.
      const allowed = name === 'outage-history' ? 1 : 0
      const kinds = plan.map(({ kind }) => kind).filter((kind) => CLOCK_FAULTS.has(kind))
      assert.ok(kinds.length <= allowed, `${name}, seed ${seed}: ${kinds.join(', ')}`)
      assert.ok(kinds.every((kind) => kind === 'wall-jump'))
    }
})
