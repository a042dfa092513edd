/**
 * Compares lazy replication to followers outside the quorum with immediate replication: write cost, and failover time
 * under load. Rounds alternate, so that noise affects both alike.
 */
import type { Client } from '../../src/client/index.ts'
import { cpuMs, type Cluster } from '../cluster.ts'
import { loseLeader } from './failover.ts'
import { inParallel, medianOf, pause, quantile, VALUE, type Bench, type Figure, type Row } from './row.ts'

const ROUNDS = 10
const FAILOVERS = 10
const SPACE = 'spares'
const WARMING_WRITES = 20_000
/** Concurrency, and writes per round. */
const LOADS = [
  { inFlight: 1, count: 1_000 },
  { inFlight: 10, count: 4_000 },
] as const
/** Time for a restarted server to catch up, and for the leader to learn which follower is faster. */
const WRITING_MS = 300
const WAYS = [
  { way: 'at once', delayMs: 0 },
  { way: '5 ms later', delayMs: 5 },
] as const

type Side = { readonly way: string; readonly cluster: Cluster; readonly client: Client }
type Turn = { readonly medianMs: number; readonly slowMs: number; readonly cpuUs: number }

export const spares: Row = sparesOf('spares', 3)
export const sparesOfFive: Row = sparesOf('spares-of-five', 5)

function sparesOf(name: string, servers: number): Row {
  return {
    name,
    about: `${servers} servers, appends to spare replicas at once and 5 ms later, in turns; and 10 times SIGKILL of a leader in the middle of writes`,
    limitSeconds: 900,
    hasPeer: false,
    async measure(bench) {
      const { start, connect, isSmoke } = bench
      const sides: Side[] = []
      for (const { way, delayMs } of WAYS) {
        const cluster = await start(servers, ['--spare-copy-delay', `${delayMs}ms`])
        const client = connect(cluster)
        await inParallel(isSmoke ? 100 : WARMING_WRITES, 20, async () => client.put('key', VALUE))
        sides.push({ way, cluster, client })
      }
      const figures: Figure[] = []
      for (const { inFlight, count } of LOADS) {
        const turns = await inTurns(sides, isSmoke ? 1 : ROUNDS, async (side) =>
          writeMany(side, inFlight, isSmoke ? 50 : count),
        )
        for (const [way, results] of turns) {
          const figure = (what: string, field: keyof Turn, digits: number): Figure => ({
            what: `${way}, ${inFlight} in flight: ${what}`,
            value: medianOf(results.map((one) => one[field])),
            digits,
          })
          figures.push(
            figure('median, ms', 'medianMs', 2),
            figure('99 %, ms', 'slowMs', 2),
            figure('servers’ CPU time, µs', 'cpuUs', 0),
          )
        }
      }
      for (const { client } of sides) await client.spaces.create(SPACE, { replicas: servers })
      for (const space of [undefined, SPACE]) figures.push(...(await loseLeaders(bench, sides, space)))
      return figures
    },
  }
}

async function inTurns<T>(
  sides: readonly Side[],
  rounds: number,
  measure: (side: Side) => Promise<T>,
): Promise<ReadonlyMap<string, readonly T[]>> {
  const results = new Map(sides.map(({ way }) => [way, [] as T[]]))
  for (let round = 0; round < rounds; round++)
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) results.get(side.way)?.push(await measure(side))
  return results
}

async function writeMany({ cluster, client }: Side, inFlight: number, count: number): Promise<Turn> {
  const tookMs: number[] = []
  const before = cpuMs(cluster)
  await inParallel(count, inFlight, async () => {
    const began = performance.now()
    await client.put('key', VALUE)
    tookMs.push(performance.now() - began)
  })
  const cpuUs = ((cpuMs(cluster) - before) * 1_000) / count
  tookMs.sort((a, b) => a - b)
  return { medianMs: quantile(tookMs, 0.5), slowMs: quantile(tookMs, 0.99), cpuUs }
}

async function loseLeaders(
  { connect, isSmoke }: Bench,
  sides: readonly Side[],
  space: string | undefined,
): Promise<readonly Figure[]> {
  const outages = await inTurns(sides, isSmoke ? 1 : FAILOVERS, async ({ cluster }) => {
    let writing: Promise<unknown> = Promise.resolve()
    const begin = async (client: Client): Promise<void> => {
      writing = writeUntilFailure(client)
      await pause(WRITING_MS)
    }
    const tookMs = await loseLeader(cluster, connect, begin, space)
    await writing
    return tookMs
  })
  const where = space === undefined ? 'default' : 'a space'
  return Array.from(outages).flatMap(([way, tookMs]) => [
    { what: `${way}, ${where}: no writes after the loss, median, ms`, value: medianOf(tookMs) },
    { what: `${way}, ${where}: the longest, ms`, value: Math.max(...tookMs) },
  ])
}

/** Stops at the latest when the client is closed. */
async function writeUntilFailure(client: Client): Promise<void> {
  try {
    for (;;) await client.put('key', VALUE)
  } catch {
    // Only the writes of `loseLeader` are measured.
  }
}
