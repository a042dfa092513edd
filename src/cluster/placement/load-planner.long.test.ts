import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId, utf8 } from '../../platform/base/index.ts'
import type { KeyLoad, LoadReport, SpaceRecord } from '../../protocol/wire/index.ts'
import { runModel, shardOn, siteNumbered } from './load-model.testkit.ts'
import { createLoadPlanner, type LoadInput } from './load-planner.ts'
import { clusterLoadOf } from './load-view.ts'
import type { PlacementServer } from './server-selection.ts'

const DIVISIBLE: KeyLoad = { type: 'divisible', key: utf8('m/') }
const id = (server: number) => memberId(BigInt(server))

/** A report with these weights by group number. */
function report(
  weights: Readonly<Record<number, number>>,
  more: Partial<LoadReport> = {},
  keys = DIVISIBLE,
): LoadReport {
  const replicas = Object.entries(weights).map(([space, weight]) => ({ space: groupId(Number(space)), weight, keys }))
  const load = replicas.reduce((sum, { weight }) => sum + weight, 0) + (more.otherLoad ?? 0)
  const none = { waitMs: 0, isMachineFull: false, relayLoad: 0, otherLoad: 0 }
  return { ...none, busyShare: Math.min(1, load), load, replicas, ...more }
}

type Cluster = {
  readonly spaces: readonly SpaceRecord[]
  /** Of server 1, 2 and so on. A group's first replica leads. */
  readonly reports: readonly (LoadReport | undefined)[]
  readonly sites?: Readonly<Record<number, Partial<PlacementServer>>>
}

const inputOf = ({ spaces, reports, sites }: Cluster, nowMs: number): LoadInput => ({
  nowMs,
  spaces,
  sites: reports.map((_, i) => siteNumbered(i + 1, sites?.[i + 1])),
  reportOf: (server) => reports[Number(server) - 1],
  leaderOf: ({ copies }) => copies[0]?.server,
})

/** The steps in a cluster whose reports and catalogue do not change. */
function stepsIn(cluster: Cluster, untilMs = 40_000, planner = createLoadPlanner(0), fromMs = 0): readonly string[] {
  const steps: string[] = []
  for (let nowMs = fromMs; nowMs <= untilMs; nowMs += 5_000) {
    const input = inputOf(cluster, nowMs)
    planner.observe(input)
    for (const step of planner.plan({ ...input, takeRoom: () => true }, 16))
      steps.push(`${step.type} ${step.space.number}: ${step.from}${step.type === 'split' ? '' : ` to ${step.to}`}`)
  }
  return steps
}

const IDLE = report({})
const TWO_SHARDS = [shardOn(2, [1]), shardOn(3, [1])]

test('leadership moves before a replica does, and only after 30 seconds of overload', () => {
  const spaces = [shardOn(2, [1, 2]), shardOn(3, [1])]
  const cluster = { spaces, reports: [report({ 2: 0.3, 3: 0.4 }), report({ 2: 0.1 }), IDLE] }
  assert.deepEqual(stepsIn(cluster, 25_000), [])
  assert.deepEqual(stepsIn(cluster), ['leader 2: 1 to 2'])
})

test('a server that is not overloaded is not relieved', () => {
  assert.deepEqual(stepsIn({ spaces: TWO_SHARDS, reports: [report({ 2: 0.2, 3: 0.2 }), IDLE] }), [])
})

test('a replica does not move if it would only move the overload', () => {
  assert.deepEqual(stepsIn({ spaces: TWO_SHARDS, reports: [report({ 2: 0.9, 3: 0.01 }), IDLE] }), [])
})

