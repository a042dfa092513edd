/**
 * `npm run bench -- available` compares an available space with a strong space, both on three local servers, and with
 * one Debian redis-server using `appendfsync always`.
 */
import { Redis } from 'ioredis'
import { Skein, type Client } from '../src/index.ts'
import { measureHealing } from './available-partition.ts'
import { createSpace } from './create-space.ts'
import { othersShare } from './cpu-usage.ts'
import { inParallel, pause, quantile } from './operations/row.ts'
import { startSkein, type Cluster } from './cluster.ts'
import { startRedis } from './redis.ts'

const VALUE = 'v'.repeat(100)
/** The request rate at which latency is measured. */
const PER_SECOND = 300
const WIDTH = 32

type Call = (number: number) => Promise<unknown>
type Side = { readonly what: string; readonly write: Call; readonly read: Call }
type Load = { readonly calls: number; readonly timed: number }

/** Returns sorted latencies in ms. Open loop: calls start at a fixed rate, whether or not earlier ones completed. */
async function timed(count: number, call: Call): Promise<readonly number[]> {
  const tookMs: number[] = []
  const began = performance.now()
  await Promise.all(
    Array.from({ length: count }, async (_, i) => {
      const due = began + (i * 1_000) / PER_SECOND
      await pause(Math.max(0, due - performance.now()))
      // A timer may fire a little early.
      const from = Math.min(due, performance.now())
      await call(i)
      tookMs.push(performance.now() - from)
    }),
  )
  return tookMs.sort((a, b) => a - b)
}

async function perSecond(count: number, call: Call): Promise<number> {
  const began = performance.now()
  await inParallel(count, WIDTH, call)
  return (count * 1_000) / (performance.now() - began)
}

type Measured = { readonly what: string; readonly figures: readonly number[] }

async function measure({ what, write, read }: Side, { calls, timed: count }: Load): Promise<Measured> {
  await inParallel(calls / 4, WIDTH, write)
  const [writes, reads] = [await timed(count, write), await timed(count, read)]
  const rates = [await perSecond(calls, write), await perSecond(calls, read)]
  return {
    what,
    figures: [quantile(writes, 0.5), quantile(writes, 0.99), quantile(reads, 0.5), quantile(reads, 0.99), ...rates],
  }
}

const available = (what: string, clients: readonly Client[]): Side => {
  const spaces = clients.map((client) => client.space('carts', { kind: 'available' }))
  const at = (i: number) => (spaces[i % spaces.length] as (typeof spaces)[number]).register(`key/${i % 1_000}`)
  return { what, write: (i) => at(i).put(VALUE), read: (i) => at(i).get() }
}

const strong = (what: string, clients: readonly Client[]): Side => {
  const spaces = clients.map((client) => client.space('orders'))
  const at = (i: number) => spaces[i % spaces.length] as Client
  return { what, write: (i) => at(i).put(`key/${i % 1_000}`, VALUE), read: (i) => at(i).get(`key/${i % 1_000}`) }
}

/** Measures how many milliseconds a write takes to become visible on all replicas. */
async function spreadMs(clients: readonly Client[], rounds: number): Promise<readonly number[]> {
  const counters = clients.map((client) => client.space('carts', { kind: 'available' }).counter('spread'))
  const tookMs: number[] = []
  for (let round = 1; round <= rounds; round++) {
    await counters[0]?.add()
    const began = performance.now()
    await Promise.all(
      counters.map(async (counter) => {
        while ((await counter.get()) < round) await pause(0)
      }),
    )
    tookMs.push(performance.now() - began)
  }
  return tookMs.sort((a, b) => a - b)
}

/** Returns the maximum replication lag during `work`, sampled at one replica every 100 ms. */
async function farthestMs(client: Client, work: Promise<unknown>): Promise<number> {
  const space = client.space('carts', { kind: 'available' })
  const ended = new AbortController()
  const end = work.finally(() => ended.abort())
  let mostMs = 0
  while (!ended.signal.aborted) {
    mostMs = Math.max(mostMs, ...(await space.replicationLag()).map(({ behindMs }) => behindMs))
    await pause(100)
  }
  await end
  return mostMs
}

