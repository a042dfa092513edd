/** The options of `Skein.open`, and the handle that it returns. */
import type { Client, WaitOptions } from '../../../client/index.ts'
import type { Readiness, StartOptions } from '../types.ts'

/** The options of `Skein.open`: those of `Skein.start`, of which a single server needs only `dataDirectory`. */
export type OpenOptions = Pick<StartOptions, 'dataDirectory'> &
  Partial<StartOptions> & {
    /**
     * The time that a stop may take, which is that from the platform's signal to its SIGKILL. Default: pm2's
     * `kill_timeout` or 1,600, 5,000 on Fly.io, 30,000 on Kubernetes, and otherwise 10,000.
     */
    readonly gracePeriodMs?: number
    /** Whether `start` handles SIGTERM and SIGINT. If false, call `stop` yourself. Default: true. */
    readonly handleSignals?: boolean
    /**
     * Promises that no other process opens the directory, not even in a deploy. Needed where the directory lock cannot
     * exclude one, as in some shared folders of virtual machines. Default: false.
     */
    readonly singleProcess?: boolean
  }

/** The options of `Skein.open` for a test. */
export type TemporaryOptions = Omit<OpenOptions, 'dataDirectory' | 'cluster' | 'join' | 'backup' | 'singleProcess'> & {
  /**
   * Opens a new, empty store, which `stop` or the exit of the process deletes. It has no port without `listen`, and
   * handles no signals without `handleSignals`.
   */
  readonly temporary: true
}

/** An application's store, which this process or another one on the same directory serves. */
export interface OpenedSkein {
  /** Its first request opens the store. Its workers and repeated jobs wait for `start`. */
  readonly client: Client
  /** Aborted when the stop begins, or this handle is released. End your own streams and timers with it. */
  readonly signal: AbortSignal
  /**
   * Runs `hook` once `start` was called and the store is ready, after the earlier hooks. It must be idempotent: it runs
   * in each process, and again after a transient error or a hot reload. Before that, and at the stop, its signal aborts,
   * and Skein calls the function that it returned, or the `close` of its result. A stop does that after jobs and requests.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * skein.onStart(() => skein.client.buckets.create('documents'))
   * ```
   */
  onStart(hook: (signal: AbortSignal) => unknown): void
  /**
   * The same with a name, which identifies the hook across hot reloads and bundles, and in warnings. Under Next.js, Nuxt
   * and Vite, a hook must have one.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * skein.onStart('documents bucket', () => skein.client.buckets.create('documents'))
   * ```
   */
  onStart(name: string, hook: (signal: AbortSignal) => unknown): void
  /**
   * Runs `hook` during the stop, which waits for it within the grace period. The client still works.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * skein.onDrain(() => skein.client.counter('stops').add())
   * ```
   */
  onDrain(hook: () => unknown): void
  /**
   * The same with a name, as for `onStart`.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * skein.onDrain('count stops', () => skein.client.counter('stops').add())
   * ```
   */
  onDrain(name: string, hook: () => unknown): void
  /**
   * Opens the store, handles stop signals, waits for a quorum and an awaited restore, and runs the `onStart` hooks. From
   * now on this process takes over when the one that runs the server exits. Idempotent, and does nothing during a build.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * await skein.start()
   * ```
   */
  start(): Promise<void>
  /**
   * Stops the store in order, as a signal does, if this handle has called `start` or is the process's last. Otherwise it
   * releases this handle: its workers, streams and hooks end, and the store stays open for the others.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * await skein.client.put('greeting', 'hello')
   * await skein.stop()
   * ```
   */
  stop(): Promise<void>
  /**
   * For the application's readiness probe: `start` has finished, no stop has begun, and the server passes `/readyz`.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * const { isReady, reason } = await skein.readiness()
   * ```
   */
  readiness(): Promise<Readiness>
  /**
   * Opens the store, and returns its server's `HOST:PORT`, and whether this process runs it. The process then stays alive
   * until `stop`.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * const { address, isLocal } = await skein.server()
   * ```
   */
  server(): Promise<{ readonly address: string; readonly isLocal: boolean }>
  /**
   * Removes the server from its cluster, as `EmbeddedServer.leave` does, and stops. Only the process that runs it may.
   *
   * ```ts
   * const skein = Skein.open({ dataDirectory: 'data' })
   * await skein.leave({ timeoutMs: 600_000 })
   * ```
   */
  leave(options?: WaitOptions): Promise<void>
  /** The same as `stop`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}
