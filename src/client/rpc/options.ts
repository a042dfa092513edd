/** The options of a client and of a single call. */
import type { SkeinError } from '../../platform/base/index.ts'
import type { Address, TlsOptions } from '../../platform/world/index.ts'
import type { UserOptions } from './credentials.ts'
import type { HedgeOptions } from './hedging.ts'

/** The options of `Skein.connect`. */
export type ClientOptions = {
  /**
   * One or more servers as `HOST:PORT`. Calls are load-balanced by latency, and a failing server is skipped until it
   * recovers.
   */
  readonly endpoints: readonly Address[]
  /**
   * The default timeout per call. When it passes, a read fails and a write's outcome is unknown. Default: 10,000. Waits
   * for a lock, leadership, barrier, job or result have only their own `timeoutMs`.
   */
  readonly timeoutMs?: number
  /** TLS settings as PEM: `ca` for a private CA, `cert` and `key` for mTLS. Default: no TLS. */
  readonly tls?: TlsOptions
  /**
   * User name and password, for clusters with authentication enabled. Give `tls` as well: without it they are sent in
   * plain text. Default: none.
   */
  readonly auth?: UserOptions
  /**
   * The client key, from `skein auth key`. Until users or mTLS are enabled, a client needs it unless it runs on the
   * server's machine, as the server's user. Default: none.
   */
  readonly key?: string | undefined
  /**
   * Whether to retry a write with an unknown outcome, which Skein deduplicates. Default: true.
   * If false, and always on etcd, the call rejects with `outcome-unknown` at once.
   */
  readonly resendWrites?: boolean
  /**
   * Hedges slow reads by also sending them to a second server: after the p95 latency if true, or after `afterMs`. At
   * most one read in ten is hedged. Default: false.
   */
  readonly hedgeReads?: HedgeOptions
  /**
   * Dials the leader of a space or shard that no endpoint leads, unless all endpoints have a replica, and uses the
   * endpoints while it cannot be reached. Turn it off if all calls must pass a proxy. Default: true.
   */
  readonly dialLeaders?: boolean
  /**
   * Called after every unary call (not watches or keep-alives), for metrics and logs. Default: none.
   *
   * ```ts
   * onCall: ({ method, durationMs, error }) =>
   *   histogram.observe({ method, code: error?.code ?? 'ok' }, durationMs / 1_000)
   * ```
   */
  readonly onCall?: (report: CallReport) => void
  /** Skein always refuses the mistakes that it detects, so this can only be true. Default: true. */
  readonly strict?: true
  /**
   * The name of this client in `skein lock list` and in lists of active jobs: one line of at most 100 characters. The
   * default names the service, the host and the process, for instance `shop-7 (pid 41)`.
   */
  readonly name?: string
  /** gRPC metadata for every call, such as `skein-space`. Default: none. */
  readonly metadata?: Readonly<Record<string, string>>
}

/** The report that `onCall` receives for each call. */
export type CallReport = {
  /** The gRPC method, such as `KV/Put`. */
  readonly method: string
  /** The call's total duration, including retries. */
  readonly durationMs: number
  /** The call's error, or undefined if it succeeded. Its `code` makes a good metric label. */
  readonly error: SkeinError | undefined
}

/** The deadline and cancellation of one call. */
export type CallOptions = {
  /** The timeout for the whole call, including retries. Overrides the client's. */
  readonly timeoutMs?: number
  /**
   * Cancels the call. It rejects with `cancelled`, or with `outcome-unknown` if a write may have reached a server. The
   * error's `cause` is the signal's reason.
   */
  readonly signal?: AbortSignal
}

/** The options of a read. */
export type ReadOptions = CallOptions & {
  /**
   * Makes a lease read: the leader skips the quorum round trip. It is linearizable as long as no server's monotonic
   * clock runs over 20% slower than another's. If the leader's clock stops (a suspended VM), reads may be stale for up
   * to two seconds afterwards. Writes and transaction compares never depend on clocks.
   */
  readonly trustClocks?: boolean
}
