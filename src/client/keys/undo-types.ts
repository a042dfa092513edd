/** The options and results of `client.undo`. */
import type { CallOptions, Keys } from '../types.ts'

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
    /** Also reverts keys that had or have a lease. A key keeps its current lease; an expired one does not return. */
    readonly includeLeased?: boolean
    /** Called for each key that differs, once its outcome is known. */
    readonly onKey?: (key: UndoneKey) => void
  }

export type UndoneKey = {
  readonly key: Uint8Array
  /** What reverting the key takes. */
  readonly action: 'create' | 'change' | 'delete'
  /** `conflict`: the key changed after `untilRevision`. `leased`: skipped without `includeLeased`. */
  readonly outcome: 'reverted' | 'conflict' | 'leased'
}

export type UndoResult = {
  /** The revision that the keys were reverted to. */
  readonly revision: number
  readonly untilRevision: number
  /** The revision at which the undo started. Undoing to it reverses the undo. */
  readonly revisionBefore: number
  readonly reverted: number
  /** The keys that were left alone, because they changed after `untilRevision`. */
  readonly conflicts: readonly Uint8Array[]
  /** The number of keys that were skipped because of a lease. */
  readonly leased: number
  /** Whether reverted keys look like a queue's, whose completed jobs would then run again. */
  readonly hasJobs: boolean
}
