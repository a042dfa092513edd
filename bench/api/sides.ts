/** The sides that take a tour: Skein through each of its interfaces, and the peers. All fsync, and none is replicated. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Redis } from 'ioredis'
import pg from 'pg'
import { Skein, type Client } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { missingPostgres, startPostgres } from '../../test/support/postgres.testkit.ts'
import { adopt, killProcess, makeDirectory, removeDirectory, run } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { threadsMs } from '../cpu-usage.ts'
import { openSqlite } from '../node-sqlite.ts'
import { startRedis } from '../redis.ts'
import { IN_FLIGHT, type ClientWalk, type CommandWalk, type Tour, type Walk } from './tour.ts'

export const INTERFACES = ['embedded', 'guest', 'network', 'command'] as const
export const PEERS = ['SQLite', 'Redis', 'PostgreSQL'] as const
export type SideName = (typeof INTERFACES)[number] | (typeof PEERS)[number]

export type Side = AsyncDisposable & {
  /** The CPU time of its other processes so far. */
  readonly serverMs: () => number
  /** How long after a write its deferred work begins, at the latest. */
  readonly deferredMs: number
  readonly take: (tour: Tour, walk: Walk) => Promise<void>
}

const HOST = fileURLToPath(new URL('host.js', import.meta.url))
/** At the default of two seconds, the walk would spend most of its time waiting for checkpoints. */
const TUNING = { checkpointDelayMs: 100 }
const DEFERRED_MS = 1.5 * TUNING.checkpointDelayMs
const TIMEOUT_MS = 120_000

export function isOffered(tour: Tour, side: SideName): boolean {
  if (side === 'guest') return tour.client !== undefined
  return tour[side] !== undefined || ((side === 'embedded' || side === 'network') && tour.client !== undefined)
}

/** Undefined for a peer that is not installed. */
export async function startSide(name: SideName): Promise<Side | undefined> {
  switch (name) {
    case 'embedded':
      return startEmbedded()
    case 'guest':
    case 'network':
    case 'command':
      return startHosted(name)
    case 'SQLite':
      return startSqlite()
    case 'Redis':
      return run('redis-server', ['--version']).then(startRedisSide, () => undefined)
    case 'PostgreSQL':
      return missingPostgres() === false ? startPostgresSide() : undefined
    default:
      return name satisfies never
  }
}

let spaces = 0

/** Also deletes the spaces that the tour has created. */
async function inNewSpace(root: Client, walk: Walk, take: (walk: ClientWalk) => Promise<void>): Promise<void> {
  const space = `walk${++spaces}x`
  await root.spaces.create(space, { replicas: 1 })
  const client = root.space(space)
  await client.put('ready', '')
  await take({ ...walk, client, space })
  for (const { name } of await root.spaces.list())
    if (name.startsWith(space) && !name.includes('.')) await root.spaces.delete(name)
}

async function startEmbedded(): Promise<Side> {
  const dataDirectory = makeDirectory('skein-api-')
  const skein = Skein.open({ dataDirectory, tuning: TUNING })
  await skein.start()
  return {
    serverMs: () => 0,
    deferredMs: DEFERRED_MS,
    async take(tour, walk) {
      if (tour.client !== undefined) await inNewSpace(skein.client, walk, tour.client)
      await tour.embedded?.(walk)
    },
    async [Symbol.asyncDispose]() {
      await skein.stop()
      removeDirectory(dataDirectory)
    },
  }
}

async function startHosted(name: 'guest' | 'network' | 'command'): Promise<Side> {
  const dataDirectory = makeDirectory('skein-api-')
  const endpoint = `127.0.0.1:${(await freePorts(1))[0]}`
  const options = { dataDirectory, tuning: TUNING, ...(name !== 'guest' && { listen: endpoint }) }
  const host = adopt(fork(HOST, [JSON.stringify(options)], { execArgv: [] }))
  await once(host, 'message')
  const guest = name === 'guest' ? Skein.open(options) : undefined
  // Workers run only after `start`. The host keeps the server.
  await guest?.start()
  const root = guest?.client ?? Skein.connect({ endpoints: [endpoint], timeoutMs: TIMEOUT_MS })
  const withCommand = (walk: ClientWalk): CommandWalk => {
    const env = { ...process.env, SKEIN_ENDPOINTS: endpoint, SKEIN_SPACE: walk.space }
    return { ...walk, endpoint, skein: async (...args) => run(process.execPath, [SKEIN, ...args], env) }
  }
  return {
    serverMs: () => threadsMs(host.pid ?? 0),
    deferredMs: DEFERRED_MS,
    async take(tour, walk) {
      if (name !== 'command' && tour.client !== undefined) await inNewSpace(root, walk, tour.client)
      const own = name === 'guest' ? undefined : tour[name]
      if (own !== undefined) await inNewSpace(root, walk, async (inSpace) => own(withCommand(inSpace)))
    },
    async [Symbol.asyncDispose]() {
      if (guest === undefined) root.close()
      else await guest.stop()
      await killProcess(host)
      removeDirectory(dataDirectory)
    },
  }
}

async function startSqlite(): Promise<Side | undefined> {
  const probe = await openSqlite(':memory:')
  if (probe === undefined) return undefined
  return {
    serverMs: () => 0,
    deferredMs: 0,
    async take(tour, walk) {
      const database = (await openSqlite(join(walk.directory, 'peer.db'))) ?? probe
      database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL')
      await tour.SQLite?.(walk, database).finally(() => database.close())
    },
    [Symbol.asyncDispose]: async () => probe.close(),
  }
}

async function startRedisSide(): Promise<Side> {
  const server = await startRedis()
  // Skein's client also merges concurrent calls.
  const redis = new Redis(server.port, '127.0.0.1', { enableAutoPipelining: true })
  return {
    serverMs: () => threadsMs(server.pid),
    deferredMs: 0,
    async take(tour, walk) {
      await redis.flushall()
      await tour.Redis?.(walk, redis)
    },
    async [Symbol.asyncDispose]() {
      redis.disconnect()
      await server.stop()
    },
  }
}

async function startPostgresSide(): Promise<Side> {
  const server = await startPostgres({ isDurable: true })
  const admin = new pg.Client({ connectionString: server.url })
  const connections = Array.from({ length: IN_FLIGHT }, () => new pg.Client({ connectionString: server.url }))
  for (const connection of [admin, ...connections]) await connection.connect()
  const lasting = "SELECT pid FROM pg_stat_activity WHERE backend_type <> 'autovacuum worker'"
  const pids = (await admin.query(lasting)).rows.map((row) => Number(row['pid']))
  return {
    serverMs: () => pids.reduce((sum, pid) => sum + threadsMs(pid), 0),
    deferredMs: 0,
    async take(tour, walk) {
      await admin.query('DROP SCHEMA public CASCADE; CREATE SCHEMA public')
      await tour.PostgreSQL?.(walk, connections)
    },
    async [Symbol.asyncDispose]() {
      await Promise.allSettled([admin, ...connections].map(async (connection) => connection.end()))
      await server.close()
    },
  }
}
