/**
 * Long-wait scenario: a client waits simulated hours for a lock or leadership, through restarts, its own partitions and
 * auto-compaction. It must acquire it once released (`lock-fairness`).
 *
 * Heartbeats are rare, to make an hour cheap. The usual harness polls too often, so this scenario runs its own
 * simulation.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import { createSimCluster, type SimCluster } from '../cluster.ts'
import { unexpectedCrashes, describeAbortedRun } from '../problems.ts'
import type { Scenario } from '../scenario.ts'
import { type Draws, drawsOf, type Seed } from '../sim/keyed-random.ts'
import { type Simulation, simulationOf } from '../sim/simulation.ts'

const SECOND_MS = 1_000
const MINUTE_MS = 60 * SECOND_MS
const HOUR_MS = 60 * MINUTE_MS
const SERVERS = 3
const ELECTION_TIMEOUT_MS = 20 * SECOND_MS
const RETENTION_MS = 5 * MINUTE_MS
/** Range of how long the second client waits for the lock or leadership. */
const WAIT_MS = [HOUR_MS, 2 * HOUR_MS] as const
/** Range of intervals between faults. */
const PAUSE_MS = [5 * MINUTE_MS, 15 * MINUTE_MS] as const
/** Maximum time for which the waiting client is partitioned from the servers. */
const MAX_PARTITION_MS = 7 * MINUTE_MS
/**
 * The waiter's lease must outlast a partition and a minute of reconnecting. If the partition begins just before a
 * keep-alive, only two thirds of the TTL are left.
 */
const TTL_SECONDS = (1.5 * (MAX_PARTITION_MS + MINUTE_MS)) / SECOND_MS
/** Time limit for the waiting client to acquire the lock after its release: two elections and a few retries. */
const TURN_MS = 6 * ELECTION_TIMEOUT_MS
const POLL_MS = SECOND_MS
const MAX_EVENTS = 5_000_000
const NAME = 'turns'

type Won = { readonly token: number; readonly signal: AbortSignal; readonly release: () => Promise<void> }
type State = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly draws: Draws
  readonly problems: string[]
  readonly tally: { hours: number; restarts: number; cuts: number }
  isOver: boolean
}

export const WAITING: Scenario = {
  name: 'long-lock-wait',
  summary:
    'a client waits hours for a lock or for leadership, while servers restart and compact, and acquires it in turn',
  draw: (seed, changes) => ({
    seed,
    plan: [],
    workload: { servers: SERVERS, clients: 2, durationMs: lengthOf(seed), ...changes },
  }),
  async run({ seed, workload }, runOptions) {
    const simulation = simulationOf({ seed, ...runOptions })
    const cluster = createSimCluster(simulation, workload.servers, {
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      autoCompaction: { mode: 'periodic', retentionMs: RETENTION_MS },
    })
    const tally = { hours: 0, restarts: 0, cuts: 0 }
    const state: State = {
      simulation,
      cluster,
      draws: drawsOf(seed, 'waiting', 'troubles'),
      problems: [],
      tally,
      isOver: false,
    }
    const operations = ['waiter:1']
    try {
      const limits = { untilMs: 2 * workload.durationMs + HOUR_MS, maxEvents: MAX_EVENTS }
      await simulation.runAsync(async () => wait(state, workload.durationMs), limits)
    } catch (error) {
      state.problems.push(describeAbortedRun(error))
    }
    return {
      traceHash: simulation.traceHash(),
      problems: [...new Set([...cluster.problems, ...state.problems, ...unexpectedCrashes(simulation)])],
      operations,
      faults: {},
      answered: tally.hours > 0 ? 1 : 0,
      tally,
      engine: cluster.engine,
      elections: cluster.elections,
      events: simulation.events,
      simulatedMs: simulation.nowMs,
    }
  },
}

function lengthOf(seed: Seed): number {
  const [least, most] = WAIT_MS
  return Math.round(least + drawsOf(seed, 'waiting', 'length').fraction(0) * (most - least))
}

