/** Types of the sync protocol between offline clients and a replica. */
import type { Result } from '../../platform/base/index.ts'
import type { Dot } from '../../protocol/wire/index.ts'
import type { Operation } from './draft.ts'

export type OfflineOperation = {
  readonly operation: Exclude<Operation, { readonly type: 'end' }>
  /**
   * Causal context: the dots the offline client had observed, and (`own`) indexes of earlier operations in this batch.
   */
  readonly seen: readonly Dot[]
  readonly own: readonly number[]
  /** If set, the replica rejects this offline write with this message. */
  readonly refusal?: string | undefined
}

export type OfflineBatch = {
  readonly device: Uint8Array
  readonly person: string
  readonly number: number
  readonly digest: Uint8Array
  /** Incarnation token of the replica this request was built for. Undefined if that server is no longer a member. */
  readonly door: bigint | undefined
  /** The offline client's attempt counter. A retransmitted request keeps its number. */
  readonly attempt: number
  readonly operations: readonly OfflineOperation[]
}

export type OfflineBatchResult =
  | {
      readonly type: 'taken'
      readonly results: readonly { readonly name?: Dot; readonly refusal?: string }[]
      /**
       * True if the space has other replicas, but none is known to have this write batch and the client's earlier ones.
       */
      readonly isAlone: boolean
    }
  /**
   * The replica has not applied this attempt at the write batch and never will. `known` is the client's last batch
   * number known here; `isWhole` means that no other replica knows a later one.
   */
  | {
      readonly type: 'behind'
      readonly known: number
      readonly isWhole: boolean
      /**
       * Dots of writes that the offline client had observed and this replica lacks. If `isWhole`, they were lost with a
       * disk.
       */
      readonly lacking: readonly Dot[]
    }
  /** Another offline client has the same id: one was restored from the other's backup, or belongs to another user. */
  | { readonly type: 'copied' }

export interface OfflineClients {
  /**
   * Random token of this replica's incarnation, sent with each write batch. A mismatch means that the batch may have
   * been applied before a restart.
   */
  readonly door: bigint
  /**
   * Applies an offline client's write batch once. Failures: `stale` if needed peers are unreachable, and those of
   * `Writes.add`.
   */
  push(batch: OfflineBatch, deadlineMs: number, done: (response: Result<OfflineBatchResult>) => void): void
}
