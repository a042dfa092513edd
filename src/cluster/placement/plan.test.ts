/** Replica placement and rebalancing, on cluster descriptions without running servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { groupId, memberId, type MemberId } from '../../platform/base/index.ts'
import type { SpaceReplica, SpaceRecord } from '../../protocol/wire/index.ts'
import { placeNew, type PlacementServer } from './server-selection.ts'
import { planMove, planMoves, type PlacementContext, type Plan } from './plan.ts'
import { createMoveRoom } from './load-steps.ts'
import { moveReplica } from './replica-lifecycle.ts'

const site = (server: number, more: Partial<PlacementServer> = {}): PlacementServer => ({
  server: memberId(BigInt(server)),
  awayMs: 0,
  isDrained: false,
  isFull: false,
  zone: '',
  machine: '',
  ...more,
})

/** A space with replicas on these servers. */
const space = (number: number, servers: readonly number[], more: Partial<SpaceRecord> = {}): SpaceRecord => {
  const copies = servers.map((server): SpaceReplica => {
    const id = memberId(BigInt(number * 100 + server))
    return { id, server: memberId(BigInt(server)), state: 'stays', reason: 'created' }
  })
  const founders = copies.map(({ id }) => id)
  return { number: groupId(number), name: `s${number}`, wanted: servers.length, version: 1, copies, founders, ...more }
}

function context(sites: readonly PlacementServer[], spaces: readonly SpaceRecord[]): PlacementContext {
  let drawn = 9_000n
  return { sites, spaces, replaceAfterMs: 600_000, ageMs: () => 0, isLed: () => true, drawId: () => memberId(++drawn) }
}

/** Applies each plan as if it were carried out at once. Returns the moves as `from>to reason`. */
function settle(
  first: PlacementContext,
  check?: (plan: Plan) => void,
): {
  readonly moves: readonly string[]
  readonly spaces: readonly SpaceRecord[]
} {
  let { spaces } = first
  const moves: string[] = []
  for (;;) {
    const plan = planMove({ ...first, spaces })
    if (plan === undefined) return { moves, spaces }
    assert.ok(moves.length < 1_000, 'the moves come to an end')
    check?.(plan)
    const serversOf = (state: string): readonly MemberId[] =>
      plan.copies.flatMap((copy) => (copy.state === state ? [copy.server] : []))
    moves.push(`${serversOf('leaving').join()}>${serversOf('joining').join()} ${plan.copies.at(-1)?.reason}`)
    const copies = plan.copies
      .filter(({ state }) => state !== 'leaving')
      .map((copy): SpaceReplica => Object.assign({}, copy, { state: 'stays' }))
    const changed = { ...plan.space, copies }
    spaces = spaces.map((one) => (one === plan.space ? changed : one))
  }
}

const loadOf = (spaces: readonly SpaceRecord[], server: number): number =>
  spaces.filter(({ copies }) => copies.some((copy) => copy.server === BigInt(server))).length

test('a new space’s replicas go to different zones and machines', () => {
  const zones = ['a', 'a', 'a', 'b', 'b', 'c']
  const sites = zones.map((zone, at) => site(at + 1, { zone }))
  const placed = placeNew(3, sites, [])
  assert.deepEqual(new Set(placed.map((server) => zones[Number(server) - 1])), new Set(['a', 'b', 'c']))
  const machines = [site(1, { machine: 'x' }), site(2, { machine: 'x' }), site(3, { machine: 'y' })]
  assert.deepEqual(new Set(placeNew(2, machines, [])), new Set([1n, 3n]))
})

test('replicas move only after their server has been unreachable beyond the limit', () => {
  const spaces = [space(2, [1, 2, 3])]
  const sites = (awayMs: number): readonly PlacementServer[] => [site(1), site(2), site(3, { awayMs }), site(4)]
  assert.deepEqual(settle(context(sites(599_000), spaces)).moves, [])
  assert.deepEqual(settle(context(sites(601_000), spaces)).moves, ['3>4 away'])
  assert.deepEqual(settle({ ...context(sites(601_000), spaces), replaceAfterMs: Infinity }).moves, [])
})

