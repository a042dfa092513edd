/** The options of `Skein.start`, and the server that it returns. */
import type { Client, ClientOptions, WaitOptions } from '../../client/index.ts'
import type { ServerOptions, ServerStatus } from '../../cluster/member/index.ts'

/** The options of `Skein.start` for a member of a cluster. */
export type StartOptions = Omit<
  ServerOptions,
  | 'listeners'
  | 'isEmbedded'
  | 'foundsByMajority'
  | 'isGuest'
  | 'floorLevel'
  | 'sharing'
  | 'onEmptyDirectory'
  | 'archiveHooks'
  | 'drainForMs'
  | 'ownClientKey'
> & {
  /**
   * True runs the server in a worker thread, so that a blocked event loop cannot delay heartbeats and cause elections.
   * False runs it in this thread, which saves a second heap. Default: a worker thread, unless Skein was bundled and
   * the worker's file is missing.
   *
   * Only a server in this thread adds spans to the application's traces, since workers cannot reach its tracer
   * provider.
   */
  readonly thread?: boolean
  /** Options of `server.client`, such as `auth`. Default: the cluster's addresses as endpoints, and the server's `tls`. */
  readonly client?: Partial<ClientOptions>
  /**
   * Lets a server with an empty directory replace the member of its name, which has lost its disk. That needs a quorum
   * of servers that have kept theirs. Default: false.
   */
  readonly replaceLostDisk?: boolean
  /**
   * Makes `ready` wait until `skein restore --whole-cluster` has finished in this cluster, so that the application does
   * not write first. Default: false.
   */
  readonly awaitRestore?: boolean
  /** Accepts that a production store is erased with its container, as for a cache. Default: false. */
  readonly allowEphemeral?: boolean
  /** Skein always refuses the mistakes that it detects, so this can only be true. Default: true. */
  readonly strict?: true
}

/**
 * Options for a single-node cluster. Defaults: name S1, address 127.0.0.1:7701. The cluster key, which servers need to
 * join later, is stored in the file `cluster-key` in the data directory.
 */
export type SingleServerOptions = Pick<StartOptions, 'dataDirectory'> & Partial<Omit<StartOptions, 'cluster' | 'join'>>

/** A server that runs inside this process. */
export interface EmbeddedServer extends ServerHandle {
  /**
   * A client for the cluster that prefers this server and fails over to the other configured ones. It connects on first
   * use, and `stop` closes it.
   */
  readonly client: Client
  /**
   * Resolves once a quorum is up and this server knows its leader. Until then, calls can fail at once with `no-leader`.
   * Rejects with `timed-out`, `cancelled`, `wrong-instance` if its directory is empty or outdated, `wrong-cluster` if
   * it would found a second cluster, or `stopping` if it stops
   * first.
   *
   * ```ts
   * const server = await Skein.start({ name: 'S1', dataDirectory: 'data' })
   * await server.ready({ timeoutMs: 60_000 })
   * ```
   */
  ready(options?: ReadyOptions): Promise<void>
  /**
   * Waits like `ready({ featureLevel: true })`, and runs `steps`. After a transient error, as in an election, it runs
   * them again, so they must be idempotent. `timeoutMs` and `signal` end the waiting, but not a run.
   *
   * ```ts
   * const server = await Skein.start({ dataDirectory: 'data' })
   * await server.setUp(() => server.client.buckets.create('documents'))
   * ```
   */
  setUp(steps: () => unknown, options?: WaitOptions): Promise<void>
  /** Aborted when the server stops. */
  readonly signal: AbortSignal
  /**
   * Checks what `/readyz` checks, for the application's own readiness probe: the server has a leader and its vote, and
   * has caught up. One that has joined also waits until spaces and objects have their replicas.
   *
   * ```ts
   * const server = await Skein.start({ dataDirectory: 'data' })
   * const { isReady, reason } = await server.readiness()
   * ```
   */
  readiness(): Promise<Readiness>
  /**
   * Closes `client`, transfers leadership, flushes to disk and stops. Emits a `warning` if that costs a space its quorum.
   *
   * ```ts
   * const server = await Skein.start({ dataDirectory: 'data' })
   * await server.stop({ keepQuorum: true, timeoutMs: 20_000 }).catch(() => server.stop())
   * ```
   */
  stop(options?: ServerStopOptions): Promise<void>
  /**
   * Leaves the cluster for good: moves this server's replicas away, removes the member and stops. If it rejects, as with
   * `unhealthy-cluster` or `timed-out`, the server stays a member and keeps running.
   *
   * ```ts
   * const server = await Skein.start({ dataDirectory: 'data' })
   * await server.leave({ timeoutMs: 600_000 })
   * ```
   */
  leave(options?: WaitOptions): Promise<void>
}

/** The options of `server.ready`. */
export type ReadyOptions = WaitOptions & {
  /**
   * Also waits until an old store has risen to the floor, and a new cluster to its highest feature level, which needs
   * every server to have started once. An unfinished upgrade is not waited for. Default: false.
   */
  readonly featureLevel?: boolean
}

/** The result of `server.readiness`. */
export type Readiness = {
  /** Whether this instance should get traffic, and a rolling deploy may continue. */
  readonly isReady: boolean
  /** Why it is not ready. */
  readonly reason?: string
}

/** The options of `server.stop`. */
export type ServerStopOptions = WaitOptions & {
  /**
   * First waits until every space keeps its quorum, and objects two replicas, without this server. Servers that wait like
   * this stop one at a time. After `timeoutMs` or an abort, `stop` rejects and the server keeps running. Default: false.
   */
  readonly keepQuorum?: boolean
}

/** A running embedded server, without the `client` of `EmbeddedServer`. */
export interface ServerHandle {
  /** The address at which clients and members connect: `HOST:PORT`. */
  readonly address: string
  /** The server's status, up to 100 ms old if it runs in a worker thread. After it stops, the last known status. */
  status(): ServerStatus
  /** Transfers leadership, flushes to disk and stops. Resolves at once if the server has already failed. */
  stop(): Promise<void>
  /** The same as `stop`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}
