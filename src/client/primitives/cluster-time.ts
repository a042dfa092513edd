/**
 * Cluster time for cron ticks and rate limits, so that one application instance's skewed clock cannot disturb the
 * others.
 *
 * The client polls the servers' clocks while it needs the time, and uses the median if a majority agrees with it.
 * Otherwise, and on etcd, it uses its own clock.
 */
import { EMPTY } from '../../platform/base/index.ts'
import { DESCRIBE_RESPONSE, DESCRIBE_PATH } from '../../protocol/wire/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { CallResult, ServerConnection } from '../rpc/index.ts'

export interface ClusterTime {
  /** The cluster's current time, in Unix milliseconds. */
  wallMs(): number
  /** Resolves once a majority of servers has reported its time, or after a second at most. */
  synced(): Promise<void>
}

const SYNC_INTERVAL_MS = 10_000
/** Timeout for reading a server's clock, which also bounds the first caller's wait. */
const TIMEOUT_MS = 1_000
/** Server clocks agree if they differ by less than this. */
const MAX_SKEW_MS = 2_000

const RESOLUTION_MS = 1

export function createClusterTime(
  { clock }: Pick<World, 'clock'>,
  connections: readonly Pick<ServerConnection, 'call'>[],
): ClusterTime {
  /** Each server's clock offset from this client's monotonic clock. */
  const offsets: (number | undefined)[] = connections.map(() => undefined)
  let requestedMs = Number.NEGATIVE_INFINITY
  let resolveSynced = (): void => undefined
  const synced = new Promise<void>((resolve) => (resolveSynced = resolve))

  const sampleServer = async (connection: Pick<ServerConnection, 'call'>, serverIndex: number): Promise<void> =>
    new Promise((resolve) => {
      const beganMs = clock.monotonicMs()
      const onResponse = (ended: CallResult): void => {
        const serverMs = timeOf(ended)
        const endedMs = clock.monotonicMs()
        const offset = serverMs === undefined ? undefined : serverMs - (beganMs + endedMs) / 2
        const known = offsets[serverIndex]
        // Ignore offset changes within the round-trip error. Otherwise the time would step back now and then, and a
        // caller retrying after `retryAfterMs` would be rejected again.
        const isSame =
          offset !== undefined &&
          known !== undefined &&
          Math.abs(offset - known) <= (endedMs - beganMs) / 2 + RESOLUTION_MS
        if (!isSame) offsets[serverIndex] = offset
        resolve()
      }
      // Do not ask an etcd server for its time: it does not implement Skein's Describe RPC.
      const metadata = (server: unknown) => (server === undefined ? undefined : new Map<string, string>())
      const deadlineMs = beganMs + TIMEOUT_MS
      connection.call({ path: DESCRIBE_PATH, message: EMPTY, metadata, deadlineMs }, onResponse)
    })
  const sampleServers = (): void => {
    const nowMs = clock.monotonicMs()
    if (nowMs - requestedMs < SYNC_INTERVAL_MS) return
    requestedMs = nowMs
    let ended = 0
    for (const [serverIndex, connection] of connections.entries())
      void sampleServer(connection, serverIndex).then(() => {
        ended++
        const reported = offsets.filter((offset) => offset !== undefined).length
        if (reported > connections.length / 2 || ended === connections.length) resolveSynced()
      })
  }

  return {
    wallMs() {
      sampleServers()
      const reported = offsets.filter((offset) => offset !== undefined).toSorted((a, b) => a - b)
      const middle = reported[Math.floor(reported.length / 2)]
      if (middle === undefined) return clock.wallMs()
      const agreeing = reported.filter((offset) => Math.abs(offset - middle) < MAX_SKEW_MS).length
      return agreeing > connections.length / 2 ? clock.monotonicMs() + middle : clock.wallMs()
    },
    async synced() {
      sampleServers()
      await synced
    },
  }
}

function timeOf({ status, message }: CallResult): number | undefined {
  const response = status.code === GRPC_STATUS.ok ? DESCRIBE_RESPONSE.decode(message ?? EMPTY) : undefined
  return response?.ok === true ? response.value.wallMs : undefined
}
