/** Starts a Redis Cluster of three masters with one asynchronous replica each, all with `appendfsync always`. */
import { join } from 'node:path'
import { Cluster, Redis } from 'ioredis'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { killProcess, makeDirectory, removeDirectory, run, startProcess } from '../cleanup.ts'

const SERVERS = 6
const MASTERS = 3
const HOST = '127.0.0.1'
/** Skein's election timeout. With Redis's default of 15 s, the failover time would only show that setting. */
export const NODE_TIMEOUT_MS = 1_000
/** ioredis retries every 100 ms, so it persists for a minute, like Skein's client in this benchmark. */
const MAX_REDIRECTIONS = 600
/** A twelfth of all slots. */
const MOVED_SLOTS = 1_365

export type RedisCluster = {
  readonly client: Cluster
  readonly pids: readonly number[]
  /** Picks a twelfth of all keys. `move` reshards them to another master while both serve clients. */
  readonly nextKeys: () => Promise<{ readonly keys: ReadonlySet<string>; readonly move: () => Promise<void> }>
  /** Kills the master that has this key. */
  readonly killMasterOf: (key: string) => Promise<void>
  readonly stop: () => Promise<void>
}

export async function startRedisCluster(): Promise<RedisCluster> {
  const directory = makeDirectory('redis-cluster-bench-')
  const ports = await freePorts(SERVERS * 2)
  const chosen = ports.slice(0, SERVERS)
  const children = chosen.map((port, i) => {
    const options = {
      port,
      bind: HOST,
      dir: directory,
      save: '',
      appendonly: 'yes',
      appendfsync: 'always',
      appenddirname: `aof-${i}`,
      'cluster-enabled': 'yes',
      'cluster-node-timeout': NODE_TIMEOUT_MS,
      // As in Skein, the other shards keep serving while one has no master.
      'cluster-require-full-coverage': 'no',
      // Otherwise replicas wait five seconds for their first sync, and cannot be promoted before it.
      'repl-diskless-sync-delay': 0,
      'cluster-config-file': join(directory, `nodes-${i}.conf`),
      'cluster-port': ports[SERVERS + i],
    }
    const words = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)])
    return startProcess('redis-server', words, 'ignore')
  })
  const at = `${HOST}:${chosen[0]}`
  const ask = async (port: number | undefined, ...words: readonly string[]): Promise<string> =>
    (await run('redis-cli', ['-h', HOST, '-p', String(port), ...words])).trim()
  const untilAll = async (words: readonly string[], answer: RegExp): Promise<void> => {
    const endMs = Date.now() + 60_000
    for (const port of chosen)
      while (!answer.test(await ask(port, ...words).catch(String))) {
        if (Date.now() > endMs) throw new Error(`the Redis Cluster did not answer ${words.join(' ')} with ${answer}`)
        await new Promise((resolve) => void setTimeout(resolve, 50))
      }
  }
  const nodes = async (): Promise<readonly string[]> => (await ask(chosen[0], 'cluster', 'nodes')).split('\n')
  let client: Cluster | undefined
  const stop = async (): Promise<void> => {
    client?.disconnect()
    await Promise.all(children.map(killProcess))
    removeDirectory(directory)
  }
  try {
    await untilAll(['ping'], /PONG/)
    const all = chosen.map((port) => `${HOST}:${port}`)
    await run('redis-cli', ['--cluster', 'create', ...all, '--cluster-replicas', '1', '--cluster-yes'])
    await untilAll(['cluster', 'info'], /cluster_state:ok[^]*cluster_known_nodes:6/)
    client = new Cluster([{ host: HOST, port: chosen[0] ?? 0 }], { maxRedirections: MAX_REDIRECTIONS })
    // Ignore connection errors from killed servers.
    client.on('error', () => undefined)
    let moves = 0
    return {
      client,
      pids: children.map(({ pid }) => pid ?? 0),
      async nextKeys() {
        const [source = 0, target] = [chosen[moves % MASTERS], chosen[(moves + 1) % MASTERS]]
        moves++
        const [from = '', to = ''] = await Promise.all(
          [source, target].map(async (port) => ask(port, 'cluster', 'myid')),
        )
        // `redis-cli --cluster reshard` moves a master's lowest slots.
        const slots = slotsOf(await nodes(), source).slice(0, MOVED_SLOTS)
        const keys = await keysIn(source, slots)
        return {
          keys,
          async move() {
            const moved = ['--cluster-from', from, '--cluster-to', to, '--cluster-slots', String(MOVED_SLOTS)]
            await run('redis-cli', ['--cluster', 'reshard', at, ...moved, '--cluster-yes'])
            const left = new Set(slotsOf(await nodes(), source))
            if (slots.some((slot) => left.has(slot))) throw new Error('the Redis Cluster has moved other slots')
          },
        }
      },
      async killMasterOf(key) {
        const slot = Number(await ask(chosen[0], 'cluster', 'keyslot', key))
        const lines = await nodes()
        const child = children[chosen.findIndex((port) => slotsOf(lines, port).includes(slot))]
        if (child === undefined) throw new Error(`no master has the key ${key}`)
        await killProcess(child)
      },
      stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Parses the slots of the node at `port` from `cluster nodes`, in ascending order. */
function slotsOf(lines: readonly string[], port: number): readonly number[] {
  const line = lines.find((one) => one.includes(`:${port}@`)) ?? ''
  // Skip migrating slots, which are listed last, in brackets.
  const ranges = line
    .split(' ')
    .slice(8)
    .filter((range) => /^\d/.test(range))
  return ranges.flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, i) => first + i)
  })
}

async function keysIn(port: number, slots: readonly number[]): Promise<ReadonlySet<string>> {
  const server = new Redis(port, HOST)
  try {
    const found = await Promise.all(slots.map(async (slot) => server.cluster('GETKEYSINSLOT', slot, 1_000_000)))
    return new Set(found.flat().map(String))
  } finally {
    server.disconnect()
  }
}
