/**
 * Watch scenario: under faults, clients write while others watch from the start or from now, some with filters, and
 * periodically resume. Some seeds also compact.
 *
 * Checks etcd's watch guarantees: ordered, unique, reliable, atomic and resumable, with correct previous values.
 */
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import { connectClient, type Client, type UserOptions, type Watch } from '../../client/index.ts'
import { PUT_DEFAULTS, type TxnRequest } from '../../protocol/etcd/index.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'
import { runCase, type ScenarioHooks, several, type Stage } from '../run-case.ts'
import { drawCase, type Scenario } from '../scenario.ts'
import { type AcknowledgedWrite, checkWatches, problemsOf, type WatchSegment } from '../checkers/index.ts'
import { type RawWatch, openRawWatch } from './raw-etcd-watcher.ts'

const KEYS = 4
const PLAIN_WATCHERS = 2
const SETTLE_MS = 20_000
const TUNING = {
  keepEntries: 64,
  checkpointBytes: 8_192,
  checkpointDelayMs: 300,
  segmentBytes: 65_536,
  watchProgressMs: 500,
} as const

type State = {
  readonly stage: Stage
  /** The final revision, which every watcher must receive. */
  last: number
  resumed: number
  compacted: number
  /** Highest revision for which compaction was requested, whatever the outcome. */
  compactAsked: number
  readonly acknowledged: AcknowledgedWrite[]
  readonly segments: WatchSegment[]
  readonly open: Set<Watch>
  /** The current watch of each raw etcd watcher. */
  readonly plain: Map<string, RawWatch>
}

/**
 * The watch scenario, with `clients` writers and `clients + 1` watchers. Its statistics count resumed watches
 * (`resumed`) and those cancelled by compaction (`compacted`).
 */
export const WATCH: Scenario = {
  name: 'watch',
  summary:
    'three servers, clients that watch everything: ordered, unique, reliable, atomic, resumable, right previous values',
  draw: (seed, changes) => drawCase(seed, { servers: 3, clients: 3, durationMs: 8_000, ...changes }),
  run: async (given, runOptions) =>
    runCase(given, runOptions, { tuning: TUNING }, (stage) => startWatches(stage, given.workload.clients)),
}

/** The watch workload. It needs a space of its own, because watchers must receive every revision. */
export function startWatches(stage: Stage, clients: number): ScenarioHooks {
  const { seed, simulation, problems } = stage
  const state: State = {
    stage,
    last: Number.POSITIVE_INFINITY,
    resumed: 0,
    compacted: 0,
    compactAsked: 0,
    acknowledged: [],
    segments: [],
    open: new Set(),
    plain: new Map(),
  }
  const watching: Promise<void>[] = []
  const compacts = drawsOf(seed, 'watch', 'compacts').fraction(0) < 0.4
  return {
    clients: {
      ...several(clients, 'writer', async (name, i) =>
        write(name, drawsOf(seed, 'writer', String(i)), state, compacts && i === 0),
      ),
      // Not awaited here: watchers must outlive the writers to receive the final write.
      ...several(clients + 1, 'watcher', async (name, i) => {
        watching.push(follow(name, drawsOf(seed, 'watcher', String(i)), state, i === 0))
      }),
      ...several(PLAIN_WATCHERS, 'plain', async (name, i) => {
        watching.push(followRaw(name, drawsOf(seed, 'plain', String(i)), state))
      }),
    },
    afterHealMs: 3_000,
    async settle() {
      state.last = await lastWrite(state)
      // Close watchers that received the final write before it was known to be final, or they would wait forever.
      for (const watch of state.open) if ((watch.nextRevision ?? 0) > state.last) watch.close()
      for (const watch of state.plain.values()) if (watch.next() > state.last) watch.stop()
      const limit = simulation.sleep(SETTLE_MS).then(() => 'late' as const)
      const done = await Promise.race([Promise.all(watching), limit])
      if (done === 'late')
        problems.push(`alive: not every watcher received revision ${state.last} within ${SETTLE_MS} ms`)
    },
    check: () => ({
      answered: state.acknowledged.length,
      problems: problemsOf(checkWatches({ ...state, isEverything: true })),
      tally: {
        told: state.segments.reduce((sum, { events }) => sum + events.length, 0),
        resumed: state.resumed,
        compacted: state.compacted,
      },
    }),
  }
}

function connect({ simulation, cluster, access }: Stage, name: string, first: number): Client {
  const endpoints = [...cluster.endpoints.slice(first), ...cluster.endpoints.slice(0, first)]
  return connectClient(simulation.process(name).world, { ...access, endpoints, timeoutMs: 3_000 })
}

async function write(name: string, draws: Draws, state: State, compacts: boolean): Promise<void> {
  const { stage } = state
  const { simulation, cluster } = stage
  const client = connect(stage, name, draws.integer(0, cluster.endpoints.length))
  for (let n = 1; stage.running; n++) {
    const item = n * 8
    await simulation.sleep(draws.fraction(item + 3) * 60)
    if (!stage.does(name, n)) continue
    const u = draws.fraction(item)
    const keys =
      u < 0.3 ? [draws.integer(item + 1, KEYS)] : [0, 1, 2].map((of) => (draws.integer(item + 1, KEYS) + of) % KEYS)
    const isDeletion = u > 0.85
    const changes = new Map(keys.map((key) => [`k${key}`, isDeletion ? undefined : `${name}-${n}`]))
    try {
      const response = await client.txn(transaction(changes))
      const revision = response.header?.revision ?? 0
      // Deleting a nonexistent key produces no event.
      const done = [...changes].filter((_, i) => {
        const op = response.responses[i]
        return op?.type !== 'deleteRange' || op.deleteRange.deleted > 0
      })
      if (done.length > 0) state.acknowledged.push({ revision, changes: new Map(done) })
      if (compacts && n % 25 === 0) {
        const compactAt = revision - draws.integer(item + 2, 20)
        state.compactAsked = Math.max(state.compactAsked, compactAt)
        await client.compact(compactAt)
      }
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      await simulation.sleep(50)
    }
  }
  client.close()
}

