/** The interface of the write-ahead log (WAL), which all Raft groups of a server share (architecture rule 6). */
import type { HistogramReader } from '../../platform/base/index.ts'
import type { GroupId, LogIndex, MemberId, Result, Term } from '../../platform/base/index.ts'

/**
 * The same as raft's Entry. Neither folder imports the other; the compiler checks in the replica that both types fit.
 */
export type LogEntry = {
  readonly index: LogIndex
  readonly term: Term
  readonly type: 'normal' | 'config'
  readonly data: Uint8Array
}

export type LogHardState = {
  readonly term: Term
  readonly vote: MemberId | undefined
  readonly commit: LogIndex
  readonly promiseMs?: number
}

/** The beginning of a group's log. Everything up to `index` is in the engine. The log does not interpret `config`. */
export type LogBase = { readonly index: LogIndex; readonly term: Term; readonly config: Uint8Array }

/** One group's part of a batch. It is applied in the order base, entries, hardState. */
export type LogWrite = {
  readonly group: GroupId
  /** Discards all entries of the group and restarts its log here, for a new group or a received snapshot. */
  readonly base?: LogBase
  /** Consecutive entries. Existing entries from `entries[0].index` on are truncated first. */
  readonly entries?: readonly LogEntry[]
  readonly hardState?: LogHardState
}

/** The state of one group after recovery. */
export type RecoveredGroup = {
  readonly group: GroupId
  readonly base: LogBase
  readonly hardState: LogHardState
  readonly lastIndex: LogIndex
  /** Runs of equal term above the base, oldest first. */
  readonly termRuns: readonly { readonly term: Term; readonly firstIndex: LogIndex }[]
  /** Entries of type 'config' above the base, oldest first. */
  readonly configEntries: readonly LogEntry[]
}

export interface WriteAheadLog {
  /** All groups in the log, as they were when it was opened. */
  readonly recovered: readonly RecoveredGroup[]
  /**
   * Appends `writes` atomically and calls `done`, in call order, once they are durable. Appends during a sync share the
   * next batch, up to 8 MiB. On a full disk the batch is retried until there is space (see `onFull`); other disk errors
   * go to `world.fail`. A gap or unknown group throws synchronously. Do not modify `writes` before `done`. The queue is
   * unbounded: callers limit each group's writes, and `stats().waitingBytes` shows the total.
   */
  append(writes: readonly LogWrite[], done: () => void): void
  /**
   * Reads the durable entries [from, through] of a group: the first one, and more while they fit into `maxBytes`. All
   * of them belong to one history, even if entries are replaced during the read. Failure: `compacted` if the log does
   * not contain `from`, because it is not above the base or is beyond the end.
   */
  read(
    group: GroupId,
    from: LogIndex,
    through: LogIndex,
    maxBytes: number,
    done: (result: Result<readonly LogEntry[]>) => void,
  ): void
  /**
   * Marks entries up to `base.index` (at most the group's last index) as garbage. Written with the next batch or sync
   * marker. A segment is deleted once no group needs it.
   */
  compact(group: GroupId, base: LogBase): void
  /** Removes a group and its entries. */
  removeGroup(group: GroupId, done: () => void): void
  /** Metrics. Counters start when the WAL is opened. */
  stats(): {
    readonly sizeBytes: number
    readonly segments: number
    readonly batches: number
    readonly syncs: number
    readonly entries: number
    /** Bytes of appends that are not durable yet. */
    readonly waitingBytes: number
    readonly full: boolean
    /** The time that writing and syncing a batch took. */
    readonly syncSeconds: HistogramReader
    /** The number of entries and the size of each batch. */
    readonly batchEntries: HistogramReader
    readonly batchBytes: HistogramReader
  }
  /**
   * Completes all requested writes, unless the disk is full, then writes a last marker and closes the log. Nothing may
   * be appended afterwards.
   */
  close(done: () => void): void
}

export type LogOptions = {
  readonly directory: string
  /** The size at which a segment is finished and a new one begins. */
  readonly segmentBytes: number
  /** How long an idle WAL waits before writing the marker that records its last batch as synced. */
  readonly markerDelayMs: number
  /** Retry interval while the disk is full. */
  readonly fullRetryMs: number
  /** Called with true when the disk is full, and with false once the waiting batch is durable. */
  readonly onFull: (full: boolean) => void
}
