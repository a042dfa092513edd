/** Measures failover time: kills the leader repeatedly, and times the next acknowledged write. */
import type { Client } from '../../src/client/index.ts'
import type { Cluster } from '../cluster.ts'
import { leaderOf, pause, quantile, untilSuccess, type Bench, type Row } from './row.ts'

const FAILOVERS = 20
const ATTEMPT_INTERVAL_MS = 20
const GIVEN_UP_MS = 30_000
const MAX_TRIES = 4

export const failover: Row = {
  name: 'failover',
  about: '20 times SIGKILL of the leader of three, heartbeat 100 ms, election 1,000 ms, a new put every 20 ms',
  limitSeconds: 300,
  hasPeer: true,
  async measure({ start, connect, isSmoke }) {
    const cluster = await start(3)
    const tookMs: number[] = []
    for (let i = 0; i < (isSmoke ? 2 : FAILOVERS); i++) tookMs.push(await loseLeader(cluster, connect))
    tookMs.sort((a, b) => a - b)
    return [
      { what: 'until a write is acknowledged, median, ms', value: quantile(tookMs, 0.5), below: 1_500 },
      { what: 'the same, worst, ms', value: tookMs.at(-1) ?? Number.NaN, below: 3_000 },
    ]
  },
}

export type Fault = {
  /** SIGKILL closes the leader's connections. SIGSTOP leaves them open, as a power failure would. */
  readonly signal: 'SIGKILL' | 'SIGSTOP'
  /** Default: `default`. */
  readonly space?: string | undefined
  /** Runs just before the fault. */
  readonly before?: ((client: Client) => Promise<unknown>) | undefined
}

/** Kills the leader of `space` as `failLeader` does, and then lets the cluster settle. */
export async function loseLeader(
  cluster: Cluster,
  connect: Bench['connect'],
  before?: Fault['before'],
  space?: string,
): Promise<number> {
  const tookMs = await failLeader(cluster, connect, { signal: 'SIGKILL', space, before })
  await pause(1_000)
  return tookMs
}

/** Signals the leader and later restarts it. Returns the time from the signal to the next acknowledged write. */
export async function failLeader(cluster: Cluster, connect: Bench['connect'], fault: Fault): Promise<number> {
  const { signal, space, before } = fault
  const inSpace = (client: Client): Client => (space === undefined ? client : client.space(space))
  const termOf = async (client: Client): Promise<number> =>
    (await untilSuccess(async () => inSpace(client).range({ key: 'failover' }))).header?.raftTerm ?? Number.NaN
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const client = connect(cluster)
    const term = await termOf(client)
    const leader = await leaderOf(cluster, client, space)
    // Only the survivors are called, so that the time does not depend on when a client gives up on a server.
    const survivors = connect({ endpoints: cluster.endpoints.toSpliced(leader, 1) })
    await inSpace(survivors).put('failover', 'before')
    await before?.(inSpace(client))
    const isSameTerm = (await termOf(client)) === term
    client.close()
    const beganMs = performance.now()
    if (signal === 'SIGKILL') await cluster.kill(leader)
    else process.kill(cluster.pids[leader] ?? Number.NaN, signal)
    const tookMs = await timeToFirstSuccess(beganMs, () => inSpace(survivors).put('failover', 'after'))
    // Leadership may have moved just before the signal, and the loss of a follower is no failover.
    const wasLeader = isSameTerm && (await termOf(survivors)) > term
    survivors.close()
    await cluster.kill(leader)
    await cluster.start(leader)
    if (wasLeader) return tookMs
  }
  throw new Error(`${cluster.name}: the signal missed the leader ${MAX_TRIES} times`)
}

/**
 * Attempts overlap. An etcd follower forwards a put to the dead leader and holds it until the request times out, so
 * one attempt at a time would measure that timeout instead of the election.
 */
export async function timeToFirstSuccess(began: number, attempt: () => Promise<unknown>): Promise<number> {
  const outcome: { tookMs?: number; error?: unknown } = {}
  while (outcome.tookMs === undefined) {
    if (performance.now() - began > GIVEN_UP_MS)
      throw new Error(`no write succeeded within ${GIVEN_UP_MS} ms`, { cause: outcome.error })
    attempt().then(
      () => (outcome.tookMs ??= performance.now() - began),
      (error: unknown) => (outcome.error = error),
    )
    await pause(ATTEMPT_INTERVAL_MS)
  }
  return outcome.tookMs
}
