/**
 * The key-value scenario: clients read and write a few keys under seeded faults. The history must be linearizable, and
 * the healed cluster must make progress and retain all acknowledged writes.
 */
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import { type Draws, drawsOf, type Seed } from '../sim/keyed-random.ts'
import {
  checkLinearizable,
  createHistory,
  type Evidence,
  checkRevisions,
  type Operation,
  problemsOf,
} from '../checkers/index.ts'
import { drawCall, perform, type Recording } from './kv-calls.ts'
import { runCase, type ScenarioHooks, several, type Stage } from '../run-case.ts'
import { drawCase, type Scenario } from '../scenario.ts'
import type { SimServer } from '../cluster.ts'
import type { ServerOptions } from '../../cluster/member/index.ts'
import { maybeUseLeaseReads } from './lease-read-cases.ts'
import { compareReplicas } from './kv-replicas.ts'

/**
 * Small checkpoint and WAL segment limits, so that a short run compacts its log, rotates segments and sends snapshots.
 */
const SMALL = { checkpointBytes: 8_192, checkpointDelayMs: 300, segmentBytes: 65_536 } as const
const ELECTION_TIMEOUTS_MS = [1000, 300, 150] as const
const KEPT_ENTRIES = [64, 8] as const
/**
 * Server-side request timeouts to draw from. With 800 ms the server times out before its client does, and must report
 * the outcome correctly.
 */
const REQUEST_TIMEOUTS_MS = [7_000, 800] as const
/** Maximum value padding in bytes. Large values make multi-sector writes that a crash can tear. */
const MAX_PADDINGS = [0, 6_000] as const
const RETENTION_MS = 2_000
const HASH_CHECK_MS = 700
const SETTLE_MS = 15_000
/** How long clients keep running after all faults have healed. */
const AFTER_HEAL_MS = 2_500
const CLIENT_TIMEOUT_MS = 3_000
const READER_TIMEOUT_MS = 1_000
const READER_PAUSE_MS = 80
const REFUSED_PAUSE_MS = 50

/** Number of large filler keys, which make checkpoints and snapshots span several turns. */
const BALLASTS = [0, 0, 0, 0, 0, 0, 0, 32] as const
const BALLAST_BYTES = 60_000

const KEYS = 3
const CLIENTS = 4
/** Cluster sizes, chosen by the seed. */
const SIZES = [5, 5, 3, 5, 7, 5, 1, 5, 3, 5] as const
const CHANGED_SIZES = [3, 5, 1, 3, 4, 3] as const
/** Range of intervals between membership changes. */
const CHANGES_MS = [200, 900] as const

export const KV: Scenario = {
  name: 'kv',
  summary:
    'one to seven servers, clients that read, write, delete and compare-and-set: linearizable, live, converged at the end',
  draw: (seed, changes) =>
    maybeUseLeaseReads(
      drawCase(seed, { servers: oneOf(SIZES, seed), clients: CLIENTS, durationMs: 10_000, ...changes }),
    ),
  run: runKv(),
}

export const MEMBERS: Scenario = {
  name: 'members',
  summary: 'one to five servers while members are added, removed and replaced: as kv',
  draw: (seed, changes) =>
    maybeUseLeaseReads(
      drawCase(
        seed,
        { servers: oneOf(CHANGED_SIZES, seed), clients: CLIENTS, durationMs: 7_000, ...changes },
        undefined,
        CHANGES_MS,
      ),
    ),
  run: runKv(),
}

function oneOf(sizes: readonly number[], seed: number): number {
  return sizes[seed % sizes.length] as number
}

/**
 * Builds the key-value scenario's run function. `atEnd` is an optional final check on the healed servers, which returns
 * its problems.
 */
