/** Tests rebalancing: fast despite slow writes, and safe for any order of drains, failures and returns. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { err, failure, groupId, memberId, ok, type MemberId, type Result } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { createTasks, processUptime } from '../../platform/tasks/index.ts'
import { rebalanceGroups } from './rebalancer.ts'
import type { PlacementGroup, PlacementGroupRecord } from './records.ts'
import type { CapacityTracker } from './capacity.ts'
import { needsAntiEntropy, isDurable, fingerprintOf, afterVerified, writableReplicas, afterPlanned } from './records.ts'
import { planMoves, type Plan, type PlacementServer } from '../../cluster/placement/index.ts'

const ENDLESS: Pick<CapacityTracker, 'poll'> = {
  poll: (done) => done({ of: () => Number.POSITIVE_INFINITY, sizeOf: () => 0 }),
}
const passFence = (done: (result: Result<number>) => void): void => done(ok(0))
const SERVERS = [1n, 2n, 3n, 4n].map(memberId)
const site = (server: MemberId, more: Partial<PlacementServer> = {}): PlacementServer => ({
  server,
  awayMs: 0,
  isDrained: false,
  isFull: false,
  zone: '',
  machine: '',
  ...more,
})

let ids = 0n
const drawId = (): MemberId => memberId(++ids)
const planFor = (sites: readonly PlacementServer[], groups: readonly PlacementGroup[]): readonly Plan[] => {
  const spaces = groups.map(({ number, copies }) => ({
    number: groupId(number),
    name: '',
    wanted: 3,
    version: 1,
    copies,
    founders: [],
  }))
  const rules = { ageMs: () => 0, replaceAfterMs: 60_000, isLed: () => true, maxMoves: 64, mayReturn: true }
  return planMoves({ sites, spaces, drawId, ...rules }, groups.length)
}
const whole = (...servers: readonly MemberId[]): PlacementGroupRecord => ({
  copies: servers.map((server) => ({ id: drawId(), server, state: 'stays', reason: 'created' })),
})

test('all moves off a server that is in every placement group start at once', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const [, , going] = SERVERS as [MemberId, MemberId, MemberId]
  const groups = Array.from({ length: PLACEMENT_GROUPS }, (_, number) => ({
    ...whole(...SERVERS.slice(0, 3)),
    number,
    revision: 1,
  }))
  let writes = 0
  const map = {
    all: () => groups,
    get: (number: number) => groups[number],
    change(
      { number, revision }: PlacementGroup,
      copies: PlacementGroupRecord['copies'],
      done: (result: Result<void>) => void,
    ) {
      writes++
      // Cross-region write latency.
      world.clock.setTimer(170, () => {
        groups[number] = { number, revision: revision + 1, copies }
        done(ok())
      })
    },
  }
  const sites = SERVERS.slice(0, 3).map((server) => site(server, { isDrained: server === going }))
  const tasks = createTasks(world)
  const plan = (): readonly Plan[] => planFor(sites, groups)
  rebalanceGroups({
    uptime: processUptime(world.clock),
    world,
    tasks,
    map,
    leads: () => true,
    confirmMembers: (done) => done(ok()),
    passFence,
    capacities: ENDLESS,
    plan,
  })
  simulation.run({ untilMs: simulation.nowMs + 1_000 })
  tasks.close()
  assert.deepEqual(
    [writes, groups.filter(({ copies }) => copies[2]?.state === 'leaving').length],
    [PLACEMENT_GROUPS, PLACEMENT_GROUPS],
  )
})

test('a planner with a stale member list evicts no replica', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const groups = [{ ...whole(...SERVERS.slice(1)), number: 0, revision: 1 }]
  /** The planner has missed the join of the last server, which already holds a replica. */
  let sites = SERVERS.slice(0, 3).map((server) => site(server))
  assert.equal(planFor(sites, groups).length, 1)
  let isFed = false
  let writes = 0
  const tasks = createTasks(world)
  rebalanceGroups({
    uptime: processUptime(world.clock),
    world,
    tasks,
    map: { all: () => groups, get: (number) => groups[number], change: () => void writes++ },
    leads: () => true,
    passFence,
    confirmMembers(done) {
      if (isFed) sites = SERVERS.map((server) => site(server))
      done(isFed ? ok() : err(failure('no-leader', 'no home server answers')))
    },
    capacities: ENDLESS,
    plan: () => planFor(sites, groups),
  })
  simulation.run({ untilMs: simulation.nowMs + 10_000 })
  isFed = true
  simulation.run({ untilMs: simulation.nowMs + 120_000 })
  tasks.close()
  assert.deepEqual([writes, sites.length], [0, 4])
})

