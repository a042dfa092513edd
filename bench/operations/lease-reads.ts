/**
 * Compares lease reads with ReadIndex reads: their cost, and the failover time after each. Rounds alternate, so that
 * noise affects both alike.
 */
import type { Client } from '../../src/client/index.ts'
import { cpuMs, type Cluster } from '../cluster.ts'
import { loseLeader } from './failover.ts'
import { inParallel, medianOf, pause, type Bench, type Figure, type Row } from './row.ts'

const ROUNDS = 10
const FAILOVERS = 12
const SPACE = 'clocks'
/** Concurrency, and reads per round. */
const LOADS: readonly Load[] = [
  { inFlight: 1, count: 500 },
  { inFlight: 100, count: 5_000 },
]
/** Time for followers to grant the leader lease. */
const PROMISED_MS = 300

type Load = { readonly inFlight: number; readonly count: number }
type Turn = { readonly tookMs: number; readonly cpuUs: number }

async function readMany(
  cluster: Cluster,
  client: Client,
  { inFlight, count }: (typeof LOADS)[number],
  trustClocks: boolean,
): Promise<Turn> {
  const tookMs: number[] = []
  const read = async (): Promise<unknown> => {
    const began = performance.now()
    await client.get('key', { trustClocks })
    return tookMs.push(performance.now() - began)
  }
  // Warm-up reads, which also acquire the leader lease.
  await inParallel(count / 10, inFlight, read)
  tookMs.length = 0
  const before = cpuMs(cluster)
  await inParallel(count, inFlight, read)
  return { tookMs: medianOf(tookMs), cpuUs: ((cpuMs(cluster) - before) * 1_000) / count }
}

const WAYS = [
  { way: 'ordinary', trustClocks: false },
  { way: 'by clock', trustClocks: true },
] as const

export const clocks: Row = {
  name: 'clocks',
  about: 'lease reads and ReadIndex reads, in turns; and 12 times SIGKILL of the leader of three after each',
  limitSeconds: 600,
  hasPeer: false,
  async measure({ start, connect, isSmoke }) {
    const cluster = await start(3)
    const client = connect(cluster)
    await client.put('key', 'value')
    await client.spaces.create(SPACE)
    const figures: Figure[] = []
    for (const { inFlight, count } of LOADS) {
      const turns = WAYS.map(({ way, trustClocks }) => ({ way, trustClocks, results: [] as Turn[] }))
      for (let round = 0; round < (isSmoke ? 2 : ROUNDS); round++)
        for (const { trustClocks, results } of round % 2 === 0 ? turns : turns.toReversed())
          results.push(await readMany(cluster, client, { inFlight, count }, trustClocks))
      for (const { way, results } of turns)
        figures.push(
          {
            what: `${way}, ${inFlight} in flight: median, ms`,
            value: medianOf(results.map((one) => one.tookMs)),
            digits: 2,
          },
          {
            what: `${way}, ${inFlight} in flight: servers’ CPU time a read, µs`,
            value: medianOf(results.map((one) => one.cpuUs)),
          },
        )
    }
    client.close()
    for (const space of [undefined, SPACE]) figures.push(...(await loseLeaders(cluster, connect, space, isSmoke)))
    return figures
  },
}

async function loseLeaders(
  cluster: Cluster,
  connect: Bench['connect'],
  space: string | undefined,
  isSmoke: boolean,
): Promise<readonly Figure[]> {
  const outages = WAYS.map(({ way, trustClocks }) => ({ way, trustClocks, tookMs: [] as number[] }))
  for (let i = 0; i < (isSmoke ? 1 : FAILOVERS); i++)
    for (const { trustClocks, tookMs } of outages)
      tookMs.push(await loseLeader(cluster, connect, async (reader) => readTwice(reader, trustClocks), space))
  const where = space === undefined ? 'default' : 'a space'
  return outages.flatMap(({ way, tookMs }) => [
    { what: `${way}, ${where}: no writes after the leader’s loss, median, ms`, value: medianOf(tookMs) },
    { what: `${way}, ${where}: the longest, ms`, value: Math.max(...tookMs) },
  ])
}

/** With `trustClocks`, the first read acquires the leader lease and the second uses it. */
async function readTwice(client: Client, trustClocks: boolean): Promise<void> {
  for (let i = 0; i < 2; i++) {
    await client.get('key', { trustClocks })
    await pause(PROMISED_MS)
  }
}
