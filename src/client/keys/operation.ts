/** The type of a transaction's operations. */
import type { Compare, PutRequest, RequestOp, ResponseOp, TxnRequest } from '../../protocol/etcd/index.ts'
import type { CallOptions } from '../rpc/index.ts'

/** A transaction operation with result type `R`, built by `view.op`. */
export type Operation<R> = {
  /** The operation as etcd's message. */
  readonly request: RequestOp
  /** Converts the operation's response to its result. */
  readonly read: (response: ResponseOp | undefined) => R
  /** The space of the view that built it. @internal */
  readonly space: string
  /** The put that `request` wraps in a transaction because of `keepTtl`. @internal */
  readonly putKeepingTtl?: PutRequest
  /** A put with `keepTtl: false`, which a transaction function does not give the TTL that it has read. @internal */
  readonly removesTtl?: true
  /** For a table's `insert`, which a transaction function checks by a read, and then buffers as `put`. @internal */
  readonly insertion?: { readonly key: Uint8Array; readonly put: Operation<unknown>; readonly exists: () => Error }
  /** Completes `request` before it is sent, with what is known only then, such as the `whole` transaction. @internal */
  readonly prepare?: (options: CallOptions | undefined, whole?: TxnRequest) => Promise<void>
  /** What `prepare` has read. If these no longer hold, the commit prepares and tries again. @internal */
  readonly guards?: () => readonly Compare[]
  /** The nested transactions of the commit that cannot succeed under those guards. @internal */
  readonly excludes?: () => readonly RequestOp[]
  /** What it concerns, if others on the same must be planned with it (`shared-subjects.ts`). @internal */
  readonly subject?: OperationSubject
  /** The operations of a nested transaction without conditions, if any has a subject. @internal */
  readonly parts?: {
    readonly operations: readonly Operation<unknown>[]
    readonly read: unknown
    readonly rebuild: (operations: readonly Operation<unknown>[]) => Operation<unknown>
  }
}

/** @internal */
export type OperationSubject = {
  readonly name: string
  /** Returns an operation in place of each that has this subject. Together they act as those would in order. */
  readonly combine: (operations: readonly Operation<unknown>[]) => readonly Operation<unknown>[]
}
