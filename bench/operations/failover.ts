/** Measures failover time: kills the leader repeatedly, and times the next acknowledged write. */
import type { Client } from '../../src/client/index.ts'
import type { Cluster } from '../processes.ts'
import type { Bench, Row } from './row.ts'
import { leaderOf, pause, quantile } from './row.ts'

const FAILOVERS = 20
const ATTEMPT_INTERVAL_MS = 20
const GIVEN_UP_MS = 30_000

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

/**
 * Kills the leader of `space` (default: `default`) and later restarts it. Returns the time until the next acknowledged
 * write. `before` runs just before the kill.
 */
export async function loseLeader(
  cluster: Cluster,
  connect: Bench['connect'],
  before?: (client: Client) => Promise<unknown>,
  space?: string,
): Promise<number> {
  const client = connect(cluster)
  const keys = space === undefined ? client : client.space(space)
  const leader = await leaderOf(cluster, client, space)
  await keys.put('failover', 'before')
  await before?.(keys)
  await cluster.kill(leader)
  const tookMs = await timeToFirstSuccess(() => keys.put('failover', 'after'))
  client.close()
  await cluster.start(leader)
  await pause(1_000)
  return tookMs
}

/**
 * Attempts overlap. An etcd follower forwards a put to the dead leader and holds it until the request times out, so
 * one attempt at a time would measure that timeout instead of the election.
 */
async function timeToFirstSuccess(attempt: () => Promise<unknown>): Promise<number> {
  const began = performance.now()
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
