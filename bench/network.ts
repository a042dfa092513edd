/**
 * `npm run bench -- network` compares Skein with etcd on hosts in network namespaces: latency and throughput while the
 * kernel delays the packets between members, and the write pause when it drops the leader's.
 */
import { Skein } from '../src/index.ts'
import { etcdCommand, skeinCommand, writeClusterKey } from '../src/lab/real/command-lines.ts'
import { type Hosts, openHosts, pathsBetween } from '../src/lab/real/hosts.ts'
import { hasNetem, isIsolated, runIsolated } from '../src/lab/real/isolation.ts'
import { etcdVersion } from './cluster.ts'
import { makeDirectory, run, startProcess } from './cleanup.ts'
import { othersShare } from './cpu-usage.ts'
import { type LoadGenerator, openLoad } from './grpc-load.ts'
import { timeToFirstSuccess } from './operations/failover.ts'
import { leaderOf, load, medianOf, pause, quantile, untilSuccess } from './operations/row.ts'
import { callsOf } from './performance/keys.ts'
import { tableOf } from './performance/page.ts'
import { CHECKPOINT_WAIT_MS, inTurns, shown, spreadCell, WRITE_ROUND_MS } from './performance/section.ts'

const MEMBERS = 3
const [CLIENT_PORT, PEER_PORT] = [7701, 7702]
const ROUND_TRIPS_MS = [2, 40] as const
const OFFERED_PER_SECOND = 500
const IN_FLIGHT = { connections: 10, perConnection: 50 } as const
const LOADED_KEYS = 1_000
const MAX_TRIES = 4
const LIMIT_MS = 900_000
const VALUE = 'v'.repeat(256)
const FULL = { rounds: 3, failovers: 5, putsMs: WRITE_ROUND_MS, getsMs: 1_500, restMs: CHECKPOINT_WAIT_MS }
const SMOKE = { rounds: 1, failovers: 1, putsMs: 200, getsMs: 200, restMs: 0 }

type Plan = typeof FULL
type Side = { readonly name: string; readonly members: readonly number[]; readonly endpoints: readonly string[] }

export async function benchNetwork(isSmoke: boolean): Promise<void> {
  if (!isIsolated()) process.exit(await runIsolated([...process.execArgv, ...process.argv.slice(1)], process))
  setTimeout(() => {
    throw new Error(`the benchmark has not completed within ${LIMIT_MS / 60_000} minutes`)
  }, LIMIT_MS)
  const plan = isSmoke ? SMOKE : FULL
  const versions = `Node.js ${process.versions.node}, ${await etcdVersion()}`
  const hosts = await openHosts(2 * MEMBERS)
  const sides = [await startSide(hosts, 'Skein', 0), await startSide(hosts, 'etcd', MEMBERS)] as const
  const others = othersShare()
  await inTurns(sides, 1, async (side) => drive(side, 'puts', plan, async (calls) => calls.run(plan.putsMs)))
  await inTurns(sides, 1, async (side) => drive(side, 'gets', plan, async (calls) => calls.run(plan.getsMs)))
  const links = sides.flatMap(({ members }) => pathsBetween(members, members))
  const table = [['round trip, ms', '', 'Skein', 'etcd']]
  const measuredMs: string[] = []
  for (const roundTripMs of ROUND_TRIPS_MS) {
    const heal = await hosts.impair(links, { type: 'delay', ms: roundTripMs / 2 })
    measuredMs.push(shown(await measureRoundTrip(hosts, sides[1])))
    const rows = [...(await loadRows(sides, plan)), await pauseRow(hosts, sides, plan)]
    for (const row of rows) table.push([String(roundTripMs), ...row])
    await heal()
  }
  console.log(`${tableOf(table)}

${versions}. With ${hasNetem() ? 'netem' : 'wirefilter'}, the round trips took ${measuredMs.join(' and ')} ms. Other \
programs and the delay line used ${Math.round(100 * others())} % of the cores.`)
  // The exit kills the servers (`cleanup.ts`), and with them the hosts.
  process.exit()
}

/** Starts a cluster on the hosts from `first` on, and loads the keys that gets read. */
async function startSide(hosts: Hosts, name: 'Skein' | 'etcd', first: number): Promise<Side> {
  const directory = makeDirectory('network-bench-')
  const members = Array.from({ length: MEMBERS }, (_, i) => first + i)
  const at = (port: number): readonly string[] => members.map((host) => `${hosts.addresses[host]}:${port}`)
  const layout = { directory, endpoints: at(CLIENT_PORT), peers: at(PEER_PORT) }
  if (name === 'Skein') writeClusterKey(directory)
  for (const [i, host] of members.entries()) {
    const command =
      name === 'Skein' ? skeinCommand(layout, i, ['--insecure', '--allow-anonymous']) : etcdCommand(layout, i)
    const [program, ...args] = hosts.on(host, command)
    startProcess(program, args, 'ignore')
  }
  const side = { name, members, endpoints: layout.endpoints }
  await settledLeader(side)
  await using client = Skein.connect({ endpoints: side.endpoints })
  await load(client, LOADED_KEYS, VALUE)
  return side
}

