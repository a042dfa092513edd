/**
 * Harness for simulated cluster tests. It records acknowledged writes, and after each test heals all faults and checks
 * that every server has them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SkeinError, text, utf8, type Done, type Result } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import {
  createSimCluster,
  createSimulation,
  type SimCluster,
  type SimServer,
  type Simulation,
} from '../../lab/index.ts'
import type { LogFields } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { ServerOptions } from './index.ts'

export type Logged = { readonly process: string; readonly event: string; readonly fields: LogFields | undefined }

export type ClusterTest = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly logged: readonly Logged[]
  /** Counts log records, from any process, with this event and these fields. */
  count(event: string, fields?: LogFields): number
  /** Subscribes to future log records. */
  onLog(listener: (logged: Logged) => void): void
  until(what: string, condition: () => boolean, limitMs?: number): Promise<void>
  /** Runs an operation in a server's process, whose callbacks cannot resolve a promise. It must succeed. */
  completed<T>(start: (done: Done<T>) => void): Promise<T>
  /** Waits for a leader that all servers that are up agree on. */
  leader(): Promise<SimServer>
  followers(): Promise<readonly SimServer[]>
  /** Returns 'ok' or the error code. An acknowledged write is verified at the end of the test. */
  put(server: SimServer, key: string, value: string, timeoutMs?: number): Promise<string>
  /** Returns the value, undefined if absent, or `!` and the error code. */
  get(server: SimServer, key: string, how?: 'linearizable' | 'serializable'): Promise<string | undefined>
  /** Compacts up to the current revision. */
  compact(server: SimServer): Promise<void>
  /** Marks the server as having lost its data, which excludes it from the final check. */
  lose(server: SimServer): void
  /** Returns 'ok' or the error code. */
  moveLeader(from: SimServer, to: SimServer): Promise<string>
  /** Counts the keys with this prefix that were written more than once. */
  versionsAboveOne(server: SimServer, prefix: string): Promise<number>
  /** Makes puts that must all succeed, e.g. to trigger log compaction. */
  fill(server: SimServer, count: number, sizeBytes?: number): Promise<void>
}

export type ClusterTestOptions = {
  readonly servers?: number
  readonly seed?: number
  readonly server?: Partial<ServerOptions>
  /** The most simulated time. Default: ten minutes. */
  readonly limitMs?: number
  /** Expected cluster problems. */
  readonly problems?: RegExp
  /** Names of the invariants expected to be violated. */
  readonly findings?: readonly string[]
}

/** Small limits, so that little data triggers log compaction and snapshots. */
export const SMALL: Readonly<Partial<ServerOptions>> = {
  tuning: {
    keepEntries: 64,
    checkpointBytes: 8_192,
    checkpointDelayMs: 300,
    segmentBytes: 65_536,
    snapshotTimeoutMs: 3_000,
  },
}
const LIMIT_MS = 30_000
/** SKEIN_TELL=1 prints what the servers log. */
const PRINTS_LOGS = process.env['SKEIN_TELL'] !== undefined