async function wait(state: State, durationMs: number): Promise<void> {
  const { simulation, cluster, draws, problems, tally } = state
  const take = draws.fraction(0) < 0.5 ? takeLock : lead
  const connect = (name: string): Client =>
    connectClient(simulation.process(name).world, { endpoints: cluster.endpoints, timeoutMs: TURN_MS })
  const [holder, waiter, writer] = [connect('holder'), connect('waiter'), connect('writer')]
  while (cluster.leader() === undefined) await simulation.sleep(POLL_MS)
  const first = await take(holder, TURN_MS)
  const beganMs = simulation.nowMs
  let gotMs = Number.POSITIVE_INFINITY
  const turn = take(waiter, 2 * durationMs).then(
    (held) => {
      gotMs = simulation.nowMs
      return held
    },
    (error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
      problems.push(`lock-fairness: the waiter gives up after ${minutes(simulation.nowMs - beganMs)}: ${error.message}`)
      return undefined
    },
  )
  const writing = writeNowAndThen(state, writer)
  await injectFaults(state, beganMs + durationMs)
  if (gotMs < simulation.nowMs && !first.signal.aborted)
    problems.push('lock-fairness: two clients hold it at the same time')
  if (first.signal.aborted) problems.push('lock-fairness: the holder lost it, although no fault affected it')
  const releasedMs = simulation.nowMs
  await first.release()
  while (gotMs === Number.POSITIVE_INFINITY && problems.length === 0 && simulation.nowMs < releasedMs + TURN_MS)
    await simulation.sleep(POLL_MS)
  if (gotMs === Number.POSITIVE_INFINITY && problems.length === 0)
    problems.push(`lock-fairness: it is free for ${minutes(TURN_MS)}, but the waiter does not acquire it`)
  tally.hours = Math.round((releasedMs - beganMs) / HOUR_MS)
  state.isOver = true
  for (const client of [holder, waiter, writer]) client.close()
  const [second] = await Promise.all([turn, writing])
  if (second !== undefined && second.token <= first.token)
    problems.push('lock-fairness: the second token is not the higher one')
}

const minutes = (ms: number): string => `${Math.round(ms / MINUTE_MS)} minutes`

async function takeLock(client: Client, timeoutMs: number): Promise<Won> {
  const lock = await client.lock(NAME, { ttlSeconds: TTL_SECONDS, timeoutMs })
  return { token: lock.token, signal: lock.signal, release: async () => lock.release() }
}

async function lead(client: Client, timeoutMs: number): Promise<Won> {
  const led = await client.election(NAME).campaign('me', { ttlSeconds: TTL_SECONDS, timeoutMs })
  return { token: led.token, signal: led.signal, release: async () => led.resign() }
}

/** Writes a key once a minute, so that auto-compaction has revisions to discard. */
async function writeNowAndThen(state: State, client: Client): Promise<void> {
  for (let count = 1; !state.isOver; count++) {
    try {
      await client.put('others', String(count))
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
    await state.simulation.sleep(MINUTE_MS)
  }
}

/** Restarts single servers and partitions the waiter until `untilMs`. */
async function injectFaults({ simulation, cluster, draws, tally }: State, untilMs: number): Promise<void> {
  const [least, most] = PAUSE_MS
  for (let item = 1; ; item += 4) {
    await simulation.sleep(least + draws.fraction(item) * (most - least))
    if (simulation.nowMs >= untilMs) return
    if (draws.fraction(item + 1) < 0.5) {
      tally.cuts++
      for (const { name } of cluster.servers) simulation.partition('waiter', name)
      await simulation.sleep(draws.fraction(item + 2) * MAX_PARTITION_MS)
      for (const { name } of cluster.servers) simulation.heal('waiter', name)
      continue
    }
    tally.restarts++
    const server = cluster.servers[draws.integer(item + 2, cluster.servers.length)]
    if (draws.fraction(item + 3) < 0.5) server?.crash()
    else server?.stop()
    await simulation.sleep(MINUTE_MS)
    server?.start()
  }
}
