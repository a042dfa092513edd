/** Tests data-loss faults. The server must stop voting, learn why, and be replaced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Fault, FaultPlan } from '../index.ts'
import { assertHealthy, scene, type Scene } from './faults.testkit.ts'

const FIRST = { atMs: 2_000, untilMs: 5_000 } as const
const DAMAGE = { target: 0, count: 4, restarts: true } as const

async function repaired(it: Scene, before: bigint | undefined): Promise<void> {
  await it.awaitTo(5_001)
  const problems = await it.simulation.runAsync(async () => it.nemesis.repaired())
  assert.deepEqual(problems, [])
  assert.notEqual(it.one.member?.id, before)
  assertHealthy(it)
}

test('lost-disk: peers reject the server with a reason, and healing replaces the member', async () => {
  const it = scene([{ kind: 'lost-disk', ...FIRST, params: { target: 0 } }])
  await it.awaitTo(1_999)
  const before = it.one.member?.id
  await it.awaitTo(4_999)
  assert.equal(it.one.member?.refused, 'wrong-instance')
  assert.equal(it.one.running?.status().leader, undefined)
  assert.deepEqual(it.nemesis.injected, { 'lost-disk': 1 })
  await repaired(it, before)
})

test('lost-disk: the founding member does not bootstrap a new cluster when given its peers', async () => {
  const joins = [800, 1_400].map((atMs): Fault => ({ kind: 'add-member', atMs, params: { isLearner: false } }))
  const it = scene([...joins, { kind: 'lost-disk', ...FIRST, params: { target: 0 } }], 1)
  await it.awaitTo(1_999)
  const before = it.one.member?.id
  await it.awaitTo(4_999)
  assert.deepEqual([it.one.up, it.one.member?.refused], [false, 'wrong-instance'])
  await repaired(it, before)
})

test('flipped-bits and misdirected-writes: the server finds the damage, and stays out until it is replaced', async () => {
  const faults: readonly (readonly [Fault, string])[] = [
    [{ kind: 'flipped-bits', ...FIRST, params: { ...DAMAGE, part: 'log' } }, 'log-damaged'],
    [{ kind: 'flipped-bits', ...FIRST, params: { ...DAMAGE, part: 'engine' } }, 'engine-damaged'],
    [{ kind: 'misdirected-writes', ...FIRST, params: { ...DAMAGE, part: 'log' } }, 'log-damaged'],
  ]
  for (const [fault, code] of faults) {
    const it = scene([fault])
    await it.awaitTo(1_999)
    const before = it.one.member?.id
    await it.awaitTo(4_999)
    assert.deepEqual([it.one.up, it.one.member?.refused], [false, code])
    await repaired(it, before)
  }
})

test('missing-files: a server without its log does not take part again until it is replaced', async () => {
  const it = scene([{ kind: 'missing-files', ...FIRST, params: { target: 0, part: 'log' } }])
  await it.awaitTo(1_999)
  const before = it.one.member?.id
  await it.awaitTo(4_999)
  assert.deepEqual([it.one.up, it.one.member?.refused], [false, 'log-damaged'])
  await repaired(it, before)
})

test('corruption that is overwritten before being read is not a loss', async () => {
  const params = { ...DAMAGE, part: 'engine', count: 1, restarts: false } as const
  const it = scene([{ kind: 'flipped-bits', ...FIRST, params }])
  await it.awaitTo(1_999)
  const before = it.one.member?.id
  await it.awaitTo(2_001)
  it.one.process.world.disk.replace('data/engine/memory.checkpoint', [new Uint8Array(8)], () => {})
  await it.awaitTo(5_001)
  assert.deepEqual([it.one.member?.id, it.one.member?.refused], [before, undefined])
  assert.deepEqual(it.nemesis.injected, { 'flipped-bits': 1 })
})

test('a running server is not blamed for the corruption of its identity file', async () => {
  // An invariant reads that file at a server's first Raft message. Without its peers, that is a pre-vote, after the bit flips.
  const it = scene([
    { kind: 'crash', atMs: 2_000, untilMs: 2_100, params: { targets: [0], keepWrites: true, silent: false } },
    { kind: 'pause', atMs: 2_050, untilMs: 3_000, params: { targets: [1, 2] } },
    {
      kind: 'flipped-bits',
      atMs: 2_200,
      untilMs: 5_000,
      params: { ...DAMAGE, part: 'all', count: 400, restarts: false },
    },
  ])
  await it.awaitTo(2_201)
  const { disk } = it.one.process
  assert.notDeepEqual(disk.peek('data/identity.json'), disk.peekAsWritten('data/identity.json'))
  await it.awaitTo(4_999)
  assert.deepEqual(it.nemesis.injected, { crash: 1, pause: 1, 'flipped-bits': 1 })
  assert.deepEqual([it.simulation.findings, it.cluster.problems], [[], []])
})

test('the loss budget allows only one of three members to lose data', async () => {
  const plan: FaultPlan = [
    { kind: 'lost-disk', ...FIRST, params: { target: 0 } },
    { kind: 'lost-disk', atMs: 2_500, params: { target: 1 } },
    { kind: 'flipped-bits', atMs: 2_600, params: { ...DAMAGE, target: 2, part: 'all' } },
  ]
  const it = scene(plan)
  await it.awaitTo(4_999)
  assert.deepEqual(it.nemesis.injected, { 'lost-disk': 1 })
})
