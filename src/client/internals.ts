/** What adapters in this package need of a client beyond its public interface. */
import type { CallOptions } from './rpc/index.ts'
import type { ClientEnvironment } from './base/wait-scope.ts'

/** Makes one RPC by calling `attempt`, perhaps repeatedly. */
export type Persist = <T>(attempt: (limits: CallOptions) => Promise<T>, isIdempotent: boolean) => Promise<T>

export type ClientInternals = {
  readonly world: ClientEnvironment
  readonly space: string
  readonly closed: AbortSignal
  /** The option of that name, if the application has set it. */
  readonly timeoutMs: number | undefined
  /** Creates replacements for the client's key calls, whose RPCs all go through `persist`. */
  readonly keyCallsWith: (persist: Persist) => object
  /** The cluster's time. */
  readonly time: {
    wallMs(): number
    clusterMs(): number
    isSynced(): boolean
    synced(limits?: CallOptions): Promise<void>
  }
  /** Resolves when the queue may have a job, or the signal aborts. */
  readonly awaitJob: (queue: Uint8Array, signal: AbortSignal) => Promise<void>
  /** State that the adapters of one client share. */
  readonly shared: Map<symbol, unknown>
}

/** A property of the client's `txn` function, so that shallow copies of the client keep it. */
const INTERNALS: unique symbol = Symbol.for('skein.internals')

export function attachInternals({ txn }: { readonly txn: object }, internals: ClientInternals): void {
  Object.assign(txn, { [INTERNALS]: internals })
}

/** Undefined for anything but a client, of any copy of the package. */
export function internalsOf(client: unknown): ClientInternals | undefined {
  return (client as { readonly txn?: { readonly [INTERNALS]?: ClientInternals } } | undefined)?.txn?.[INTERNALS]
}

/** Reports an adapter's worker to an embedded store's life cycle. The adapter calls the result when it closes. */
export type TrackWorker = (
  queue: string,
  worker: { readonly setRetired: (isRetired: boolean) => void; readonly drain: (withinMs: number) => Promise<void> },
) => () => void

const TRACK_WORKER: unique symbol = Symbol.for('skein.trackWorker')

export function withWorkerTracking<T extends object>(client: T, track: TrackWorker): T {
  return { ...client, [TRACK_WORKER]: track }
}

export function workerTrackingOf(client: object): TrackWorker | undefined {
  return (client as { readonly [TRACK_WORKER]?: TrackWorker })[TRACK_WORKER]
}