test('a shard is split only while requests wait, its load divides, and a server could take a part', () => {
  const stepsWith = (...reports: readonly LoadReport[]) => stepsIn({ spaces: TWO_SHARDS, reports })
  const waiting = { waitMs: 9 }
  assert.deepEqual(stepsWith(report({ 2: 1.4 }, waiting), IDLE), ['split 2: 1'])
  assert.deepEqual(stepsWith(report({ 2: 0.95 }), IDLE), [])
  assert.deepEqual(stepsWith(report({ 2: 1.4 }, waiting, { type: 'moving' }), IDLE), [])
  assert.deepEqual(stepsWith(report({ 2: 1.4 }, waiting), report({}, { otherLoad: 1.3 })), [])
  assert.deepEqual(stepsWith(report({ 2: 1.4 }, waiting), report({}, { isMachineFull: true })), [])
})

test('splits by load stop at ten shards for each server', () => {
  const spaces = Array.from({ length: 20 }, (_, i) => shardOn(i + 2, [1]))
  const reports = [report({ 2: 1.4 }, { waitMs: 9 }), IDLE]
  assert.deepEqual(stepsIn({ spaces: spaces.slice(0, 19), reports }), ['split 2: 1'])
  assert.deepEqual(stepsIn({ spaces, reports }), [])
})

test('a booked move counts on its target before the reports show it', () => {
  const spaces = [...TWO_SHARDS, shardOn(4, [2]), shardOn(5, [2])]
  const reports = [report({ 2: 0.4, 3: 0.4 }), report({ 4: 0.4, 5: 0.4 }), IDLE]
  assert.deepEqual(stepsIn({ spaces, reports }, 55_000), ['replica 4: 2 to 3'])
})

test('a server is not overloaded by bookings alone', () => {
  const spaces = [...TWO_SHARDS, shardOn(4, [2])]
  const hot = report({ 2: 0.9 }, { otherLoad: 2, waitMs: 40 }, { type: 'moving' })
  const planner = createLoadPlanner(0)
  const reports = [hot, report({ 4: 0.1 }), report({}, { otherLoad: 0.2 })]
  assert.deepEqual(stepsIn({ spaces, reports }, 30_000, planner), ['replica 2: 1 to 2'])
  const moving = shardOn(2, [1, 2])
  const copies = moving.copies.map((copy, at) => Object.assign({}, copy, { state: at === 0 ? 'leaving' : 'joining' }))
  assert.deepEqual(stepsIn({ spaces: spaces.with(0, { ...moving, copies }), reports }, 120_000, planner, 35_000), [])
})

test('load that has moved to a server stays there for five minutes, while other replicas may move', () => {
  const hot = report({ 2: 0.3 }, { otherLoad: 0.5 })
  const planner = createLoadPlanner(0)
  const first = { spaces: [shardOn(2, [1, 2])], reports: [hot, report({ 2: 0.3 }), IDLE, IDLE] }
  assert.deepEqual(stepsIn(first, 30_000, planner), ['replica 2: 1 to 3'])
  const spaces = [shardOn(2, [3, 2])]
  const passedOn = { spaces, reports: [IDLE, report({ 2: 0.3 }), hot, IDLE] }
  assert.deepEqual(stepsIn(passedOn, 200_000, planner, 35_000), [])
  assert.deepEqual(stepsIn({ spaces, reports: [IDLE, hot, hot, IDLE] }, 240_000, planner, 205_000), [
    'replica 2: 2 to 4',
  ])
  assert.deepEqual(stepsIn(passedOn, 325_000, planner, 245_000), [])
  assert.deepEqual(stepsIn(passedOn, 330_000, planner, 330_000), ['replica 2: 3 to 1'])
})

test('a server whose requests wait passes on load that has just arrived, but not back, and takes none', () => {
  const waiting = report({ 2: 0.3 }, { otherLoad: 1.2, waitMs: 9 }, { type: 'moving' })
  const planner = createLoadPlanner(0)
  assert.deepEqual(stepsIn({ spaces: [shardOn(2, [1])], reports: [waiting, IDLE] }, 30_000, planner), [
    'replica 2: 1 to 2',
  ])
  const spaces = [shardOn(2, [2])]
  const slow = report({}, { otherLoad: 0.1, waitMs: 9 })
  assert.deepEqual(stepsIn({ spaces, reports: [IDLE, waiting, slow] }, 120_000, planner, 35_000), [])
  assert.deepEqual(stepsIn({ spaces, reports: [IDLE, waiting, IDLE] }, 125_000, planner, 125_000), [
    'replica 2: 2 to 3',
  ])
})