export function runKv(
  settingsOf: (seed: Seed) => RunSettings = drawRunSettings,
  atEnd?: (stage: Stage, members: readonly SimServer[]) => Promise<readonly string[]>,
): Scenario['run'] {
  return async (given, runOptions) => {
    const {
      electionTimeoutMs,
      requestTimeoutMs,
      longestPadding,
      tuning,
      afterHealMs,
      ballast = 0,
      space,
      server: more,
      clientsOf,
    } = settingsOf(given.seed)
    const server = {
      electionTimeoutMs,
      requestTimeoutMs,
      tuning,
      // Also exercise auto-compaction and the periodic hash check of replicas.
      autoCompaction: { mode: 'periodic', retentionMs: RETENTION_MS },
      corruptCheckMs: HASH_CHECK_MS,
      ...more,
    } as const
    return runCase(given, runOptions, server, (stage) => {
      const { seed, simulation, cluster, problems } = stage
      const history = createHistory(() => simulation.nowMs)
      const { trustsClocks } = given.workload
      const keysOf = (client: Client): Client => (space === undefined ? client : client.space(space))
      const table: ClientContext = { stage, history, longestPadding, trustsClocks, keysOf }
      const readers = cluster.servers.map(
        (server) => [`reader-${server.name}`, async () => readFrom(table, server)] as const,
      )
      return {
        clients: {
          ...several(given.workload.clients, 'client', async (name, i) =>
            work(table, cluster.endpoints, name, drawsOf(seed, 'client', String(i))),
          ),
          ...Object.fromEntries(readers),
          ...(ballast > 0 && { ballast: async () => load(stage, ballast) }),
          ...(space !== undefined && { founder: async () => found(stage, space) }),
          ...clientsOf?.(stage),
        },
        afterHealMs,
        async settle(members) {
          problems.push(...(await settle(table, members)))
          problems.push(...((await atEnd?.(stage, members)) ?? []))
        },
        check() {
          const operations = history.operations()
          const evidence = checkHistory(operations)
          const problems = problemsOf(evidence)
          return { answered: history.answered, problems, history: operations, evidence }
        },
      }
    })
  }
}

/** State shared by a run's clients. */
type ClientContext = Recording & {
  readonly stage: Stage
  /** Scopes a client to the space under test. */
  readonly keysOf: (client: Client) => Client
}

/** Maximum operations listed in a problem message. */
const SHOWN = 6

function checkHistory(operations: readonly Operation[]): readonly Evidence<Operation>[] {
  const found = [...checkRevisions(operations)]
  const verdict = checkLinearizable(operations)
  if (verdict.verdict === 'unknown') {
    const problem = `linearizable: linearizability of ${verdict.key} is undecided: ${verdict.why}`
    found.push({ problem, witness: [] })
  }
  if (verdict.verdict === 'no') {
    const { key, witness } = verdict
    found.push({
      problem: `linearizable: ${key} is not: no order explains ${witness.slice(0, SHOWN).map(describe).join('; ')}`,
      witness,
    })
  }
  return found
}

function describe({ client, call, outcome, invoked, completed }: Operation): string {
  return `${client} ${JSON.stringify(call)} -> ${JSON.stringify(outcome)} [${invoked}, ${completed}]`
}

/** A client's main loop: pause, then one random operation. */
async function work(table: ClientContext, endpoints: readonly string[], name: string, draws: Draws): Promise<void> {
  const { stage } = table
  const { simulation } = stage
  const first = draws.integer(0, endpoints.length)
  const { world } = simulation.process(name)
  const client = connectClient(world, {
    endpoints: [...endpoints.slice(first), ...endpoints.slice(0, first)],
    timeoutMs: CLIENT_TIMEOUT_MS,
    // Only half the clients use sessions, whose deduplication would hide a write applied twice.
    resendWrites: draws.fraction(1) < 0.5,
  })
  let lastSeen: string | undefined
  for (let n = 1; stage.running; n++) {
    const item = n * 8
    await simulation.sleep(draws.fraction(item + 5) * 60)
    if (!stage.does(name, n)) continue
    const key = `k${draws.integer(item, KEYS)}`
    const call = drawCall(draws, item + 1, `${name}-${n}`, lastSeen)
    const answer = await perform(table.keysOf(client), table, name, key, call)
    if (call.type === 'get') lastSeen = answer?.value
    if (answer === undefined) await simulation.sleep(REFUSED_PAUSE_MS)
  }
  client.close()
}

/** Creates the space under test, retrying until it exists, since early faults may fail the call. */
async function found(stage: Stage, space: string): Promise<void> {
  const { simulation, cluster } = stage
  const client = connectClient(simulation.process('founder').world, { endpoints: cluster.endpoints })
  for (let isThere = false; stage.running && !isThere;)
    try {
      isThere = (await client.spaces.list()).some(({ name }) => name === space)
      if (!isThere) await client.spaces.create(space)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      await simulation.sleep(REFUSED_PAUSE_MS)
    }
  client.close()
}

