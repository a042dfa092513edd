/**
 * `server.stop({ keepQuorum: true })`. Two servers that check at the same time would each count on the other, so a
 * server holds a lease with a fixed id from its check until it has stopped. That is a lock which writes no key.
 */
import { isTransient, type Client, type Lease, type WaitOptions } from '../../client/index.ts'
import type { ServerCondition } from '../../cluster/member/index.ts'
import { isStoreFull, SkeinError } from '../../platform/base/index.ts'
import type { TlsOptions } from '../../platform/world/index.ts'
import type { Runtime } from './runtime.ts'
import { asRoot, listOf, waitFor, type Obstacle } from './waiting.ts'

/** `skstop` in ASCII. */
const STOP_LEASE = 0x736b_7374_6f70n
const TTL_SECONDS = 10
const CALL_MS = 3_000
const RETRY_MS = 200
const OTHER_STOPS: Obstacle = { why: 'another server is stopping, or the cluster has no leader', hint: 'Wait longer.' }

export type StopHost = {
  readonly runtime: Runtime
  readonly tls: TlsOptions | undefined
  condition(): Promise<ServerCondition | undefined>
  stopNow(): Promise<void>
}

export async function stopKeepingQuorum(host: StopHost, options: WaitOptions): Promise<void> {
  const stopUnlessNeeded = async (): Promise<Obstacle | undefined> =>
    obstacleIn(await host.condition()) ?? host.stopNow().then(() => undefined)
  const stopWithLease = async (client: Client): Promise<Obstacle | undefined> => {
    let lease: Lease | undefined
    try {
      lease = await client.grantLease(TTL_SECONDS, { id: STOP_LEASE, timeoutMs: CALL_MS })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.code === 'lease-exists' || isTransient(error)) return OTHER_STOPS
      // A full store grants no lease, and may need a deploy to get a larger quota or disk.
      if (!isStoreFull(error)) throw error
    }
    try {
      return await stopUnlessNeeded()
    } finally {
      // If the revocation fails, the lease expires.
      if (lease !== undefined) await client.revokeLease(STOP_LEASE, { timeoutMs: CALL_MS }).catch(() => undefined)
    }
  }
  await waitFor(host.runtime, 'waiting to stop without the loss of a quorum', options, async (wait) => {
    for (;;) {
      const condition = await host.condition()
      const needsLease = condition !== undefined && condition.hasQuorum && condition.peers.length > 0
      const obstacle = needsLease
        ? (obstacleIn(condition) ?? (await asRoot(wait.world, { ...condition, tls: host.tls }, stopWithLease)))
        : await stopUnlessNeeded()
      if (obstacle === undefined) return
      await wait.pause(obstacle, RETRY_MS)
    }
  })
}

/** What can never spare a server, such as a strong space with two replicas, is not waited for. */
function obstacleIn(condition: ServerCondition | undefined): Obstacle | undefined {
  const dependents = condition?.dependents.filter(({ isAvoidable }) => isAvoidable) ?? []
  if (dependents.length === 0) return undefined
  const unavailable = dependents.filter(({ loses }) => loses === 'quorum')
  const [worst, lack] = unavailable.length > 0 ? [unavailable, 'no quorum'] : [dependents, 'no second replica']
  return {
    why: `${listOf(worst.map(({ space }) => space))} would have ${lack} without this server`,
    hint: 'The server still runs. Start those that are down and wait until all are ready, or call `stop` without `keepQuorum`.',
  }
}
