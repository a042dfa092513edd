/** The three servers of a capacity run: their restart and replacement, their memory, and their elections. */
import { existsSync, readFileSync } from 'node:fs'
import { connect } from 'node:http2'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { Client } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { EVENT_HISTORY_PATH, type EventHistoryResponse } from '../../src/protocol/wire/index.ts'
import { killProcess, removeDirectory, startProcess } from '../cleanup.ts'
import { SKEIN, startSkein } from '../cluster.ts'
import { memoryMib, pause } from '../operations/row.ts'

const SERVERS = 3
/** The server that is restarted and replaced. */
const LAST = SERVERS - 1
const POLL_MS = 250
/** A replacement fetches a million blobs one by one. */
const MAX_WAIT_MS = 4 * 3_600_000

export type Servers = {
  /** The addresses of the servers that run now. */
  endpoints(): readonly string[]
  /** The addresses of the servers that never stop. */
  readonly stable: readonly string[]
  /** The most anonymous memory that a server has now. Mapped files are the page cache's to free. */
  memoryMib(): number
  /** Leaders that were deposed so far, in any space. Leader transfers do not count. */
  elections(): Promise<number>
  /** Resolves once the server has checked its blobs again. */
  restart(client: Client): Promise<void>
  /** Resolves once a new server has all data of one that lost its disk. */
  replace(client: Client): Promise<void>
  stop(): Promise<void>
}

export async function until(what: string, isDone: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + MAX_WAIT_MS
  while (!(await isDone().catch(() => false))) {
    if (performance.now() > endMs) throw new Error(`not within ${MAX_WAIT_MS / 60_000} minutes: ${what}`)
    await pause(POLL_MS)
  }
}

async function stopGracefully(pid: number): Promise<void> {
  process.kill(pid, 'SIGTERM')
  await until('the server exits', async () => Promise.resolve(!existsSync(`/proc/${pid}`)))
}

export async function hasAllBlobs(client: Client): Promise<boolean> {
  const { servers, missing } = await client.buckets.check()
  return missing === 0 && servers.every(({ isAway, late, unchecked }) => !isAway && late + unchecked === 0)
}

/** Whether every space and shard has its replicas in place, and none on the server named `old`. */
async function hasMovedSpaces(client: Client, old: string): Promise<boolean> {
  const { spaces } = await client.spaces.drain()
  return spaces.every(({ replicas }) => replicas.every(({ name, state }) => name !== old && state === undefined))
}

/** The number of spaces in a list such as `1-3,7`. */
const countSpaces = (ranges: string): number =>
  ranges.split(',').reduce((sum, range) => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return sum + last - first + 1
  }, 0)

/** Servers serve their history only over HTTP/2. */
async function historyOf(endpoint: string): Promise<EventHistoryResponse> {
  const session = connect(`http://${endpoint}`)
  // The request fails with the same error.
  session.on('error', () => undefined)
  try {
    return (await json(session.request({ ':path': EVENT_HISTORY_PATH }))) as EventHistoryResponse
  } finally {
    session.close()
  }
}

export async function electionsAt(endpoint: string, directory: string, name: string): Promise<number> {
  const { events } = await historyOf(endpoint)
  const deposed = events.map((event) => (event.by === name && event.type === 'ends' ? countSpaces(event.spaces) : 0))
  const log = readFileSync(join(directory, name, 'server.log'), 'utf8')
  const transfers = log.match(/leader-moves.*success"?[=:] ?true/g)?.length ?? 0
  return deposed.reduce((sum, count) => sum + count, 0) - transfers
}

export async function startServers(flags: readonly string[]): Promise<Servers> {
  const cluster = await startSkein(SERVERS, SKEIN, flags)
  const { directory } = cluster
  const names = cluster.endpoints.map((_, i) => `S${i + 1}`)
  const endpoints = [...cluster.endpoints]
  const stable = endpoints.slice(0, LAST)
  let successor: ReturnType<typeof startProcess> | undefined
  const pids = (): readonly number[] => cluster.pids.with(LAST, successor?.pid ?? cluster.pids[LAST] ?? 0)
  return {
    endpoints: () => endpoints,
    stable,
    memoryMib: () =>
      Math.max(...pids().map((pid) => (existsSync(`/proc/${pid}`) ? memoryMib(pid, 'RssAnon') || 0 : 0))),
    async elections() {
      const counts = await Promise.all(endpoints.map(async (at, i) => electionsAt(at, directory, names[i] ?? '')))
      return counts.reduce((sum, count) => sum + count, 0)
    },
    async restart(client) {
      await stopGracefully(pids()[LAST] ?? 0)
      await cluster.start(LAST)
      await until('the server has checked its blobs', async () => hasAllBlobs(client))
    },
    async replace(client) {
      const old = (await client.memberList()).members.find(({ name }) => name === names[LAST])
      if (old === undefined) throw new Error(`${names[LAST]} is no member`)
      await stopGracefully(pids()[LAST] ?? 0)
      removeDirectory(join(directory, old.name))
      const [name, address] = [`S${SERVERS + 1}`, `127.0.0.1:${(await freePorts(1))[0]}`]
      await client.memberAdd({ peerUrls: [`http://${address}`], replaces: old.id })
      const place = ['--name', name, '--data', join(directory, name), '--listen', address, '--join', stable.join()]
      const key = ['--cluster-key-file', join(directory, 'cluster-key')]
      successor = startProcess(process.execPath, [SKEIN, 'server', ...place, ...key, ...flags], 'ignore')
      names[LAST] = name
      endpoints[LAST] = address
      await until('the new server has taken over', async () => {
        const { members } = await client.memberList()
        const isVoter = members.length === SERVERS && members.every(({ isLearner }) => !isLearner)
        return isVoter && (await hasMovedSpaces(client, old.name)) && hasAllBlobs(client)
      })
    },
    async stop() {
      if (successor !== undefined) await killProcess(successor)
      await cluster.stop()
    },
  }
}
