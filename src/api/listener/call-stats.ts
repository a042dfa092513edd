/**
 * Counts client writes and reads for the server's metrics history. A forwarded call is counted by the server that the
 * client is connected to.
 */
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { AVAILABLE_PATHS, DEVICE_PATHS, DO_PATH, LATENCY_BOUNDS_MS, INDEX_PATHS } from '../../protocol/wire/index.ts'

export type CallKind = 'writes' | 'reads'

const KINDS: ReadonlyMap<string, CallKind> = new Map([
  ...['Put', 'DeleteRange', 'Txn'].map((method) => [`/etcdserverpb.KV/${method}`, 'writes'] as const),
  ...[DO_PATH, AVAILABLE_PATHS.write, DEVICE_PATHS.push].map((path) => [path, 'writes'] as const),
  ...['/etcdserverpb.KV/Range', AVAILABLE_PATHS.read, INDEX_PATHS.query, INDEX_PATHS.select].map(
    (path) => [path, 'reads'] as const,
  ),
])

/** Latency above which a call counts as slow. */
const SLOW_MS = 128
/** gRPC codes that indicate a server fault rather than a client error. */
const FAULTS: ReadonlySet<number> = new Set([
  GRPC_STATUS.unknown,
  GRPC_STATUS.deadlineExceeded,
  GRPC_STATUS.resourceExhausted,
  GRPC_STATUS.internal,
  GRPC_STATUS.unavailable,
  GRPC_STATUS.dataLoss,
])

/** Statistics of the calls completed since the last `take`. */
export type CallStatsSample = {
  /** Number of calls that succeeded. */
  readonly done: number
  readonly failed: number
  readonly slow: number
  /** Total latency of all calls, including failed ones. */
  readonly ms: number
  readonly longestMs: number
  /** Number of calls in each bucket of `LATENCY_BOUNDS_MS`, including failed ones. */
  readonly buckets: readonly number[]
}

const [DONE, FAILED, SLOW, MS, MAX_MS, BUCKETS] = [0, 1, 2, 3, 4, 5] as const

/** Allocation-free call statistics. */
export class CallStats {
  /** The counters, in a typed array because V8 allocates on each update of a float field. */
  readonly #cells = new Float64Array(BUCKETS + LATENCY_BOUNDS_MS.length + 1)

  ended(code: number, tookMs: number): void {
    if (code === GRPC_STATUS.ok) this.#add(DONE, 1)
    else if (FAULTS.has(code)) this.#add(FAILED, 1)
    if (tookMs > SLOW_MS) this.#add(SLOW, 1)
    this.#add(MS, tookMs)
    if (tookMs > (this.#cells[MAX_MS] as number)) this.#cells[MAX_MS] = tookMs
    let bucket = 0
    while (bucket < LATENCY_BOUNDS_MS.length && tookMs > (LATENCY_BOUNDS_MS[bucket] as number)) bucket++
    this.#add(BUCKETS + bucket, 1)
  }

  take(): CallStatsSample {
    const [done = 0, failed = 0, slow = 0, ms = 0, longestMs = 0, ...buckets] = this.#cells
    this.#cells.fill(0)
    return { done, failed, slow, ms, longestMs, buckets }
  }

  #add(index: number, more: number): void {
    this.#cells[index] = (this.#cells[index] as number) + more
  }
}

export type CallStatsByKind = Readonly<Record<CallKind, CallStats>>

/** Returns the statistics for a method, or undefined if it is neither a write nor a read. */
export function callStatsOf(path: string, callStats: CallStatsByKind): CallStats | undefined {
  const kind = KINDS.get(path)
  return kind && callStats[kind]
}
