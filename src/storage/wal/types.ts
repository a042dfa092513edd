/** The interface of the write-ahead log (WAL), which all Raft groups of a server share (architecture rule 6). */
import type { HistogramReader } from '../../platform/base/index.ts'
import type { GroupId, LogIndex, MemberId, Result, Term } from '../../platform/base/index.ts'

/**
 * A Raft log entry, identical to the raft module's `Entry`. Neither module imports the other; the compiler checks in
 * the replica that the types match.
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

/**
 * The compaction point of a group's log: everything up to `index` is in the engine. The WAL does not interpret
 * `config`.
 */
export type LogBase = { readonly index: LogIndex; readonly term: Term; readonly config: Uint8Array }

/** One Raft group's part of an atomic WAL append. Applied in the order base, entries, hardState. */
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
  /** The first index of each term among the uncompacted entries, oldest first. */
  readonly termRuns: readonly { readonly term: Term; readonly firstIndex: LogIndex }[]
  /** The uncompacted configuration entries, oldest first. */
  readonly configEntries: readonly LogEntry[]
}

export interface WriteAheadLog {
  /** Each Raft group's state as recovered when the WAL was opened. */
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
  /** The size above which groups should retain no more entries than they must. It follows the free disk. */
  budgetBytes(): number
  /** The size of its files. Cheap, unlike `stats`. */
  sizeBytes(): number
  /**
   * Deletes all present segments, after relocating their live entries, so that no file has an entry that was compacted
   * before the call. Failures: disk-full, stopping, and errors of the disk.
   */
  purge(done: (result: Result<void>) => void): void
  /** Durably removes a Raft group and its entries from the WAL. */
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
    /** Histogram of the time to write and sync a WAL batch. */
    readonly syncSeconds: HistogramReader
    /** Histograms of entries and bytes per WAL batch. */
    readonly batchEntries: HistogramReader
    readonly batchBytes: HistogramReader
  }
  /**
   * Completes all requested writes, unless the disk is full, then writes a final sync marker and closes the WAL.
   * Nothing may be appended afterwards.
   */
  close(done: () => void): void
}

export type LogOptions = {
  readonly directory: string
  /** Size at which the WAL rotates to a new segment file. */
  readonly segmentBytes: number
  /** The WAL's share of the disk, given its size. A small one also shortens the segments. Default: no limit. */
  readonly budgetBytes?: (sizeBytes: number) => number
  /** How long an idle WAL waits before writing the marker that records its last batch as synced. */
  readonly markerDelayMs: number
  /** Interval at which a WAL write is retried while the disk is full. */
  readonly fullRetryMs: number
  /** Called with true when the disk is full, and with false once the waiting batch is durable. */
  readonly onFull: (full: boolean) => void
  /** Called with the outcome of each attempt to free a segment. A failed one is retried. */
  readonly onReclaim?: (work: 'clean-wal' | 'remove-wal-segments', result: Result<unknown>) => void
}