/** Waits until every member serves a linearizable read, and returns the leader's index. */
async function settledLeader(side: Side): Promise<number> {
  for (const endpoint of side.endpoints) {
    await using client = Skein.connect({ endpoints: [endpoint], timeoutMs: 1_000 })
    await untilSuccess(async () => client.range({ key: 'settled' }))
  }
  await using client = Skein.connect({ endpoints: side.endpoints })
  return await leaderOf(side, client)
}

/** The median time of a TCP handshake between two members. */
async function measureRoundTrip(hosts: Hosts, { members: [from = 0, to = 0] }: Side): Promise<number> {
  const script = `for (let i = 0; i < 11; i++) {
    const socket = net.connect(${CLIENT_PORT}, '${hosts.addresses[to]}')
    const startMs = performance.now()
    await events.once(socket, 'connect')
    console.log(performance.now() - startMs)
    socket.destroy()
  }`
  const [program, ...args] = hosts.on(from, [process.execPath, '-e', `void (async () => { ${script} })()`])
  return medianOf((await run(program, args)).trim().split('\n').map(Number))
}

async function drive<T>(
  side: Side,
  kind: 'puts' | 'gets',
  { restMs }: Plan,
  round: (calls: LoadGenerator) => Promise<T>,
): Promise<T> {
  const endpoint = side.endpoints[await settledLeader(side)] as string
  const calls = await openLoad({ ...callsOf(LOADED_KEYS)[kind], ...IN_FLIGHT, endpoint })
  const result = await round(calls)
  calls.close()
  if (kind === 'puts' && side.name === 'Skein') await pause(restMs)
  return result
}

async function loadRows(sides: readonly Side[], plan: Plan): Promise<readonly (readonly string[])[]> {
  const rows: string[][] = []
  for (const kind of ['puts', 'gets'] as const) {
    const durationMs = kind === 'puts' ? plan.putsMs : plan.getsMs
    const latencies = await inTurns(sides, plan.rounds, async (side) =>
      drive(side, kind, plan, async (calls) => calls.offer(OFFERED_PER_SECOND, durationMs)),
    )
    const cells = latencies.map((rounds) => {
      const sorted = rounds.map((round) => round.toSorted((a, b) => a - b))
      return [0.5, 0.99].map((q) => spreadCell(sorted.map((round) => quantile(round, q)))).join(' / ')
    })
    rows.push([`${OFFERED_PER_SECOND} ${kind} a second: p50 / p99, ms`, ...cells])
  }
  const rates = await inTurns(sides, plan.rounds, async (side) =>
    drive(side, 'puts', plan, async (calls) => {
      const startMs = performance.now()
      return (1_000 * (await calls.run(plan.putsMs)).length) / (performance.now() - startMs)
    }),
  )
  const inFlight = IN_FLIGHT.connections * IN_FLIGHT.perConnection
  return [...rows, [`${inFlight} in flight: puts a second`, ...rates.map(spreadCell)]]
}

async function pauseRow(hosts: Hosts, sides: readonly Side[], { failovers }: Plan): Promise<readonly string[]> {
  const pauses = await inTurns(sides, failovers, async (side) => dropLeader(hosts, side))
  return ['leader’s packets dropped: write pause, ms', ...pauses.map(spreadCell)]
}

/** Returns the time until the other members acknowledge a write. */
async function dropLeader(hosts: Hosts, side: Side): Promise<number> {
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const leader = await settledLeader(side)
    await using survivors = Skein.connect({ endpoints: side.endpoints.toSpliced(leader, 1), timeoutMs: 10_000 })
    const put = async (): Promise<number> => (await survivors.put('failover', 'x')).header?.raftTerm ?? 0
    const term = await untilSuccess(put)
    const paths = pathsBetween([side.members[leader] as number], [...side.members, 'clients'])
    const heal = await hosts.impair(paths, { type: 'drop' })
    const pauseMs = await timeToFirstSuccess(performance.now(), put)
    // The leadership may have moved just before, and the loss of a follower is no failover.
    const wasLeader = (await untilSuccess(put)) > term
    await heal()
    if (wasLeader) return pauseMs
  }
  throw new Error(`${side.name}: the fault missed the leader ${MAX_TRIES} times`)
}
