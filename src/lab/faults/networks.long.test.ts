import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createSimCluster, createSimulation, type FaultPlan, type Nemesis, scenarioOf, startNemesis } from '../index.ts'
import type { SimCluster, Simulation } from '../index.ts'

type Scene = { readonly simulation: Simulation; readonly cluster: SimCluster; readonly nemesis: Nemesis }

/** Creates a cluster with one client, and starts the plan. */
function sceneOf(servers: number, plan: FaultPlan): Scene {
  const simulation = createSimulation({ seed: 'networks', yieldMacrotask })
  const cluster = createSimCluster(simulation, servers)
  simulation.process('client')
  return { simulation, cluster, nemesis: startNemesis({ seed: 1, simulation, cluster, clients: ['client'] }, plan) }
}

/** For each server, the indexes of the servers that can reach it, itself included. */
function heard({ simulation, cluster: { servers } }: Scene): readonly string[] {
  return servers.map((to) =>
    servers.flatMap((from, i) => (from === to || !simulation.link(from.name, to.name).blocked ? [i] : [])).join(''),
  )
}

/** The latency in milliseconds of a chunk of this size on an idle link. */
function lateMs({ simulation }: Scene, from: string, to: string, sizeBytes: number): number {
  const link = simulation.link(from, to)
  return link.arrivalMs(link.nextItem(), sizeBytes) - simulation.nowMs
}

test('each partition blocks the specified links, and healing restores all', () => {
  const cases: readonly [number, FaultPlan[number], readonly string[]][] = [
    [
      5,
      { kind: 'isolate', atMs: 10, untilMs: 20, params: { targets: [0, 3], direction: 'both', mode: 'hold' } },
      ['03', '124', '124', '03', '124'],
    ],
    [
      3,
      { kind: 'isolate', atMs: 10, untilMs: 20, params: { targets: [1], direction: 'in', mode: 'hold' } },
      ['012', '1', '012'],
    ],
    [
      3,
      { kind: 'cut-pair', atMs: 10, untilMs: 20, params: { one: 0, other: 2, direction: 'both', mode: 'reset' } },
      ['01', '012', '12'],
    ],
    [
      3,
      { kind: 'cut-pair', atMs: 10, untilMs: 20, params: { one: 0, other: 2, direction: 'out', mode: 'hold' } },
      ['012', '012', '12'],
    ],
    [
      5,
      { kind: 'ring', atMs: 10, untilMs: 20, params: { order: [0, 1, 2, 3, 4], mode: 'hold' } },
      ['014', '012', '123', '234', '034'],
    ],
    [3, { kind: 'ring', atMs: 10, untilMs: 20, params: { order: [0, 1, 2], mode: 'hold' } }, ['01', '12', '02']],
    [
      4,
      { kind: 'ring', atMs: 10, untilMs: 20, params: { order: [0, 2, 1, 3], mode: 'hold' } },
      ['023', '123', '012', '013'],
    ],
    [
      5,
      { kind: 'bridge', atMs: 10, untilMs: 20, params: { bridge: 2, side: [0, 1], mode: 'hold' } },
      ['012', '012', '01234', '234', '234'],
    ],
  ]
  for (const [servers, fault, expected] of cases) {
    const scene = sceneOf(servers, [fault])
    scene.simulation.run({ untilMs: 15 })
    assert.deepEqual(heard(scene), expected, JSON.stringify(fault))
    assert.deepEqual(scene.nemesis.injected, { [fault.kind]: 1 })
    scene.simulation.run({ untilMs: 25 })
    const all = expected.map((_, i) => i).join('')
    assert.deepEqual(
      heard(scene),
      expected.map(() => all),
      `after ${JSON.stringify(fault)}`,
    )
  }
})