const TITLES = ['write, median', '99 %', 'read, median', '99 %', 'writes/s', 'reads/s'] as const

/** Prints one system's results, each also as a ratio to the first system's. */
function print({ what, figures }: Measured, first: Measured): void {
  const cells = figures.map((figure, i) => {
    const ratio = figure / (first.figures[i] ?? Number.NaN)
    return `${figure.toFixed(i < 4 ? 2 : 0)} (${ratio.toFixed(2)})`.padStart(16)
  })
  console.log(what.padEnd(34) + cells.join(''))
}

async function compare(cluster: Cluster, load: Load, redis: Redis): Promise<void> {
  const clients = cluster.endpoints.map((endpoint) => Skein.connect({ endpoints: [endpoint], timeoutMs: 60_000 }))
  const [first] = clients
  if (first === undefined) return
  try {
    await createSpace(first, 'orders', 'strong')
    await createSpace(first, 'carts', 'available')
    const sides = [
      strong('strong, at one server', clients.slice(0, 1)),
      strong('strong, over three', clients),
      available('available, at one server', clients.slice(0, 1)),
      available('available, over three', clients),
      {
        what: 'Redis, one server',
        write: async (i: number) => redis.set(`key/${i % 1_000}`, VALUE),
        read: async (i: number) => redis.get(`key/${i % 1_000}`),
      },
    ]
    console.log(''.padEnd(34) + TITLES.map((title) => title.padStart(16)).join(''))
    const measured: Measured[] = []
    for (const side of sides) {
      measured.push(await measure(side, load))
      print(measured.at(-1) as Measured, measured[0] as Measured)
    }
    const [, , , everywhere] = sides
    if (everywhere !== undefined) {
      const mostMs = await farthestMs(first, inParallel(load.calls, WIDTH, everywhere.write))
      console.log(`While all three take as many writes as they can, replicas lag by at most ${mostMs.toFixed(0)} ms`)
    }
    const spread = await spreadMs(clients, load.timed / 10)
    console.log(
      `Until all replicas show a write: ${quantile(spread, 0.5).toFixed(1)} ms, p99: ${quantile(spread, 0.99).toFixed(1)} ms`,
    )
    await Promise.all([cluster.kill(1), cluster.kill(2)])
    print(
      await measure(available('available, the others are gone', clients.slice(0, 1)), load),
      measured[0] as Measured,
    )
  } finally {
    for (const client of clients) client.close()
  }
}

/** `counters` is the number of counters written in the network partition benchmark. */
export async function benchAvailable(counters: number, isSmoke: boolean): Promise<void> {
  const load = isSmoke ? { calls: 400, timed: 100 } : { calls: 20_000, timed: 1_500 }
  const note = isSmoke ? '; smoke test: the figures mean nothing' : ''
  console.log(
    `Node.js ${process.versions.node}, values of 100 bytes, ${PER_SECOND} calls a second for latencies in ms${note}`,
  )
  console.log('In brackets: relative to a strong space at one server.')
  console.log('Strong: linearizable, three replicas. Available: eventually consistent. Redis: fsync, no replica.')
  const share = othersShare()
  const cluster = await startSkein(3)
  try {
    const server = await startRedis()
    const redis = new Redis(server.port, '127.0.0.1', { enableAutoPipelining: true })
    try {
      await compare(cluster, load, redis)
    } finally {
      redis.disconnect()
      await server.stop()
    }
  } finally {
    await cluster.stop()
  }
  await measureHealing(isSmoke ? Math.min(counters, 20_000) : counters)
  console.log(`Other programs took ${(share() * 100).toFixed(0)}% of the processors meanwhile.`)
}
