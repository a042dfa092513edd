/** Times one turn of the placement planner, in the situations that make it search longest. */
import { createPlacer, planLeaderTransfer, planMoves, type PlacementServer } from '../../src/cluster/placement/index.ts'
import { groupId, memberId } from '../../src/platform/base/index.ts'
import type { SpaceRecord } from '../../src/protocol/wire/index.ts'

const TURNS = 12
/** A leader plans every second, so its code is compiled long before the cluster is large. */
const WARM_TURNS = 3

type Sites = readonly PlacementServer[]

function serversIn(count: number, zones: string): Sites {
  let state = 1n
  return Array.from({ length: count }, (_, at) => {
    // Ids as wide as real ones, which are slower to hash than small numbers.
    state = BigInt.asUintN(64, state * 6_364_136_223_846_793_005n + 1n)
    const zone = zones[at % zones.length] ?? ''
    return { server: memberId(state), awayMs: 0, isDrained: false, isFull: false, zone, machine: `m${at}` }
  })
}

function shardsOn(sites: Sites, count: number): readonly SpaceRecord[] {
  const place = createPlacer(sites, [])
  return Array.from({ length: count }, (_, at) => {
    const copies = place(3).map((server, i): SpaceRecord['copies'][number] => ({
      id: memberId(BigInt(3 * at + i + 1)),
      server,
      state: 'stays',
      reason: 'created',
    }))
    return { number: groupId(at + 2), name: `users.${at + 2}`, wanted: 3, version: 1, copies, founders: [] }
  })
}

/** The median and longest turn. CPU time includes the garbage collector's threads, so elapsed time bounds it. */
function timed(turn: () => unknown): readonly number[] {
  const times = Array.from({ length: WARM_TURNS + TURNS }, () => {
    const [before, beganMs] = [process.cpuUsage(), performance.now()]
    turn()
    const { user, system } = process.cpuUsage(before)
    return Math.min((user + system) / 1_000, performance.now() - beganMs)
  })
  const sorted = times.slice(WARM_TURNS).sort((a, b) => a - b)
  return [sorted[TURNS / 2], sorted.at(-1)].map((ms = 0) => ms)
}

export function measurePlanner(servers: number, shards: number): ReadonlyMap<string, string> {
  const plan = (sites: Sites, spaces: readonly SpaceRecord[]): readonly number[] =>
    timed(() => {
      // Copied, because the planner caches indexes by the lists' identity.
      const lists = { sites: [...sites], spaces: [...spaces] }
      const perServer = { leaderOf: ({ copies }: SpaceRecord) => copies[0]?.server, startAt: 0.5 }
      planMoves(
        { ...lists, perServer, replaceAfterMs: 10_000, ageMs: () => 0, isLed: () => true, drawId: () => memberId(1n) },
        16,
      )
    })
  const atRest = (sites: Sites): readonly number[] => plan(sites, shardsOn(sites, shards))
  const sites = serversIn(servers, 'abc')
  const spaces = shardsOn(sites, shards)
  const zoneLost = sites.map((site) => (site.zone === 'c' ? { ...site, awayMs: 60_000 } : site))
  const ids = sites.map(({ server }) => server)
  const led = spaces.flatMap(({ number, copies: [first, ...others] }) =>
    first === undefined ? [] : [{ space: number, leader: first.server, others: others.map(({ server }) => server) }],
  )
  const create = (): void => {
    const place = createPlacer(sites, spaces)
    for (let made = 0; made < 100; made++) place(3)
  }
  const turns: readonly (readonly [string, ...number[]])[] = [
    ['at rest', ...plan(sites, spaces)],
    ['two zones', ...atRest(serversIn(servers, 'ab'))],
    ['zones of unequal size', ...atRest(serversIn(servers, 'aabc'))],
    ['a zone lost', ...plan(zoneLost, spaces)],
    ['a tenth more servers', ...plan(serversIn(servers * 1.1, 'abc'), spaces)],
    ['balancing leaders', ...timed(() => planLeaderTransfer(ids, led))],
    ['placing 100 new shards', ...timed(create)],
  ]
  for (const [what, median = 0, most = 0] of turns)
    console.error(`${what}: ${median.toFixed(1)} ms, at most ${most.toFixed(1)}`)
  const longest = Math.max(...turns.map(([, , most = 0]) => most))
  const size = `${servers.toLocaleString('en')} servers, ${shards.toLocaleString('en')} shards`
  return new Map([[`longest planner run, ${size}`, `${longest.toFixed(0)} ms`]])
}
