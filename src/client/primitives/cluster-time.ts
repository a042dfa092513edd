/**
 * The servers' time, so that an application instance's skewed clock decides nothing that others depend on.
 *
 * A server reports the median of its voters' clocks in every handshake, and when the client polls. The client keeps the
 * offset from its monotonic clock, also through an outage. A server that lacks the median reports its own clock, which counts if most
 * endpoints agree with it. Otherwise, and on etcd, the client uses its own clock.
 */
import { EMPTY, SkeinError } from '../../platform/base/index.ts'
import { DESCRIBE_RESPONSE, DESCRIBE_PATH, SPACE_METADATA, type DescribeResponse } from '../../protocol/wire/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import type { Clock } from '../../platform/world/index.ts'
import type { CallOptions, Calls, ServerConnection } from '../rpc/index.ts'

export interface ClusterTime {
  /** The time of day on which the servers agree, in Unix milliseconds. For what clients both write and compare. */
  wallMs(): number
  /**
   * What the space's cluster time reads now, or at the time of day `atMs`. For what the servers compare: a job's due time,
   * and the age of a dead job. It never goes back, so it is ahead of `wallMs` after a clock was corrected.
   */
  clusterMs(atMs?: number): number
  /** Records the cluster time that a response has just reported. */
  observe(clusterMs: number): void
  /** Whether `synced` has nothing to wait for. */
  isSynced(): boolean
  /** Refreshes a time that is not recent. If it was never known, an outage rejects as it would a read. */
  synced(options?: CallOptions): Promise<void>
}

const SYNC_INTERVAL_MS = 10_000
/** An older reading may have drifted, or have missed a suspension of this machine. */
const MAX_AGE_MS = 60_000
/** Timeout for reading a server's clock, and the interval while the time is unknown. */
const TIMEOUT_MS = 1_000
/** A server that has just started learns its peers' clocks within this time. */
const MEDIAN_WAIT_MS = 3_000
const MEDIAN_POLL_MS = 100
/** Server clocks agree if they differ by less than this. */
const MAX_SKEW_MS = 2_000
/** The servers' estimates of the median differ by their latencies. Following each would make the time step back. */
const MIN_STEP_BACK_MS = 50
const RESOLUTION_MS = 1
/** A smaller lead of cluster time is measurement error. */
const MIN_LEAD_MS = 1_000
/** Cluster time that is ahead advances at this rate (replication/replica/cluster-time.ts). */
const SLEW_RATE = 0.5

type Polled = Pick<ServerConnection, 'call'>

export function createClusterTime(
  clock: Clock,
  { connections, call, onHandshake }: Pick<Calls, 'call' | 'onHandshake'> & { readonly connections: readonly Polled[] },
  space: string = 'default',
): ClusterTime {
  const readings = new Readings(clock, connections.length)
  let polledMs = Number.NEGATIVE_INFINITY
  let polling: Promise<void> | undefined
  onHandshake((server, beganMs) => readings.record(server, beganMs, undefined))

  const poll = async (): Promise<void> => {
    polledMs = clock.monotonicMs()
    const polls = connections.map(async (connection, endpoint) => {
      const beganMs = clock.monotonicMs()
      const response = await describe(connection, space, beganMs + TIMEOUT_MS)
      if (response !== 'failed') readings.record(response, beganMs, endpoint)
      // A server that is down must not hold up the caller.
      if (!readings.isRecent()) await Promise.reject(new Error('no time yet'))
    })
    await Promise.any(polls).catch(() => undefined)
  }
  const refresh = (): Promise<void> => (polling ??= poll().finally(() => (polling = undefined)))
  const wallMs = (): number => {
    if (clock.monotonicMs() - polledMs >= SYNC_INTERVAL_MS) void refresh()
    return readings.wallMs()
  }
  let medianWait: 'pending' | 'over' = 'pending'
  const awaitsMedian = (): boolean => medianWait === 'pending' && readings.restsOnOneClock()
  const isSynced = (): boolean => !awaitsMedian() && (readings.isRecent() || readings.isUnreportedSince(polledMs))
  const refreshUntilMedian = async (): Promise<void> => {
    const untilMs = clock.monotonicMs() + MEDIAN_WAIT_MS
    for (await refresh(); awaitsMedian(); await refresh()) {
      if (clock.monotonicMs() >= untilMs) medianWait = 'over'
      else await new Promise<void>((resolve) => void clock.setTimer(MEDIAN_POLL_MS, resolve))
    }
  }

  return {
    wallMs,
    clusterMs: (atMs = wallMs()) => readings.clusterMs(atMs),
    observe: (clusterMs) => readings.observe(clusterMs),
    isSynced,
    async synced(options) {
      if (isSynced()) return
      await refreshUntilMedian()
      if (isSynced() || readings.isKnown()) return
      // No server has answered. An ordinary call waits for one, and its failure is the error that the caller expects.
      const { signal, timeoutMs } = options ?? {}
      const limits = { ...(signal && { signal }), ...(timeoutMs !== undefined && { timeoutMs }) }
      await call(
        { path: DESCRIBE_PATH, message: EMPTY, writes: false, decode: DESCRIBE_RESPONSE.decode },
        limits,
      ).catch((error: unknown) => {
        if (!(error instanceof SkeinError) || error.code !== 'unimplemented') throw error
      })
      await refreshUntilMedian()
    },
  }
}

