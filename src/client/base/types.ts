/** The client's common public types: key ranges and watches. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { Bytes } from './bytes.ts'

/** A single `key`, the range [`key`, `rangeEnd`), or a `prefix`. A `rangeEnd` of one zero byte means unbounded. */
export type Keys = {
  /** The only key, or the first key of the range. */
  readonly key?: Bytes
  /** The first key after the range. */
  readonly rangeEnd?: Bytes
  /** The keys that begin with this. It excludes `key` and `rangeEnd`. */
  readonly prefix?: Bytes
}

/** What a watch reports, and from which revision. */
export type WatchOptions = Keys & {
  /** The first revision to watch. Default: the next change. */
  readonly startRevision?: number
  /** Includes the previous value in each event. */
  readonly prevKv?: boolean
  /** Leaves out puts. */
  readonly noPut?: boolean
  /** Leaves out deletions. */
  readonly noDelete?: boolean
  /** Whether the watch fails over from a server that has lost its leader. Default: true. */
  readonly requireLeader?: boolean
  /** Cancels the watch; the iterator throws `cancelled`. */
  readonly signal?: AbortSignal
}

/** One change of a key. */
export type WatchEvent = {
  /** Whether the key was written or deleted. */
  readonly type: 'put' | 'delete'
  /** The changed key and its value. For a deletion, only the key and `modRevision` (the deleting revision) are set. */
  readonly kv: KeyValue
  /** The key's value before the change, if `prevKv` was requested and that value existed and is not compacted. */
  readonly prevKv?: KeyValue
}

/** The events of one or more consecutive revisions. A revision is never split across batches. */
export type WatchBatch = {
  /** The revision up to which the watch has reported all changes. */
  readonly revision: number
  /** The changes, oldest first. */
  readonly events: readonly WatchEvent[]
}

/**
 * A stream of event batches in revision order, each event exactly once, even across failovers. It keeps retrying during
 * an outage.
 *
 * `close` or leaving the loop closes it. It throws `compacted` if its next revision is compacted
 * (`details.compactRevision` is the first watchable one), `wrong-cluster` if the cluster was restored or recreated, and
 * permanent errors such as `permission-denied`.
 *
 * Up to about 1 MiB or 1,000 events are buffered for a slow reader. Watches of one client may share key and value
 * bytes, so do not mutate them.
 */
export interface Watch extends AsyncIterable<WatchBatch> {
  /** Resolves with the store's revision once the watch is established. Rejects if it fails or is closed before that. */
  readonly started: Promise<number>
  /** The `startRevision` with which to resume after the consumed batches. Undefined until the watch is established. */
  readonly nextRevision: number | undefined
  /** Makes the watch throw `connection-lost` if its stream breaks once it is established. @internal */
  disableFailover(): void
  /** Closes the watch; its iterator finishes without an error. */
  close(): void
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** etcd's response to a write, plus the store's revision after it. */
export type WriteResponse<Response> = Response & {
  /** The store's revision after the write. */
  readonly revision: number
}

/** The client's calls for watching keys. */
export interface WatchCalls {
  /**
   * Watches keys for changes. A watch has one iterator: a second `for await` continues where the first stopped.
   *
   * ```ts
   * for await (const { events } of client.watch({ prefix: 'user/' }))
   *   for (const { type, kv } of events) console.log(type, kv.key)
   * ```
   */
  watch(options: WatchOptions): Watch
}