test('without a target, an unreachable server keeps its replicas and a drained one does not', () => {
  const spaces = [space(2, [1, 2, 3])]
  assert.deepEqual(settle(context([site(1), site(2), site(3, { awayMs: 1e9 })], spaces)).moves, [])
  const drained = settle(context([site(1), site(2), site(3, { isDrained: true })], spaces))
  assert.equal(drained.spaces[0]?.copies.length, 2)
  const last = settle(context([site(1, { isDrained: true })], [space(2, [1])]))
  assert.deepEqual(last.moves, [], 'the last copy never goes')
})

test('new servers get replicas until the imbalance is below a quarter, then nothing moves', () => {
  const spaces = Array.from({ length: 20 }, (_, i) => space(i + 2, [1, 2, 3]))
  const settled = settle(
    context(
      [1, 2, 3, 4, 5, 6].map((server) => site(server)),
      spaces,
    ),
  )
  const loads = [1, 2, 3, 4, 5, 6].map((server) => loadOf(settled.spaces, server))
  assert.equal(
    loads.reduce((sum, load) => sum + load),
    60,
  )
  assert.ok(Math.max(...loads) < 1.25 * (Math.min(...loads) + 1), loads.join())
  // A replica is rebalanced at most once an hour, so each surplus replica moves only once.
  assert.ok(settled.moves.length <= 30, `${settled.moves.length} moves`)
})

test('replicas in one zone spread out and converge', () => {
  const sites = ['a', 'a', 'a', 'b', 'c'].map((zone, i) => site(i + 1, { zone }))
  const { moves, spaces } = settle(context(sites, [space(2, [1, 2, 3])]))
  assert.deepEqual(
    moves.map((move) => move.slice(move.indexOf(' ') + 1)),
    ['apart', 'apart'],
  )
  const zones = spaces[0]?.copies.map(({ server }) => sites.find((one) => one.server === server)?.zone)
  assert.deepEqual(zones?.toSorted(), ['a', 'b', 'c'])
  // A server with an unknown zone is no reason to move a replica.
  const unknown = [...['a', 'a', 'a'].map((zone, i) => site(i + 1, { zone })), site(4)]
  assert.deepEqual(settle(context(unknown, [space(2, [1, 2, 3])])).moves, [])
})

test('rebalancing keeps the last replica in the preferred leader zone', () => {
  const sites = ['a', 'b', 'c', 'd'].map((zone, i) => site(i + 1, { zone }))
  const movesWith = (more: Partial<SpaceRecord>): readonly string[] => {
    const spaces = Array.from({ length: 8 }, (_, i) => space(i + 2, [1, 2, 3], more))
    return settle(context(sites, spaces)).moves.map((move) => move.slice(0, move.indexOf('>')))
  }
  assert.deepEqual(new Set(movesWith({})), new Set(['1', '2', '3']))
  assert.deepEqual(new Set(movesWith({ leadZone: 'a' })), new Set(['2', '3']))
})

/** One server is drained. Each space has 10 bytes; `room` is each server's free capacity. */
const draining = (spaces: readonly SpaceRecord[], room: readonly number[]): PlacementContext => ({
  ...context(
    room.map((_, at) => site(at + 1, { isDrained: at === 0 })),
    spaces,
  ),
  mayReturn: true,
  capacity: { of: (server) => room[Number(server) - 1] ?? 0, sizeOf: () => 10 },
})

test('a replica goes only to a server with capacity for it and all incoming replicas', () => {
  const spaces = [2, 3, 4].map((number) => space(number, [1, 2, 3]))
  const joining = (most: readonly number[]): readonly (readonly bigint[])[] =>
    planMoves(draining(spaces, most), 9).map(({ copies }) =>
      copies.flatMap(({ server, state }) => (state === 'joining' ? [server] : [])),
    )
  assert.deepEqual(joining([0, 0, 0, 100, 9]), [[4n], [4n], [4n]])
  assert.deepEqual(joining([0, 0, 0, 10, 20]), [[4n], [5n], [5n]])
  // The third replica waits until it is known whether the other two use up the capacity.
  assert.deepEqual(joining([0, 0, 0, 10, 10]), [[4n], [5n]])
  // No server will ever have capacity, so the spaces become under-replicated.
  assert.deepEqual(joining([0, 0, 0, 9, 9]), [[], [], []])
})

