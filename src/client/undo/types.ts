/** The options and results of `client.undo`. */
import type { CallOptions } from '../rpc/index.ts'
import type { Keys } from '../base/types.ts'

/** Needs `key` or `prefix`, and one of `since`, `withinMs` and `revision`. `timeoutMs` applies to each request. */
export type UndoOptions = Keys &
  CallOptions & {
    /** Undoes the changes after this time: those that `history` lists for it. */
    readonly since?: Date
    /** Undoes the changes of the last this many milliseconds, by the servers' clocks. */
    readonly withinMs?: number
    /** Undoes the changes after this revision. */
    readonly revision?: number
    /** Keys that changed after this revision keep their values. Default: the revision at which the undo starts. */
    readonly untilRevision?: number
    /** Reports what would be reverted, and writes nothing. */
    readonly dryRun?: boolean
    /** Also reverts keys that had or have a lease. A key gets its old lease back, if that still exists. */
    readonly includeLeased?: boolean
    /** Called for each key that differs, once its outcome is known. */
    readonly onKey?: (key: UndoneKey) => void
  }

/** What an undo did, or would do, with one key. */
export type UndoneKey = {
  /** The key. */
  readonly key: Uint8Array
  /** What reverting the key takes. */
  readonly action: 'create' | 'change' | 'delete'
  /**
   * - `conflict`: the key, another key of its job, or the limits of its queue changed after `untilRevision`, or
   *   another record has one of its unique values.
   * - `leased`: skipped without `includeLeased`.
   * - `held`: skipped, because it is a lock, a claim or a job that a running process holds.
   * - `failed`: it could not be reverted, for `reason`.
   */
  readonly outcome: 'reverted' | 'conflict' | 'leased' | 'held' | 'failed'
  /** Why the key could not be reverted, if it `failed` or would be a duplicate. */
  readonly reason?: string
  /** The value was reverted, but its old lease no longer exists. The key keeps its current one, or never expires. */
  readonly withoutLease?: boolean
}

/** A group of a queue with `groups.concurrency: 1`, whose jobs may run out of order after an undo. */
export type ReorderedGroup = {
  /** The queue's name. */
  readonly queue: string
  /** The group's name. */
  readonly group: string
}

/** The result of `undo`. */
export type UndoResult = {
  /** The revision that the keys were reverted to. */
  readonly revision: number
  /** The last revision whose changes were reverted. */
  readonly untilRevision: number
  /** The revision at which the undo started. Undoing to it reverses the undo. */
  readonly revisionBefore: number
  /** False if the servers refused to pin `revision`, so that a compaction may remove it before a second run. */
  readonly isPinned: boolean
  /** The number of reverted keys. */
  readonly reverted: number
  /** The keys that were left alone, because they changed after `untilRevision`, or would be duplicates. */
  readonly conflicts: readonly Uint8Array[]
  /** The number of keys that were skipped because of a lease. */
  readonly leased: number
  /** The number of keys that were skipped because a running process holds them. */
  readonly held: number
  /** The reverted keys whose old lease no longer exists. */
  readonly withoutLease: readonly Uint8Array[]
  /** The keys that could not be reverted, each with its reason. */
  readonly failed: readonly UndoneKey[]
  /** The strictly ordered groups whose jobs may run in another order than they had at `revision`. */
  readonly reordered: readonly ReorderedGroup[]
  /** Whether reverted keys look like a queue's, whose completed jobs would then run again. */
  readonly hasJobs: boolean
}