/** `server` is 0-based. A server's anti-entropy pass and its report of the result are separate steps. */
type Step =
  | { readonly type: 'plan' | 'write' | 'undrain' | 'return' }
  | { readonly type: 'look' | 'say' | 'drain' | 'leave'; readonly server: number }

/** A model with one placement group. At most one server is drained, and one is down long enough to be replaced. */
class Model {
  readonly group: { copies: PlacementGroupRecord['copies'] } = { copies: whole(...SERVERS.slice(0, 3)).copies }
  readonly disks = new Map<MemberId, Set<number>>(SERVERS.map((server) => [server, new Set()]))
  readonly found = new Map<MemberId, string>()
  blobs = 0
  drained: MemberId | undefined
  away: MemberId | undefined

  run(step: Step): void {
    const server = 'server' in step ? (SERVERS[step.server] as MemberId) : (SERVERS[0] as MemberId)
    if (step.type === 'plan') this.plan()
    else if (step.type === 'write') this.write()
    else if (step.type === 'drain') this.drained ??= server
    else if (step.type === 'undrain') this.drained = undefined
    else if (step.type === 'leave') this.away ??= server
    else if (step.type === 'return') this.away = undefined
    else if (server === this.away) this.found.delete(server)
    else if (step.type === 'look') this.look(server)
    else this.say(server)
  }

  plan(): void {
    const sites = SERVERS.map((server) =>
      site(server, { awayMs: server === this.away ? 1e9 : 0, isDrained: server === this.drained }),
    )
    const [plan] = planFor(sites, [{ ...this.group, number: 0, revision: 1 }])
    if (plan !== undefined) this.group.copies = afterPlanned(this.group, plan.copies)
  }

  /** Writes a blob, skipping the slowest replica if it is not needed. */
  write(): void {
    const able = writableReplicas(this.group).filter(({ server }) => server !== this.away)
    const having = able.length > 2 ? able.filter((_, at) => at !== this.blobs % able.length) : able
    const idsOf = (copies: PlacementGroupRecord['copies']): readonly MemberId[] => copies.map(({ id }) => id)
    if (!isDurable(this.group, idsOf(having), () => idsOf(able))) return
    for (const { server } of having) this.disks.get(server)?.add(this.blobs)
    this.blobs++
  }

  look(server: MemberId): void {
    const disk = this.disks.get(server) as Set<number>
    this.found.delete(server)
    if (this.group.copies.every((copy) => copy.server !== server)) return disk.clear()
    for (let blob = 0; blob < this.blobs; blob++) {
      const isReached = SERVERS.some((one) => one !== this.away && this.disks.get(one)?.has(blob) === true)
      if (!isReached) return undefined
      disk.add(blob)
    }
    return void this.found.set(server, fingerprintOf(this.group))
  }

  say(server: MemberId): void {
    if (this.found.get(server) === fingerprintOf(this.group))
      this.group.copies = afterVerified(this.group, server) ?? this.group.copies
  }

  /** Asserts that each blob is on two disks. */
  check(): void {
    for (let blob = 0; blob < this.blobs; blob++) {
      const copies = SERVERS.filter((server) => this.disks.get(server)?.has(blob) === true).length
      assert.ok(copies >= 2, `blob ${blob} is on ${copies} disks`)
    }
  }
}

const anyServer = fc.nat(SERVERS.length - 1)
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 6, arbitrary: fc.record({ type: fc.constantFrom('look', 'say'), server: anyServer }) },
  { weight: 4, arbitrary: fc.record({ type: fc.constantFrom('plan', 'write') }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('undrain', 'return') }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('drain', 'leave'), server: anyServer }) },
)

test('for any order of drains, failures and returns, each blob is on two disks, and eventually on three', () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 40, maxLength: 80 }), (steps) => {
      const model = new Model()
      for (const one of steps) {
        model.run(one)
        model.check()
      }
      model.run({ type: 'undrain' })
      model.run({ type: 'return' })
      for (let round = 0; round < 12; round++) {
        model.run({ type: 'plan' })
        for (const type of ['look', 'say'] as const)
          for (let server = 0; server < SERVERS.length; server++) model.run({ type, server })
        model.check()
      }
      const { copies } = model.group
      assert.deepEqual(
        copies.map(({ state }) => state),
        ['stays', 'stays', 'stays'],
      )
      for (const [server, disk] of model.disks)
        assert.equal(disk.size, copies.some((copy) => copy.server === server) ? model.blobs : 0)
      assert.ok(copies.every(({ server }) => !needsAntiEntropy(model.group, model.group, server)))
    }),
    { seed: SEED, numRuns: 500 },
  )
})