test('a drain does not wait for a replica that cannot catch up', () => {
  const copies = space(2, [1, 2, 3, 4]).copies.map((copy, at): SpaceReplica =>
    at === 0 || at === 3
      ? Object.assign(copy, { state: at === 0 ? 'leaving' : 'joining', reason: 'drained' } as const)
      : copy,
  )
  const plan = (more: Partial<PlacementServer>, ageMs: number): readonly string[] | undefined => {
    const sites = [site(1, { isDrained: true }), site(2), site(3), site(4, more)]
    const moving = space(2, [1, 2, 3], { copies })
    return planMove({ ...context(sites, [moving]), ageMs: () => ageMs })?.copies.map(({ state }) => state)
  }
  const without = ['leaving', 'stays', 'stays', 'leaving']
  assert.deepEqual(
    [plan({}, 1e6), plan({ isFull: true }, 1_000), plan({ awayMs: 30_000 }, 1e6)],
    [undefined, undefined, undefined],
  )
  assert.deepEqual([plan({ isFull: true }, 1e6), plan({ awayMs: 70_000 }, 1e6)], [without, without])
})

test('shrinking never gives up a replica that has no successor', () => {
  const surplus = site(1, { isDrained: true, isSurplus: true })
  const plan = (fourth: Partial<PlacementServer>, of = space(2, [1, 2, 3])): string | undefined =>
    planMove({ ...context([surplus, site(2), site(3), site(4, fourth)], [of]), ageMs: () => 1e6 })
      ?.copies.map(({ state }) => state)
      .join()
  assert.equal(plan({}), 'leaving,stays,stays,joining')
  const copies = planMove(context([surplus, site(2), site(3), site(4)], [space(2, [1, 2, 3])]))?.copies ?? []
  for (const unusable of [{ isFull: true }, { awayMs: 70_000 }]) {
    assert.equal(plan(unusable), undefined)
    assert.equal(plan(unusable, space(2, [1, 2, 3], { copies })), undefined)
  }
})

test('a replaced server gives up a replica without a successor only if the cluster has shrunk', () => {
  const replaced = site(1, { isDrained: true, isReplaced: true })
  const plan = (sites: readonly PlacementServer[], of = space(2, [1, 2, 3])): string | undefined =>
    planMove({ ...context([...sites, site(2), site(3)], [of]), ageMs: () => 1e6 })
      ?.copies.map(({ state }) => state)
      .join()
  assert.equal(plan([{ ...replaced, awaitsSuccessor: true }]), undefined)
  assert.equal(plan([replaced, site(4)]), 'leaving,stays,stays,joining')
  const copies = planMove(context([replaced, site(2), site(3), site(4)], [space(2, [1, 2, 3])]))?.copies ?? []
  const lostAndReplaced = { isDrained: true, awaitsSuccessor: true }
  for (const unusable of [{ isFull: true }, { awayMs: 70_000 }, lostAndReplaced]) {
    assert.equal(plan([replaced, site(4, unusable)]), undefined)
    assert.equal(plan([replaced, site(4, unusable)], space(2, [1, 2, 3], { copies })), undefined)
  }
  assert.equal(plan([replaced]), 'leaving,stays,stays')
  assert.equal(plan([site(1, lostAndReplaced)]), 'leaving,stays,stays')
})