/** Resolves with undefined for etcd, which does not implement `Describe`. */
async function describe(
  connection: Polled,
  space: string,
  deadlineMs: number,
): Promise<DescribeResponse | undefined | 'failed'> {
  return new Promise((resolve) => {
    let isEtcd = false
    const metadata = (server: unknown): Map<string, string> | undefined => {
      isEtcd = server === undefined
      // Each space has its own cluster time.
      return isEtcd ? undefined : new Map(space === 'default' ? [] : [[SPACE_METADATA, space]])
    }
    connection.call({ path: DESCRIBE_PATH, message: EMPTY, metadata, deadlineMs }, ({ status, message }) => {
      const response = status.code === GRPC_STATUS.ok ? DESCRIBE_RESPONSE.decode(message ?? EMPTY) : undefined
      resolve(response?.ok === true ? response.value : isEtcd ? undefined : 'failed')
    })
  })
}

/** What the servers have reported. Offsets are from this client's monotonic clock. */
class Readings {
  readonly #clock: Clock
  /** By endpoint, the own clocks of servers that report no median. */
  readonly #ownOffsets: (number | undefined)[]
  #offsetMs: number | undefined
  /** `expected`: a server has reported that it lacks the median so far. */
  #median: 'none' | 'expected' | 'known' = 'none'
  #readMs = Number.NEGATIVE_INFINITY
  /** When a server last answered a poll, with or without a time. */
  #answeredMs = Number.NEGATIVE_INFINITY
  #ahead: { readonly clusterMs: number; readonly atMs: number } | undefined

  constructor(clock: Clock, endpoints: number) {
    this.#clock = clock
    this.#ownOffsets = Array.from({ length: endpoints })
  }

  wallMs(): number {
    return this.#offsetMs === undefined ? this.#clock.wallMs() : this.#clock.monotonicMs() + this.#offsetMs
  }

  clusterMs(atMs: number): number {
    if (this.#ahead === undefined) return atMs
    const elapsedMs = this.#clock.monotonicMs() - this.#ahead.atMs + (atMs - this.wallMs())
    return Math.max(atMs, this.#ahead.clusterMs + elapsedMs * SLEW_RATE)
  }

  isKnown(): boolean {
    return this.#offsetMs !== undefined
  }

  /** Whether the time is a single server's, or unknown, although the servers should soon report their median. */
  restsOnOneClock(): boolean {
    return this.#median === 'expected' && (this.#ownOffsets.length === 1 || this.#offsetMs === undefined)
  }

  isRecent(): boolean {
    return this.#clock.monotonicMs() - this.#readMs < MAX_AGE_MS
  }

  /** Whether a server has answered the poll that began at `polledMs`, and that is recent. */
  isUnreportedSince(polledMs: number): boolean {
    return this.#answeredMs >= polledMs && this.#clock.monotonicMs() - polledMs < SYNC_INTERVAL_MS
  }

  observe(clusterMs: number): void {
    const isAhead = this.#offsetMs !== undefined && clusterMs - this.wallMs() >= MIN_LEAD_MS
    this.#ahead = isAhead ? { clusterMs, atMs: this.#clock.monotonicMs() } : undefined
  }

  /** `endpoint` is undefined for a handshake, where only a median counts. */
  record(response: DescribeResponse | undefined, beganMs: number, endpoint: number | undefined): void {
    const endedMs = this.#clock.monotonicMs()
    if (endpoint !== undefined) this.#answeredMs = endedMs
    if (response?.wallMs === undefined) return
    const offsetMs = response.wallMs - (beganMs + endedMs) / 2
    const errorMs = (endedMs - beganMs) / 2 + RESOLUTION_MS
    if (response.isMedian === true) {
      if (errorMs > TIMEOUT_MS) return
      this.#median = 'known'
      this.#adopt(offsetMs, errorMs)
      if (response.clusterMs !== undefined) this.observe(response.clusterMs)
    } else if (endpoint !== undefined) {
      // A server that has lost its peers must not outvote what a quorum has reported.
      if (response.lacksMedian === true && this.#median === 'known') return
      if (response.lacksMedian === true) this.#median = 'expected'
      this.#ownOffsets[endpoint] = offsetMs
      const agreed = majorityOffset(this.#ownOffsets)
      if (agreed !== undefined) this.#adopt(agreed, errorMs)
    }
  }

  /** Ignores changes within the error. Otherwise a caller that retries after `retryAfterMs` could be rejected again. */
  #adopt(offsetMs: number, errorMs: number): void {
    const changeMs = offsetMs - (this.#offsetMs ?? Number.NEGATIVE_INFINITY)
    if (changeMs > errorMs || -changeMs > errorMs + MIN_STEP_BACK_MS) this.#offsetMs = offsetMs
    this.#readMs = this.#clock.monotonicMs()
  }
}

/** The median, if a majority of all endpoints agrees with it. */
function majorityOffset(offsets: readonly (number | undefined)[]): number | undefined {
  const reported = offsets.filter((offset) => offset !== undefined).toSorted((a, b) => a - b)
  const middle = reported[Math.floor(reported.length / 2)]
  if (middle === undefined) return undefined
  const agreeing = reported.filter((offset) => Math.abs(offset - middle) < MAX_SKEW_MS).length
  return agreeing > offsets.length / 2 ? middle : undefined
}
