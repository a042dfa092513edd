/** Measures a simulated cluster with as many shards as servers: it forms, idles, loses its leader, then a zone. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Client, ShardedSpace } from '../../src/client/index.ts'
import { createCrowd, type Crowd } from './sim-cluster.ts'

/** Longer than links outlast their need. */
const SETTLE_MS = 12_000
/** The period of reports. */
const IDLE_SECONDS = 5
const PUTS = 1_000
const SHARDS_PER_SPACE = 100
/** How many servers get a write when the home leader is lost. */
const PROBED_SERVERS = 24

type Rows = readonly (readonly [name: string, value: number, digits: number])[]

function heapMib(): number {
  setFlagsFromString('--expose-gc')
  ;(runInNewContext('gc') as () => void)()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return (heapUsed + arrayBuffers) / 2 ** 20
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

/** Each space and the keys that lie in its shards, one in each. */
function layoutOf(shards: number): readonly { readonly space: string; readonly keys: readonly string[] }[] {
  return Array.from({ length: Math.ceil(shards / SHARDS_PER_SPACE) }, (_, at) => {
    const length = Math.min(shards - at * SHARDS_PER_SPACE, SHARDS_PER_SPACE)
    return { space: `users-${at}`, keys: Array.from({ length }, (__, shard) => `${1_000 + shard}/`) }
  })
}

const rolesOf = ({ running }: Crowd, isData: boolean): readonly string[] =>
  Array.from(running).flatMap(([name, server]) => ((server.status().role === 'data') === isData ? [name] : []))

async function measureIdle(crowd: Crowd, client: Client): Promise<Rows> {
  const { simulation, traffic, peers } = crowd
  traffic.messages.clear()
  const idleBytes = traffic.bytes
  await simulation.sleep(IDLE_SECONDS * 1_000)
  const bytesPerMs = (traffic.bytes - idleBytes) / IDLE_SECONDS / 1_000
  const rateOf = (name: string): number => (traffic.messages.get(name) ?? 0) / IDLE_SECONDS
  const [data, homes] = [rolesOf(crowd, true), rolesOf(crowd, false)]
  const sum = (values: readonly number[]): number => values.reduce((all, one) => all + one, 0)
  const rows: Rows = [
    ['most peers of an idle data server', Math.max(...data.map((name) => peers.get(name)?.size ?? 0)), 0],
    ['most messages/s to an idle data server', Math.max(...data.map(rateOf)), 0],
    ['messages/s to home servers, per data server', sum(homes.map(rateOf)) / data.length, 1],
  ]
  const [putBytes, putMs] = [traffic.bytes, simulation.nowMs]
  // A large cluster's idle traffic would drown that of the puts, so the two windows must be equally long.
  for (let put = 0; put < PUTS; put++) await client.put(`key${put}`, 'x'.repeat(1_024))
  await simulation.sleep(putMs + IDLE_SECONDS * 1_000 - simulation.nowMs)
  const perPut = (traffic.bytes - putBytes - bytesPerMs * (simulation.nowMs - putMs)) / PUTS
  return [...rows, ['traffic of a 1 KiB put to `default`, kB', perPut / 1_000, 1]]
}

async function loseLeader(crowd: Crowd): Promise<Rows> {
  const { simulation } = crowd
  const leader = crowd.homeLeader() ?? ''
  const homes = rolesOf(crowd, false).filter((name) => name !== leader)
  // The servers that the leader feeds wait longest.
  const isFed = (name: string): number => Number(crowd.peers.get(name)?.has(leader))
  const data = rolesOf(crowd, true).toSorted((a, b) => isFed(b) - isFed(a))
  const clients = [...homes, ...data.slice(0, PROBED_SERVERS)].map((name) => crowd.connect([name]))
  await Promise.all(clients.map(async (client) => client.put('probe', 'before')))
  crowd.crash(leader)
  const lostMs = simulation.nowMs
  const seconds = await Promise.all(
    clients.map(async (client) => {
      await client.put('probe', 'after')
      client.close()
      return (simulation.nowMs - lostMs) / 1_000
    }),
  )
  crowd.restart(leader)
  await crowd.until('the old leader is back', () => crowd.running.get(leader)?.status().leader !== undefined)
  return [
    ['home leader lost: write pause at home servers, s', Math.max(...seconds.slice(0, homes.length)), 1],
    ['home leader lost: write pause at any server, s', Math.max(...seconds), 1],
  ]
}

/** The zone is that of the home leader. */
async function loseZone(crowd: Crowd, shards: number): Promise<Rows> {
  const zone = crowd.zoneOf(crowd.homeLeader() ?? '')
  const lost = new Set(crowd.names.filter((name) => crowd.zoneOf(name) === zone))
  for (const name of lost) crowd.crash(name)
  const led = await crowd.until('all are led', () => crowd.leaders.size === shards && crowd.homeLeader() !== undefined)
  console.error(`all groups are led after ${led.toFixed(1)} s`)
  const client = crowd.connect(rolesOf(crowd, false))
  const isRepaired = async (): Promise<boolean> =>
    (await client.spaces.list()).every(
      ({ shard, replicas }) =>
        shard === undefined || (replicas.length === 3 && !replicas.some(({ name }) => lost.has(name))),
    )
  const repaired = await crowd.until('all are repaired', isRepaired, 1_000)
  client.close()
  return [
    ['zone lost: time until all groups have a leader, s', led, 1],
    ['zone lost: time until all replicas are rebuilt, s', led + repaired, 0],
  ]
}

/** Returns one column of the table, by row name. Rejects if a server fails or an acknowledged write is lost. */
export async function measureCluster(count: number): Promise<ReadonlyMap<string, string>> {
  const [emptyMib, beganCpu] = [heapMib(), cpuSeconds()]
  const crowd = createCrowd(count)
  const { simulation } = crowd
  const layout = layoutOf(count)
  const log = (phase: string): void =>
    console.error(
      `${count} servers, ${(simulation.nowMs / 1_000).toFixed(0)} s, CPU ${(cpuSeconds() - beganCpu).toFixed(0)} s: ${phase}`,
    )
  /** With a client of its own, whose connections would otherwise count as idle traffic. */
  const forEachKey = async (call: (space: ShardedSpace, key: string) => Promise<unknown>): Promise<void> => {
    const client = crowd.connect(rolesOf(crowd, false))
    await Promise.all(
      layout.flatMap(({ space, keys }) => keys.map(async (key) => call(client.space(space, { kind: 'sharded' }), key))),
    )
    client.close()
  }
  const measure = async (): Promise<Rows> => {
    const joined = await crowd.form()
    log('joined')
    await crowd.until('five vote', () => rolesOf(crowd, false).length >= 5)
    await simulation.sleep(2_000)
    const client = crowd.connect(crowd.names.slice(0, 3))
    for (const { space, keys } of layout) await client.spaces.createSharded(space, { splits: keys.slice(1) })
    await crowd.until('all shards are led', () => crowd.leaders.size === count)
    await forEachKey(async (space, key) => space.put(key, key))
    log('written')
    await simulation.sleep(SETTLE_MS)
    const idle = await measureIdle(crowd, client)
    client.close()
    const mib = (heapMib() - emptyMib) / count
    log(`idle ${idle.map(([, value, digits]) => value.toFixed(digits)).join(' ')}, ${mib.toFixed(1)} MiB each`)
    const failover = await loseLeader(crowd)
    await simulation.sleep(SETTLE_MS / 2)
    log('leader replaced')
    const zone = await loseZone(crowd, count)
    log('repaired')
    await forEachKey(async (space, key) => {
      if ((await space.get(key))?.value !== key) throw new Error(`the write of ${key} was lost`)
    })
    await crowd.until('no server has failed', () => simulation.findings.length === 0)
    return [['time until all have joined, s', joined, 1], ...idle, ...failover, ...zone]
  }
  const rows = await simulation.runAsync(measure, { maxEvents: Number.MAX_SAFE_INTEGER, untilMs: 1_800_000 })
  return new Map(rows.map(([name, value, digits]) => [name, value.toFixed(digits)]))
}