test('steps that never relieve a server come to an end, and resume if its requests wait or the load changes', () => {
  const hourMs = 3_600_000
  const withLoad = (weight: number, more = {}) => ({
    spaces: TWO_SHARDS,
    reports: [report({ 2: weight, 3: weight }, more), IDLE, IDLE],
  })
  for (const changed of [withLoad(0.3, { waitMs: 9 }), withLoad(0.3, { otherLoad: 0.3 })]) {
    const planner = createLoadPlanner(0)
    assert.notDeepEqual(stepsIn(withLoad(0.3), hourMs, planner), [])
    assert.deepEqual(stepsIn(withLoad(0.3), 2 * hourMs, planner, hourMs), [])
    assert.ok(stepsIn(changed, 3 * hourMs, planner, 2 * hourMs).length > 5)
  }
})

test('a server without a report takes no load, and with many of them nothing moves', () => {
  const busy = report({}, { otherLoad: 0.45 })
  const reports = [report({ 2: 0.4, 3: 0.4 }), undefined, ...Array.from({ length: 8 }, () => busy)]
  assert.deepEqual(stepsIn({ spaces: TWO_SHARDS, reports }), [])
  assert.deepEqual(stepsIn({ spaces: TWO_SHARDS, reports: reports.with(1, IDLE) }), ['replica 2: 1 to 2'])
  assert.deepEqual(stepsIn({ spaces: TWO_SHARDS, reports: reports.with(2, IDLE).with(3, undefined) }), [])
})

test('a move by load respects failure domains, the leader zone, full disks and drains', () => {
  const spaces = [shardOn(2, [1, 2]), shardOn(3, [1, 2])]
  const reports = [report({ 2: 0.4, 3: 0.4 }), report({ 2: 0.4 }), IDLE]
  const stepsWith = (third: Partial<PlacementServer>, leadZone?: string) =>
    stepsIn({
      spaces: spaces.map((space) => Object.assign({}, space, leadZone && { leadZone })),
      reports,
      sites: { 1: { zone: 'a' }, 2: { zone: 'b' }, 3: third },
    })
  assert.deepEqual(stepsWith({ zone: 'c' }), ['replica 2: 1 to 3'])
  assert.deepEqual(stepsWith({ zone: 'a' }, 'a'), ['replica 2: 1 to 3'])
  assert.deepEqual(stepsWith({ zone: 'c' }, 'a'), [])
  for (const third of [{ zone: 'b' }, { isFull: true }, { isDrained: true }, { isIsolated: true }, { awayMs: 1 }])
    assert.deepEqual(stepsWith(third), [], JSON.stringify(third))
})

test('balancing by count moves load only to servers that stay calm, and none that is unknown', () => {
  const allows = (...reports: Cluster['reports']): boolean =>
    createLoadPlanner(0)
      .gate(inputOf({ spaces: TWO_SHARDS, reports }, 0))
      .allows({ type: 'replica', space: shardOn(2, [1]), from: id(1), to: id(2) })
  const busy = report({}, { otherLoad: 0.39 })
  assert.equal(allows(report({ 2: 0.1 }), IDLE), true)
  assert.equal(allows(IDLE, busy), true)
  assert.equal(allows(report({ 2: 0.015 }), busy), false)
  assert.equal(allows(undefined, IDLE), false)
  assert.equal(allows(report({ 2: 0.1 }), undefined), false)
})

