/** Request and event types of watches on a CRDT replica. */
import type { Failure } from '../../platform/base/index.ts'
import type { CrdtEntry, VersionVector } from '../../protocol/wire/index.ts'

export type WatchSpec = {
  /** Watched key prefixes. None may be a prefix of another. */
  readonly prefixes: readonly Uint8Array[]
  /**
   * Version vector to resume the watch from, as last received from any replica. If undefined, start at the next change.
   */
  readonly after: VersionVector | undefined
  /** Whether the watch first sends all existing CRDT entries under its prefixes. */
  readonly withExisting: boolean
}

export type WatchUpdate = {
  /** Current values of the changed CRDT entries. An entry without values was removed. */
  readonly cells: readonly CrdtEntry[]
  /** Version vector from which the watch can resume on any replica. Undefined if more entries must follow first. */
  readonly vector: VersionVector | undefined
  /** True if the watch was reset: earlier events are void, and all existing entries follow. */
  readonly isReset: boolean
  /** Current time on the replica's TTL clock. */
  readonly nowMs: number
}

export interface WatchSink {
  /** Delivers watch events. Returns false for backpressure: no more are sent until `Watching.resume`. */
  deliver(update: WatchUpdate): boolean
  /** Closes the watch because the replica is closing. */
  end(why: Failure): void
}

export interface Watching {
  /** Resumes the delivery of watch events after backpressure (`WatchSink.tell` returned false). */
  resume(): void
  close(): void
}
