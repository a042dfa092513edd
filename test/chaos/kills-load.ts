/**
 * The workload of the kill test: unique-key writers, register clients, readers pinned to one server, prefix watchers
 * and lock holder processes. It records every response for the checkers.
 */
import { fork, type ChildProcess } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { SkeinError, strictText, utf8 } from '../../src/platform/base/index.ts'
import { connectClient, type Client, type Watch } from '../../src/client/index.ts'
import {
  type AcknowledgedWrite,
  createHistory,
  type HistoryRecorder,
  type Hold,
  type WatchSegment,
} from '../../src/lab/checkers/index.ts'
import { drawCall, drawsOf, perform } from '../../src/lab/index.ts'
import type { World } from '../../src/platform/world/index.ts'
import { GUARDED, type HolderReport, LOCK } from './kills-holder.ts'
import { pause, type ServerProcesses } from '../support/processes.testkit.ts'

/** The watched prefixes: writers' keys, registers, the key that the lock guards, and the lock's wait queue. */
export type Prefix = 'w/' | 'r/' | 'guarded' | 'lock/'
export const PREFIXES: readonly Prefix[] = ['w/', 'r/', GUARDED, `${LOCK}/`]

const REGISTERS = 3
const REGISTER_PAUSE_MS = 60
/** A restless watcher reopens its watch after at most this many batches. */
const RESTLESS_BATCHES = 400
const HOLDER = fileURLToPath(new URL('kills-holder.js', import.meta.url))

/** The workload's target space and size. */
export type LoadOptions = {
  /** Undefined if the load goes to the space `default`. */
  readonly space: string | undefined
  readonly writers: number
  readonly registerClients: number
  /** Each reader is pinned to one server, so the count is capped at the number of servers. */
  readonly readers: number
  readonly holders: number
  /** The longest pause between two writes of a writer. */
  readonly writePauseMs: number
}

export const FULL_LOAD: LoadOptions = {
  space: undefined,
  writers: 8,
  registerClients: 4,
  readers: Number.POSITIVE_INFINITY,
  holders: 3,
  writePauseMs: 12,
}
/** The load on each of several spaces, which share the machine. */
export const SMALL_LOAD: Omit<LoadOptions, 'space'> = {
  writers: 2,
  registerClients: 2,
  readers: 2,
  holders: 1,
  writePauseMs: 100,
}

export interface Load {
  /** The space that this load writes to, for messages. Empty for the space `default`. */
  readonly name: string
  /** Returns a client of the space that this load writes to. It closes with the load. */
  connect(endpoints: readonly string[], timeoutMs?: number): Client
  readonly acknowledged: ReadonlyMap<string, string>
  readonly refused: ReadonlySet<string>
  readonly unknown: number
  /** Register operations except serializable reads. This history must be linearizable. */
  readonly history: HistoryRecorder
  /**
   * Serializable reads. Each server incarnation counts as a separate client, because a restarted server may be behind.
   */
  readonly serial: HistoryRecorder
  readonly acknowledgedIn: Readonly<Record<Prefix, AcknowledgedWrite[]>>
  readonly segmentsOf: Readonly<Record<Prefix, WatchSegment[]>>
  readonly holds: readonly Hold[]
  readonly fenced: number
  readonly holderKills: number
  /** Switches to new registers, to keep each one's history short. */
  turnOver(): void
  killHolder(i: number): void
  /** Pauses a lock holder with SIGSTOP, so that it loses the lock without noticing. */
  pauseHolder(i: number, forMs: number): void
  /** Stops all clients except watchers. */
  stop(): Promise<void>
  /** Resolves once all watchers have received this revision. */
  watched(revision: number): Promise<void>
  /** Replays a prefix's watch events from one server, from the first revision to `last`. */
  replay(endpoint: string, prefix: Prefix, last: number): Promise<WatchSegment>
  close(): void
}