test('a group may be balanced by count again at once, and each move counts on its target', () => {
  const reports = [report({ 2: 0.12, 3: 0.12 }), report({ 2: 0.12 }), IDLE, IDLE, report({}, { otherLoad: 0.3 })]
  const gate = createLoadPlanner(0).gate(inputOf({ spaces: TWO_SHARDS, reports }, 0))
  const move = (group: number, from: number, to: number) =>
    ({ type: 'replica', space: shardOn(group, [1, 2]), from: id(from), to: id(to) }) as const
  gate.book(move(2, 1, 3))
  assert.equal(gate.allows(move(2, 2, 4)), true)
  assert.equal(gate.allows(move(2, 3, 5)), false, 'server 3 has not reported the replica yet')
  gate.book(move(2, 2, 4))
  gate.book(move(3, 1, 4))
  assert.equal(gate.allows(move(3, 1, 4)), false)
})

test('balancing by count leaves a busy group alone unless all servers are calm, and weighs a booked leadership', () => {
  const space = shardOn(2, [1, 2])
  const gateOf = (...reports: Cluster['reports']) => createLoadPlanner(0).gate(inputOf({ spaces: [space], reports }, 0))
  const move = { type: 'replica', space, from: id(2), to: id(3) } as const
  const loaded = { otherLoad: 0.45 }
  assert.equal(gateOf(report({ 2: 0.3 }), IDLE, IDLE).allows(move), true)
  assert.equal(gateOf(report({ 2: 0.3 }), IDLE, IDLE, report({}, loaded)).allows(move), false)
  assert.equal(gateOf(report({ 2: 0.3 }, { ...loaded, isMachineFull: true }), IDLE, IDLE).allows(move), true)
  assert.equal(gateOf(report({ 2: 0.01 }), IDLE, IDLE, report({}, loaded)).allows(move), true)
  const gate = gateOf(report({ 2: 0.2 }), report({ 2: 0.1 }), report({}, { otherLoad: 0.1 }))
  assert.equal(gate.allows(move), true)
  gate.book({ type: 'leader', space, from: id(1), to: id(2) })
  assert.equal(gate.allows(move), false)
})

test('the view names load that no step can spread', () => {
  const { part: _, ...strong } = shardOn(4, [2])
  const hotKey: KeyLoad = { type: 'partition-key', key: utf8('acme/'), share: 0.9 }
  const reports = [report({ 1: 0.125, 2: 1, 3: 0.25 }, {}, hotKey), report({ 4: 0.75 }, { otherLoad: 0.25 }), undefined]
  const { servers, groups, unreported } = clusterLoadOf(inputOf({ spaces: [...TWO_SHARDS, strong], reports }, 0), 0)
  assert.deepEqual(
    groups.map(({ name, limit }) => [name, limit]),
    [
      ['users.2', hotKey],
      ['users.4', { type: 'unsharded' }],
      ['users.3', undefined],
      ['default', { type: 'default' }],
    ],
  )
  assert.deepEqual([servers.map(({ fixedLoad }) => fixedLoad), unreported], [[1.125, 1], [id(3)]])
})

const times = (count: number, rate: number): readonly number[] => Array.from({ length: count }, () => rate)

for (const [name, servers, rates] of [
  ['one hot shard', 12, [25_000]],
  ['a hot shard among light and idle ones', 12, [22_000, ...times(12, 30), ...times(12, 0)]],
  ['many equal shards', 20, times(24, 700)],
  ['shards near the weight at which they are balanced by count', 6, times(80, 30)],
] as const)
  test(`in the model, the steps by load and by count end: ${name}`, () => {
    for (const seed of [1, 2]) {
      const { steps, lastWaitMinute, shards } = runModel({ seed, servers, rates, minutes: 60 })
      const told = `seed ${seed}: ${steps.length} steps, ${shards} shards, waits until minute ${lastWaitMinute}`
      assert.ok(steps.length > 3 && lastWaitMinute < 10, told)
      assert.deepEqual(
        steps.filter(({ minute, by }) => minute > (by === 'load' ? 20 : 45)),
        [],
        told,
      )
    }
  })