export function clusterTest(
  name: string,
  options: ClusterTestOptions,
  body: (clusterTest: ClusterTest) => Promise<void>,
): void {
  test(name, async () => {
    const logged: Logged[] = []
    const listeners: ((logged: Logged) => void)[] = []
    const simulation = createSimulation({
      seed: options.seed ?? 1,
      yieldMacrotask,
      onLog(name, atMs, _level, event, fields) {
        const one = { process: name, event, fields }
        if (PRINTS_LOGS) console.log(atMs.toFixed(1), name, event, fields)
        logged.push(one)
        for (const listener of listeners) listener(one)
      },
    })
    const cluster = createSimCluster(simulation, options.servers ?? 3, { ...SMALL, ...options.server })
    const clients = new Map<string, Client>()
    const acknowledged = new Map<string, string>()
    /** Keys whose last write has an unknown outcome. */
    const unknown = new Set<string>()
    const lost = new Set<SimServer>()
    let filled = 0

    const clientOf = (server: SimServer): Client => {
      const known = clients.get(server.name)
      if (known !== undefined) return known
      const client = connectClient(simulation.process('client').world, {
        endpoints: [server.address],
        timeoutMs: 10_000,
        ...cluster.access,
      })
      clients.set(server.name, client)
      return client
    }

    const it: ClusterTest = {
      simulation,
      cluster,
      logged,
      count: (event, fields = {}) =>
        logged.filter(
          (one) => one.event === event && Object.entries(fields).every(([key, value]) => one.fields?.[key] === value),
        ).length,
      onLog: (listener) => void listeners.push(listener),
      async until(what, condition, limitMs = LIMIT_MS) {
        const end = simulation.nowMs + limitMs
        while (!condition()) {
          assert.ok(simulation.nowMs < end, `not within ${limitMs} ms: ${what}`)
          await simulation.sleep(5)
        }
      },
      async completed<T>(start: (done: Done<T>) => void) {
        const results: Result<T>[] = []
        start((result) => void results.push(result))
        await it.until('the operation completes', () => results.length > 0)
        const [result] = results
        return result?.ok === true ? result.value : assert.fail(result?.error.message)
      },
      async leader() {
        const agreed = (): SimServer | undefined => {
          const leader = cluster.leader()
          const id = leader?.running?.memberId
          const up = cluster.servers.filter((server) => server.up)
          return id !== undefined && up.every((server) => server.running?.status().leader === id) ? leader : undefined
        }
        await it.until('a leader that all agree on', () => agreed() !== undefined)
        return agreed() as SimServer
      },
      async followers() {
        const leader = await it.leader()
        return cluster.servers.filter((server) => server !== leader)
      },
      async put(server, key, value, timeoutMs = 10_000) {
        try {
          await clientOf(server).put(utf8(key), utf8(value), { timeoutMs })
          acknowledged.set(key, value)
          unknown.delete(key)
          return 'ok'
        } catch (error) {
          if (!(error instanceof SkeinError)) throw error
          if (error.code === 'timed-out' || error.code === 'outcome-unknown') unknown.add(key)
          return error.code
        }
      },
      async get(server, key, how = 'linearizable') {
        try {
          const range = await clientOf(server).range({ key: utf8(key), serializable: how === 'serializable' })
          const [found] = range.kvs
          return found === undefined ? undefined : text(found.value)
        } catch (error) {
          if (!(error instanceof SkeinError)) throw error
          return `!${error.code}`
        }
      },
      async compact(server) {
        await clientOf(server).compact(server.running?.status().revision ?? 0)
      },
      lose: (server) => void lost.add(server),
      async moveLeader(from, to) {
        try {
          await clientOf(from).moveLeader(to.running?.memberId ?? 0n)
          return 'ok'
        } catch (error) {
          if (!(error instanceof SkeinError)) throw error
          return error.code
        }
      },
      async versionsAboveOne(server, prefix) {
        const range = await clientOf(server).range({ key: utf8(prefix), rangeEnd: utf8(`${prefix}~`) })
        assert.ok(range.kvs.length > 0)
        return range.kvs.filter((kv) => kv.version > 1).length
      },
      async fill(server, count, sizeBytes = 100) {
        const results = await Promise.all(
          Array.from({ length: count }, () => it.put(server, `fill${filled++ % 500}`, 'x'.repeat(sizeBytes))),
        )
        assert.deepEqual(
          results.filter((result) => result !== 'ok'),
          [],
        )
      },
    }

    const check = async (): Promise<void> => {
      const asked = cluster.servers.filter((server) => !lost.has(server))
      await it.until('every server runs and knows a leader', () =>
        asked.every((server) => server.running?.status().leader !== undefined),
      )
      const contents = new Map<string, string>()
      for (const server of asked) {
        const range = await clientOf(server).range(
          { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) },
          { timeoutMs: 20_000 },
        )
        const found = new Map(range.kvs.map((kv) => [text(kv.key), text(kv.value)]))
        for (const [key, value] of acknowledged) {
          if (!unknown.has(key)) assert.equal(found.get(key), value, `${key} on ${server.name}`)
        }
        const lines = range.kvs.map((kv) => `${text(kv.key)} ${kv.createRevision} ${kv.modRevision} ${kv.version}`)
        contents.set(server.name, `${range.header?.revision} ${lines.join()}`)
      }
      assert.equal(new Set(contents.values()).size, 1, `servers differ: ${[...contents.keys()].join()}`)
    }

    await simulation.runAsync(
      async () => {
        await body(it)
        for (const server of cluster.servers) {
          server.process.disk.fault = undefined
          server.process.disk.capacityBytes = Number.POSITIVE_INFINITY
        }
        for (const [i, one] of cluster.servers.entries()) {
          for (const other of cluster.servers.slice(i + 1)) simulation.heal(one.name, other.name)
          one.process.clock.setRate(1)
          one.start()
        }
        await check()
        for (const client of clients.values()) client.close()
      },
      { untilMs: options.limitMs ?? 600_000, maxEvents: 5_000_000 },
    )
    assert.deepEqual(
      simulation.findings.map(({ violation }) => violation.invariant),
      options.findings ?? [],
    )
    const { problems } = options
    assert.deepEqual(
      cluster.problems.filter((problem) => problems?.test(problem) !== true),
      [],
    )
  })
}