function transaction(changes: ReadonlyMap<string, string | undefined>): TxnRequest {
  const base = PUT_DEFAULTS
  const success = [...changes].map(([key, value]): TxnRequest['success'][number] =>
    value === undefined
      ? { type: 'deleteRange', deleteRange: { key: utf8(key), rangeEnd: new Uint8Array(0), prevKv: false } }
      : { type: 'put', put: { ...base, key: utf8(key), value: utf8(value) } },
  )
  return { compare: [], success, failure: [] }
}

/**
 * Makes the run's final write: a put and a delete in one transaction, so that filtered watchers also see the final
 * revision.
 */
async function lastWrite({ stage }: State): Promise<number> {
  const client = connect(stage, 'last', 0)
  try {
    await client.put(utf8('k1'), utf8('last but one'))
    const changes = new Map([
      ['k0', 'last'],
      ['k1', undefined],
    ])
    const response = await client.txn(transaction(changes))
    return response.header?.revision ?? 0
  } catch (error) {
    stage.problems.push(
      `alive: no write after all faults were healed: ${error instanceof Error ? error.message : String(error)}`,
    )
    return 0
  } finally {
    client.close()
  }
}

/**
 * A watcher's main loop, which runs until the final write. Some watchers filter for puts or deletes; the first receives
 * all events.
 */
async function follow(name: string, draws: Draws, state: State, fromBeginning: boolean): Promise<void> {
  const { stage } = state
  const { simulation, cluster, problems } = stage
  const client = connect(stage, name, draws.integer(0, cluster.endpoints.length))
  // All watchers but the first start late.
  if (!fromBeginning) await simulation.sleep(draws.fraction(1) * 4_000)
  const u = fromBeginning ? 1 : draws.fraction(3)
  const only = u < 0.2 ? 'put' : u < 0.4 ? 'delete' : undefined
  let from: number | undefined = fromBeginning || draws.fraction(2) < 0.5 ? 1 : undefined
  for (let generation = 0; (from ?? 0) <= state.last; generation++) {
    if (!stage.does(name, generation)) break
    const watch: Watch = client.watch({
      key: utf8('k'),
      rangeEnd: utf8('l'),
      prevKv: true,
      noPut: only === 'delete',
      noDelete: only === 'put',
      ...(from !== undefined && { startRevision: from }),
    })
    state.open.add(watch)
    const batches = 1 + draws.integer(10 + generation, 80)
    try {
      const startRevision = await watch.started
      const segment: WatchSegment = {
        watcher: name,
        from: from ?? startRevision + 1,
        events: [],
        batchEnds: new Set(),
        ...(only !== undefined && { only }),
      }
      state.segments.push(segment)
      from = segment.from
      let count = 0
      for await (const { events, revision } of watch) {
        segment.events.push(...events)
        segment.batchEnds.add(revision)
        from = revision + 1
        if (from > state.last || ++count >= batches) break
      }
      if (from <= state.last) state.resumed++
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
      const compacted = Number(error.details?.['compactRevision'])
      if (from !== undefined && from >= compacted)
        problems.push(`watch-compacted: ${name} was notified that revision ${from} is compacted at ${compacted}`)
      state.compacted++
      from = compacted
    }
    state.open.delete(watch)
    watch.close()
    await simulation.sleep(draws.fraction(500 + generation) * 100)
  }
  client.close()
}

/**
 * A watcher's main loop over the raw etcd protocol: switches between servers, resuming after the last revision
 * received.
 */
async function followRaw(name: string, draws: Draws, state: State): Promise<void> {
  const { stage } = state
  const { simulation, cluster } = stage
  let from = 1
  for (let generation = 0; from <= state.last; generation++) {
    if (!stage.does(name, generation)) break
    const address = cluster.endpoints[draws.integer(generation, cluster.endpoints.length)] as string
    const metadata = {
      ...stage.access.metadata,
      ...(stage.access.auth && (await logIn(stage, name, stage.access.auth))),
    }
    if (from > state.last) break
    const watch = openRawWatch(simulation.process(name).world, address, name, from, metadata)
    state.plain.set(name, watch)
    state.segments.push(watch.segment)
    // Close the stream periodically, to exercise switching servers.
    const limit = simulation.sleep(500 + draws.fraction(500 + generation) * 4_000).then(() => watch.stop())
    const compacted = await watch.ended
    from = Math.max(watch.next(), compacted)
    void limit
    await simulation.sleep(draws.fraction(1_000 + generation) * 100)
  }
}

/** Returns no token during a fault, or before users are enabled. A server that wants one then ends the watch. */
async function logIn(stage: Stage, name: string, user: UserOptions): Promise<{ readonly token?: string }> {
  const client = connect(stage, name, 0)
  try {
    return { token: await client.users.login(user.username, user.password) }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return {}
  } finally {
    client.close()
  }
}