test('a drain never leaves blobs on a single disk because other servers are full', () => {
  const stays = (server: number): SpaceReplica => space(2, [server]).copies[0] as SpaceReplica
  const plan = (
    copies: readonly SpaceReplica[],
    drained: Partial<PlacementServer>,
    other: Partial<PlacementServer>,
  ): string => {
    const sites = [site(1, { isDrained: true, ...drained }), site(2), site(3, other)]
    const of = (server: bigint): number => (server === 3n && other.isFull === true ? 0 : 1e6)
    const given = { ...context(sites, [space(2, [1, 2, 3], { copies })]), ageMs: () => 1e6, mayReturn: true }
    const next = planMove({ ...given, capacity: { of, sizeOf: () => 10 } })
    return next?.copies.map(({ server, state }) => `${server} ${state}`).join() ?? 'waits'
  }
  const both = [stays(1), stays(2)]
  assert.equal(plan(both, {}, { isFull: true }), 'waits')
  assert.equal(plan(both, {}, {}), '1 leaving,2 stays,3 joining')
  // The third server is unreachable from here, but may be healthy.
  assert.equal(plan(both, {}, { awayMs: 70_000 }), 'waits')
  // No other server could hold a second replica, or the drained one is unreachable.
  assert.equal(plan(both, {}, { isDrained: true }), '1 leaving,2 stays')
  assert.equal(plan(both, { awayMs: 70_000 }, { isFull: true }), '1 leaving,2 stays')
  const moving: readonly SpaceReplica[] = [
    { ...stays(1), state: 'leaving', reason: 'drained' },
    stays(2),
    { ...stays(3), state: 'joining', reason: 'drained' },
  ]
  assert.equal(plan(moving, {}, { isFull: true }), 'waits')
  assert.equal(plan(moving, {}, { awayMs: 70_000 }), 'waits')
  assert.equal(plan(moving, { awayMs: 70_000 }, { isFull: true }), '1 leaving,2 stays,3 leaving')
})

test('a leaderless space is not rebalanced', () => {
  const spaces = Array.from({ length: 8 }, (_, at) => space(at + 2, [1, 2]))
  const given = context([site(1), site(2), site(3)], spaces)
  assert.ok(planMoves(given, 99).length > 0)
  assert.deepEqual(planMoves({ ...given, isLed: () => false }, 99), [])
})

test('a dead server’s replicas are repaired even while rebalancing is under way', () => {
  const moving = Array.from({ length: 8 }, (_, at) => {
    const made = space(at + 2, [1, 2, 3])
    const copies = [...made.copies, ...space(at + 50, [4]).copies].map((copy, i): SpaceReplica =>
      i < 2 ? copy : Object.assign(copy, { state: i === 2 ? 'leaving' : 'joining', reason: 'balance' } as const),
    )
    return { ...made, copies }
  })
  const waiting = [20, 21, 22].map((number) => space(number, [1, 2, 5]))
  const plans = (more: Partial<PlacementServer>): readonly string[] =>
    planMoves(context([site(1), site(2), site(3), site(4), site(5, more)], [...moving, ...waiting]), 99).map(
      ({ copies }) => copies.at(-1)?.reason ?? '',
    )
  assert.deepEqual(plans({ awayMs: 1e9 }), ['away', 'away'])
  assert.deepEqual(plans({ isDrained: true }), [])
})

test('a full disk sheds a few replicas at a time to a large one, and two small disks swap none', () => {
  const spaces = Array.from({ length: 8 }, (_, at) => space(at + 2, [1, 2, 3]))
  const plans = (room: readonly number[]): readonly string[] => {
    const sites = room.map((bytes, at) => site(at + 1, { isFull: bytes === 0 }))
    const of = (server: bigint): number => room[Number(server) - 1] ?? 0
    const plan = planMoves({ ...context(sites, spaces), mayReturn: true, capacity: { of, sizeOf: () => 10 } }, 99)
    return plan.map(
      ({ copies }) => `${copies.find(({ state }) => state === 'leaving')?.server} ${copies.at(-1)?.reason}`,
    )
  }
  assert.deepEqual(
    plans([0, 1e6, 1e6, 1e6]).filter((move) => move === '1 full'),
    Array.from({ length: 4 }, () => '1 full'),
  )
  assert.deepEqual(plans([0, 100, 100, 100]), [])
})

const perServer: PlacementContext['perServer'] = { leaderOf: ({ copies }) => copies[0]?.server, startAt: 0 }
const targetsOf = (plans: readonly Plan[]): readonly MemberId[] =>
  plans.flatMap(({ copies }) => copies.flatMap(({ server, state }) => (state === 'joining' ? [server] : [])))