export function startLoad(
  world: World,
  servers: ServerProcesses,
  seed: number,
  { space, writers, registerClients, readers, holders: holderCount, writePauseMs }: LoadOptions = FULL_LOAD,
): Load {
  const { endpoints } = servers
  const state = { running: true, unknown: 0, fenced: 0, epoch: 0, holderKills: 0, last: Number.POSITIVE_INFINITY }
  const acknowledged = new Map<string, string>()
  const refused = new Set<string>()
  const [history, serial] = [createHistory(), createHistory()]
  const acknowledgedIn: Record<Prefix, AcknowledgedWrite[]> = { 'w/': [], 'r/': [], guarded: [], 'lock/': [] }
  const segmentsOf: Record<Prefix, WatchSegment[]> = { 'w/': [], 'r/': [], guarded: [], 'lock/': [] }
  const holds: Hold[] = []
  const clients: Client[] = []
  const open = new Map<Watch, number>()
  const holders: (ChildProcess | undefined)[] = []

  const connectTo: Load['connect'] = (to, timeoutMs) => {
    const client = connectClient(world, { endpoints: to, ...(timeoutMs !== undefined && { timeoutMs }) })
    clients.push(client)
    return space === undefined ? client : client.space(space)
  }
  const connect = (first: number): Client => connectTo([...endpoints.slice(first), ...endpoints.slice(0, first)])
  const pinned = (i: number, timeoutMs: number): Client => connectTo([endpoints[i] as string], timeoutMs)

  const write = async (writer: number): Promise<void> => {
    const client = connect(writer % endpoints.length)
    const draws = drawsOf(seed, 'writer', String(writer))
    for (let n = 0; state.running; n++) {
      const [key, value] = [`w/${writer}/${n}`, `v${n}`]
      try {
        const { header } = await client.put(key, value)
        acknowledged.set(key, value)
        acknowledgedIn['w/'].push({ revision: header?.revision ?? 0, changes: new Map([[key, value]]) })
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        if (error.code === 'timed-out' || error.code === 'outcome-unknown') state.unknown++
        else {
          refused.add(key)
          await pause(20)
        }
      }
      await pause(draws.fraction(n) * writePauseMs)
    }
  }

  const useRegisters = async (name: string, first: number): Promise<void> => {
    const client = connect(first)
    const draws = drawsOf(seed, 'registers', name)
    let lastSeen: string | undefined
    for (let n = 1; state.running; n++) {
      const key = `r/${state.epoch}/${draws.integer(8 * n, REGISTERS)}`
      const value = `${name}-${n}`
      const call = drawCall(draws, 8 * n + 1, value, lastSeen)
      const answer = await perform(client, { history }, name, key, call)
      if (call.type === 'get') lastSeen = answer?.value
      else if (answer !== undefined && answer.changed !== false) {
        const changes = new Map([[key, call.type === 'delete' ? undefined : call.value]])
        acknowledgedIn['r/'].push({ revision: answer.revision, changes })
      }
      await pause(draws.fraction(8 * n + 5) * REGISTER_PAUSE_MS)
    }
  }

  /**
   * Reads from one server. Linearizable reads must not be stale, and serializable reads must be monotonic within a
   * server incarnation. That holds only for a local replica, which a server may lack for a space, so all reads of
   * spaces are linearizable.
   */
  const read = async (i: number): Promise<void> => {
    const name = `reader of S${i + 1}`
    const client = pinned(i, 2_000)
    const draws = drawsOf(seed, 'reader', name)
    for (let n = 1; state.running; n++) {
      const key = `r/${state.epoch}/${draws.integer(4 * n, REGISTERS)}`
      if (space !== undefined || draws.fraction(4 * n + 1) < 0.5)
        await perform(client, { history }, name, key, { type: 'get' })
      else await readSerializable(client, name, i, key)
      await pause(draws.fraction(4 * n + 2) * REGISTER_PAUSE_MS)
    }
  }

  const readSerializable = async (client: Client, name: string, i: number, key: string): Promise<void> => {
    const incarnation = servers.lives[i]
    const end = serial.invoke(`${name} in its life ${incarnation}`, key, { type: 'get' })
    try {
      const { kvs, header } = await client.range({ key, serializable: true })
      const revision = header?.revision ?? 0
      const [kv] = kvs
      const value = kv === undefined ? undefined : strictText(kv.value)
      if (incarnation !== servers.lives[i]) end({ type: 'none' })
      else end({ type: 'answered', answer: { revision, value, ...(kv && { modRevision: kv.modRevision }) } })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      end({ type: 'none' })
      await pause(50)
    }
  }

  /** Consumes a watch up to revision `last` or this many batches. Returns the revision to resume from. */
  const follow = async (segment: WatchSegment, watch: Watch, batches: number, last: () => number) => {
    let next = segment.from
    let count = 0
    for await (const { events, revision } of watch) {
      segment.events.push(...events)
      segment.batchEnds.add(revision)
      next = revision + 1
      if (next > last() || ++count >= batches) break
    }
    return next
  }

  const watchPrefix = async (prefix: Prefix, name: string, first: number, isRestless: boolean): Promise<void> => {
    const client = connect(first)
    const draws = drawsOf(seed, 'watcher', name)
    let from = 1
    for (let incarnation = 1; from <= state.last; incarnation++) {
      const watch = client.watch({ prefix, startRevision: from, prevKv: true })
      open.set(watch, from)
      const segment: WatchSegment = { watcher: `${name} ${incarnation}`, from, events: [], batchEnds: new Set() }
      segmentsOf[prefix].push(segment)
      const batches = isRestless ? 1 + draws.integer(incarnation, RESTLESS_BATCHES) : Number.POSITIVE_INFINITY
      from = await follow(segment, watch, batches, () => state.last)
      open.delete(watch)
    }
  }

  const startHolder = (i: number, incarnation: number): void => {
    const rotated = [...endpoints.slice(i), ...endpoints.slice(0, i)]
    const child = fork(HOLDER, [space ?? '', ...rotated], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    holders[i] = child
    child.on('message', (report: HolderReport) => {
      if (report.type === 'held') holds.push({ holder: `holder${i} in its life ${incarnation}`, token: report.token })
      else if (report.type === 'fenced') state.fenced++
      else {
        const changes = new Map([[GUARDED, String(report.token)]])
        acknowledgedIn[GUARDED].push({ revision: report.revision, changes })
      }
    })
    child.on('exit', () => {
      if (state.running) startHolder(i, incarnation + 1)
    })
  }

  for (let i = 0; i < holderCount; i++) startHolder(i, 1)
  const working = [
    ...Array.from({ length: writers }, (_, i) => write(i)),
    ...Array.from({ length: registerClients }, (_, i) => useRegisters(`client${i}`, i % endpoints.length)),
    ...endpoints.slice(0, readers).map((_, i) => read(i)),
  ]
  const watching = PREFIXES.flatMap((prefix, i) => [
    watchPrefix(prefix, `steady watcher of ${prefix}`, i % endpoints.length, false),
    watchPrefix(prefix, `restless watcher of ${prefix}`, (i + 1) % endpoints.length, true),
  ])
  // A watcher that fails early must not count as unhandled. `watched` reports the failure.
  for (const one of watching) one.catch(() => undefined)

  return {
    name: space ?? '',
    connect: connectTo,
    acknowledged,
    refused,
    history,
    serial,
    acknowledgedIn,
    segmentsOf,
    holds,
    get unknown() {
      return state.unknown
    },
    get fenced() {
      return state.fenced
    },
    get holderKills() {
      return state.holderKills
    },
    turnOver: () => void state.epoch++,
    killHolder(i) {
      state.holderKills++
      holders[i % holderCount]?.kill('SIGKILL')
    },
    pauseHolder(i, forMs) {
      const child = holders[i % holderCount]
      child?.kill('SIGSTOP')
      setTimeout(() => child?.kill('SIGCONT'), forMs)
    },
    async stop() {
      state.running = false
      await Promise.all(working)
      await Promise.all(holders.map((child) => ended(child)))
    },
    async watched(revision) {
      state.last = revision
      // Close watches that passed `revision` before it was known to be the last, or they would wait forever. A watch
      // that is not established yet only has its start revision.
      for (const [watch, from] of open) if ((watch.nextRevision ?? from) > revision) watch.close()
      await Promise.all(watching)
    },
    async replay(endpoint, prefix, last) {
      const client = pinned(endpoints.indexOf(endpoint), 10_000)
      const segment = { watcher: `a replay of ${prefix} by ${endpoint}`, from: 1, events: [], batchEnds: new Set() }
      const watch = client.watch({ prefix, startRevision: 1, prevKv: true })
      await follow(segment as WatchSegment, watch, Number.POSITIVE_INFINITY, () => last)
      return segment as WatchSegment
    },
    close() {
      state.running = false
      // Otherwise watchers would keep reopening watches that fail at once.
      state.last = 0
      for (const child of holders) child?.kill('SIGKILL')
      for (const client of clients) client.close()
    },
  }
}

/** Writes a sentinel key under each prefix in one transaction, and returns the revision at which watchers can stop. */
export async function writeLast(client: Client): Promise<number> {
  const success = PREFIXES.map((prefix) => {
    const put = { key: utf8(`${prefix}~last`), value: utf8('last'), lease: 0n }
    return { type: 'put', put: { ...put, prevKv: false, ignoreValue: false, ignoreLease: false } } as const
  })
  const { header } = await client.txn({ compare: [], success, failure: [] })
  return header?.revision ?? 0
}

async function ended(child: ChildProcess | undefined): Promise<void> {
  if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
  await new Promise<void>((resolve) => {
    child.once('exit', () => resolve())
    child.kill('SIGKILL')
  })
}