test('latency, bandwidth and stall faults affect only their links and are healed independently', () => {
  const scene = sceneOf(3, [
    { kind: 'slow-links', atMs: 10, untilMs: 100, params: { target: 0, addedMs: 50, tailMs: 0 } },
    { kind: 'slow-pair', atMs: 20, params: { one: 0, other: 1, addedMs: 1_000, tailMs: 0 } },
    { kind: 'narrow-links', atMs: 30, untilMs: 60, params: { target: 2, bytesPerMs: 10 } },
    { kind: 'stall', atMs: 40, untilMs: 60, params: { target: 0 } },
  ])
  const { simulation, nemesis } = scene
  const isAbout = (ms: number, expected: number, why: string): void =>
    assert.ok(ms >= expected && ms < expected + 60, `${why}: ${ms} ms, not ${expected}`)
  simulation.run({ untilMs: 15 })
  isAbout(lateMs(scene, 'S1', 'S2', 1), 50, 'to a member')
  isAbout(lateMs(scene, 'client', 'S1', 1), 50, 'from a client')
  isAbout(lateMs(scene, 'S2', 'S3', 1), 0, 'between others')
  simulation.run({ untilMs: 25 })
  isAbout(lateMs(scene, 'S1', 'S2', 1), 1_050, 'both')
  isAbout(lateMs(scene, 'S1', 'S3', 1), 50, 'not of the pair')
  simulation.run({ untilMs: 45 })
  isAbout(lateMs(scene, 'S2', 'S3', 10_000), 1_000, 'a narrow line')
  isAbout(lateMs(scene, 'S2', 'S3', 10_000), 2_000, 'behind what is sent already')
  assert.ok(simulation.link('S1', 'client').blocked && simulation.link('S3', 'S1').blocked)
  assert.ok(!simulation.link('S2', 'S3').blocked)
  simulation.run({ untilMs: 110 })
  isAbout(lateMs(scene, 'S1', 'S2', 1), 1_000, 'the pair alone, and for good')
  assert.ok(!simulation.link('S1', 'client').blocked)
  assert.deepEqual(nemesis.injected, { 'slow-links': 1, 'slow-pair': 1, 'narrow-links': 1, stall: 1 })
  nemesis.healAll()
  isAbout(lateMs(scene, 'S1', 'S2', 1), 0, 'after the end of all faults')
})

test('the tail of delays is long: half come early, and one in a thousand takes 30 times the mean', () => {
  const scene = sceneOf(3, [{ kind: 'slow-links', atMs: 0, params: { target: 0, addedMs: 0, tailMs: 10 } }])
  scene.simulation.run({ untilMs: 1 })
  const late = Array.from({ length: 20_000 }, () => lateMs(scene, 'S1', 'S2', 0)).sort((a, b) => a - b)
  const at = (share: number): number => late[Math.floor(late.length * share)] ?? 0
  assert.ok(at(0.5) > 3.5 && at(0.5) < 5.5, `median ${at(0.5)}`)
  assert.ok(at(0.999) > 200 && at(0.999) < 500, `99.9 % ${at(0.999)}`)
  const mean = late.reduce((sum, ms) => sum + ms, 0) / late.length
  assert.ok(mean > 8 && mean < 12, `mean ${mean}`)
  scene.nemesis.healAll()
  const after = Array.from({ length: 1_000 }, () => lateMs(scene, 'S1', 'S2', 0)).sort((a, b) => a - b)
  assert.ok((after[990] ?? 0) < 0.5, `99 % ${after[990]} ms once it is over`)
})

test('a cluster tolerates every network fault in turn', async () => {
  const plan: FaultPlan = [
    { kind: 'slow-pair', atMs: 1_000, params: { one: 0, other: 1, addedMs: 40, tailMs: 10 } },
    { kind: 'ring', atMs: 1_050, untilMs: 1_550, params: { order: [0, 2, 4, 1, 3], mode: 'reset' } },
    { kind: 'bridge', atMs: 1_600, untilMs: 2_100, params: { bridge: 'leader', side: [0, 1], mode: 'hold' } },
    {
      kind: 'cut-pair',
      atMs: 2_150,
      untilMs: 2_550,
      params: { one: 'leader', other: 3, direction: 'out', mode: 'hold' },
    },
    // If the fourth server leads, the previous fault has no link to block.
    { kind: 'cut-pair', atMs: 2_150, untilMs: 2_550, params: { one: 3, other: 4, direction: 'out', mode: 'hold' } },
    { kind: 'slow-links', atMs: 2_550, untilMs: 2_950, params: { target: 'leader', addedMs: 20, tailMs: 20 } },
    { kind: 'narrow-links', atMs: 2_950, untilMs: 3_350, params: { target: 'leader', bytesPerMs: 130 } },
    { kind: 'stall', atMs: 3_350, untilMs: 3_600, params: { target: 'leader' } },
  ]
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const drawn = kv.draw(3, { clients: 1, durationMs: 3_750 })
  const run = await kv.run({ ...drawn, plan }, { yieldMacrotask })
  assert.deepEqual(run.problems, [])
  assert.deepEqual(Object.keys(run.faults).sort(), [...new Set(plan.map(({ kind }) => kind))].sort())
  assert.ok(run.answered > 40, `${run.answered} answers`)
})