const mostOf = (servers: readonly unknown[]): number =>
  Math.max(0, ...servers.map((server) => servers.filter((other) => other === server).length))
const sitesUpTo = (count: number, more: (server: number) => Partial<PlacementServer> = () => ({})): PlacementServer[] =>
  Array.from({ length: count }, (_, at) => site(at + 1, more(at + 1)))

test('with limits for each server, each sends two replicas and receives two', () => {
  const sites = sitesUpTo(30, (server) => ({ awayMs: server === 30 ? 700_000 : 0 }))
  const spaces = Array.from({ length: 50 }, (_, at) => space(at + 2, [1 + (at % 10), 11 + (at % 10), 30]))
  const plans = planMoves({ ...context(sites, spaces), perServer }, 100)
  assert.equal(plans.length, 20)
  assert.equal(mostOf(plans.map(({ space: { copies } }) => copies[0]?.server)), 2)
  assert.equal(mostOf(targetsOf(plans)), 2)
  const moving = spaces.map((one) =>
    Object.assign(
      {},
      one,
      plans.find((plan) => plan.space === one),
    ),
  )
  assert.deepEqual(planMoves({ ...context(sites, moving), perServer }, 100), [])
})

test('moves to a server that cannot receive them do not hold up their replacements', () => {
  const moving = [2, 3].map((number) => {
    const { copies } = space(number, [1, 2, 3])
    const drawId = (): MemberId => memberId(BigInt(number))
    return space(number, [1, 2, 3], {
      copies: moveReplica(copies, copies[2] as SpaceReplica, memberId(4n), 'balance', drawId),
    })
  })
  for (const limits of [{ perServer }, { maxMoves: 1 }])
    for (const target of [{ awayMs: 20_000 }, { awayMs: 1, isDrained: true }, { isFull: true }]) {
      const sites = sitesUpTo(5, (server) => (server === 4 ? target : {}))
      const plans = planMoves({ ...context(sites, moving), ageMs: () => 20_000, ...limits }, 1)
      assert.deepEqual(targetsOf(plans), [5n], JSON.stringify([limits, target]))
    }
})

test('a drained replica waits for a busy target, and does not leave without a successor', () => {
  const sites = sitesUpTo(4, (server) => ({ isDrained: server === 3 }))
  const spaces = Array.from({ length: 6 }, (_, at) => space(at + 2, at % 2 === 0 ? [1, 2, 3] : [2, 1, 3]))
  const plans = planMoves({ ...context(sites, spaces), perServer }, 100)
  assert.deepEqual([plans.length, targetsOf(plans)], [2, [4n, 4n]])
})

test('with over two fifths of the servers away, repairs go on and rebalancing stops', () => {
  const reasons = (away: number): readonly unknown[] => {
    const sites = sitesUpTo(10, (server) => ({ awayMs: server > 10 - away ? 700_000 : 0 }))
    const spaces = [space(2, [4, 1, 10]), ...Array.from({ length: 6 }, (_, at) => space(at + 3, [1, 2, 3]))]
    return [
      ...new Set(planMoves({ ...context(sites, spaces), perServer }, 100).map(({ copies }) => copies.at(-1)?.reason)),
    ]
  }
  assert.deepEqual([reasons(4), reasons(5)], [['away', 'balance'], ['away']])
})

test('a server with twelve partners prefers them to a stranger that has as many replicas', () => {
  const sites = sitesUpTo(40, (server) => ({ awayMs: server === 40 ? 700_000 : 0 }))
  const others = (partners: number): SpaceRecord[] =>
    Array.from({ length: 38 }, (_, at) => space(at + 3, at >= 38 - partners ? [1, at + 2] : [at + 2]))
  const targetWith = (partners: number) =>
    targetsOf(planMoves(context(sites, [space(2, [1, 40]), ...others(partners)]), 1))
  assert.deepEqual([targetWith(10), targetWith(11)], [[2n], [29n]])
})