/** Writes the large filler keys that inflate checkpoints and snapshots, then keeps overwriting random ones. */
async function load(stage: Stage, count: number): Promise<void> {
  const { seed, simulation, cluster } = stage
  const draws = drawsOf(seed, 'ballast', 'keys')
  const { world } = simulation.process('ballast')
  const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: CLIENT_TIMEOUT_MS })
  for (let n = 0; stage.running; n++) {
    await simulation.sleep(n < count ? 5 : 200)
    if (!stage.does('ballast', n)) continue
    const key = n < count ? n : draws.integer(n, count)
    try {
      await client.put(utf8(`b${key}`), new Uint8Array(BALLAST_BYTES).fill(n & 0xff))
    } catch (error) {
      // A failed filler write is harmless.
      if (!(error instanceof SkeinError)) throw error
    }
  }
  client.close()
}

/** Reads from a single server, even while it is partitioned or down, to catch stale reads. */
async function readFrom(table: ClientContext, server: SimServer): Promise<void> {
  const { stage } = table
  const { seed, simulation } = stage
  const name = `reader-${server.name}`
  const draws = drawsOf(seed, 'reader', server.name)
  const { world } = simulation.process(name)
  const client = connectClient(world, {
    endpoints: [server.address],
    timeoutMs: READER_TIMEOUT_MS,
  })
  for (let n = 0; stage.running; n++) {
    await simulation.sleep(draws.fraction(2 * n + 1) * READER_PAUSE_MS)
    if (!stage.does(name, n)) continue
    const key = `k${draws.integer(2 * n, KEYS)}`
    const answer = await perform(table.keysOf(client), table, name, key, { type: 'get' })
    if (answer === undefined) await simulation.sleep(REFUSED_PAUSE_MS)
  }
  client.close()
}

/** Server and workload settings of the key-value scenario that vary per seed. */
export type RunSettings = {
  readonly electionTimeoutMs: number
  readonly requestTimeoutMs: number
  /** Maximum padding per value, in bytes. */
  readonly longestPadding: number
  /** Number of large filler keys written to inflate checkpoints and snapshots. */
  readonly ballast?: number
  /** The space under test. Default: `default`. */
  readonly space?: string
  /** Further server options and clients. */
  readonly server?: Partial<ServerOptions>
  readonly clientsOf?: (stage: Stage) => ScenarioHooks['clients']
  readonly tuning: NonNullable<ServerOptions['tuning']>
  /** How long clients keep running after all faults have healed. */
  readonly afterHealMs: number
}

/** Draws a seed's timeouts, log retention and value sizes. */
export function drawRunSettings(seed: Seed): RunSettings {
  const draws = drawsOf(seed, 'character', 'cluster')
  const one = <T>(item: number, choices: readonly T[]): T => choices[draws.integer(item, choices.length)] as T
  const ballast = one(4, BALLASTS)
  return {
    electionTimeoutMs: one(0, ELECTION_TIMEOUTS_MS),
    requestTimeoutMs: one(3, REQUEST_TIMEOUTS_MS),
    longestPadding: one(2, MAX_PADDINGS),
    ballast,
    // Checkpoint less often with filler keys, since each checkpoint writes megabytes.
    tuning: { ...SMALL, keepEntries: one(1, KEPT_ENTRIES), ...(ballast > 0 && { checkpointDelayMs: 1_000 }) },
    afterHealMs: AFTER_HEAL_MS,
  }
}

/** Checks that after healing, every server serves reads and writes and has the same contents. */
async function settle(table: ClientContext, servers: readonly SimServer[]): Promise<readonly string[]> {
  const problems: string[] = []
  const { world } = table.stage.simulation.process('settle')
  for (const server of servers) {
    const client = connectClient(world, { endpoints: [server.address], timeoutMs: SETTLE_MS })
    for (let k = 0; k < KEYS; k++) {
      const answer = await perform(table.keysOf(client), table, 'settle', `k${k}`, { type: 'get' })
      if (answer === undefined)
        problems.push(`alive: ${server.name} does not answer a read ${SETTLE_MS} ms after all faults were healed`)
    }
    const put = { type: 'put', value: `settled-${server.name}` } as const
    const written = await perform(table.keysOf(client), table, 'settle', 'k0', put)
    if (written === undefined)
      problems.push(`alive: ${server.name} does not accept a write after all faults were healed`)
    client.close()
  }
  return [...problems, ...(await compareReplicas(world, servers, table.keysOf, SETTLE_MS))]
}