test('no replica moves between servers that have equally many', () => {
  assert.equal(planMove(context([site(1), site(2)], [space(2, [1]), space(3, [2])])), undefined)
})

const zonedClusters = fc.record({
  servers: fc.array(
    fc.record({
      zone: fc.constantFrom('eu', 'us', 'asia', 'brazil'),
      isDrained: fc.constantFrom(false, false, false, true),
      awayMs: fc.constantFrom(0, 0, 0, 0, 700_000),
    }),
    { minLength: 8, maxLength: 8 },
  ),
  layouts: fc.array(
    fc.record({
      on: fc.shuffledSubarray([1, 2, 3, 4, 5, 6, 7, 8], { minLength: 1, maxLength: 4 }),
      wanted: fc.integer({ min: 1, max: 3 }),
    }),
    { minLength: 1, maxLength: 6 },
  ),
})

test('no drain, repair, resize or rebalancing takes a space out of its leader zone, and one outside returns', () => {
  const property = fc.property(zonedClusters, ({ servers, layouts }) => {
    const sites = servers.map((more, i) => site(i + 1, more))
    const usable = sites.filter(({ awayMs, isDrained }) => awayMs === 0 && !isDrained)
    const isInZone = ({ copies }: Pick<Plan, 'copies'>, among: readonly PlacementServer[]): boolean =>
      copies.some(
        (copy) => copy.state !== 'leaving' && among.some(({ server, zone }) => server === copy.server && zone === 'eu'),
      )
    fc.pre(usable.length >= 3 && usable.some(({ zone }) => zone === 'eu'))
    const spaces = layouts.map(({ on, wanted }, i) => space(i + 1, on, { wanted, leadZone: 'eu' }))
    const settled = settle(context(sites, spaces), (plan) =>
      assert.ok(isInZone(plan, sites) || !isInZone(plan.space, sites)),
    )
    for (const one of settled.spaces) assert.ok(isInZone(one, usable) && one.copies.length === one.wanted)
  })
  fc.assert(property, { seed: Number(process.env['SKEIN_SEED'] ?? 1), numRuns: 300 })
})

test('the leader zone puts no two replicas on one machine, and of two there the other one moves', () => {
  const sites = [
    site(1, { zone: 'eu', machine: 'a' }),
    site(2, { zone: 'us', machine: 'a' }),
    site(3, { zone: 'asia' }),
  ]
  const movesFrom = (on: readonly number[]): readonly string[] =>
    settle(context(sites, [space(1, on, { leadZone: 'eu' })])).moves
  assert.deepEqual([movesFrom([1, 2]), movesFrom([3, 2])], [['2>3 apart'], ['2>1 balance']])
})

test('a replica that an operator has moved out of the leader zone returns only after an hour', () => {
  const led = space(1, [2], { leadZone: 'eu' })
  const moved = { ...led, copies: led.copies.map((copy): SpaceReplica => Object.assign({}, copy, { reason: 'asked' })) }
  const now = context([site(1, { zone: 'eu' }), site(2, { zone: 'us' })], [moved])
  assert.deepEqual([settle(now).moves, settle({ ...now, ageMs: () => 3_600_001 }).moves], [[], ['2>1 balance']])
})

test('neither replica counts nor load undo an operator’s move within an hour', () => {
  const [from, to] = [site(1), site(2)]
  const spaces = [space(1, [1]), space(2, [1])].map((one) =>
    Object.assign(one, { copies: one.copies.map((copy) => Object.assign({}, copy, { reason: 'asked' })) }),
  )
  const movesAt = (ageMs: number): unknown => {
    const now = { ...context([from, to], spaces), ageMs: () => ageMs }
    const capacity = { of: () => Infinity, sizeOf: () => 0 }
    const takeRoom = createMoveRoom({ ...now, leaderOf: () => from.server, capacity })
    return [settle(now).moves, spaces.some((one) => takeRoom(one, from.server, to.server))]
  }
  assert.deepEqual(movesAt(3_600_000), [[], false])
  assert.deepEqual(movesAt(3_600_001), [['1>2 balance'], true])
})
