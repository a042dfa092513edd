/** The public `Client` interface. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { AvailableSpace } from './available/available.ts'
import type { CoordinationCalls } from './coordination-calls.ts'
import type { BucketCalls } from './buckets.ts'
import type { ObjectCalls } from './objects/types.ts'
import type { TransactCalls } from './keys/transact/types.ts'
import type { MemberCalls } from './members.ts'
import type { ScalingCalls } from './scaling.ts'
import type { ServerCalls } from './server-calls.ts'
import type { SpaceCalls } from './spaces.ts'
import type { StoreCalls } from './store-calls/store-calls.ts'
import type { TableCalls } from './tables/types.ts'
import type { UndoOptions, UndoResult } from './undo/types.ts'
import type { UserCalls } from './users.ts'
import type { ShardedSpace } from './sharded/sharded-space.ts'
import type { IndexCalls } from './keys/indexes/types.ts'

/**
 * A client of Skein, a replicated store for an application's records, jobs and files. Start with `table`, `queue`,
 * `transact`, `bucket` and `lock`. Beneath them are etcd's calls on keys, which take bytes or UTF-8 strings and return
 * bytes; `with` returns a typed view of those.
 *
 * Methods reject with `SkeinError`; if `retryable` is true, the call may succeed later. After `outcome-unknown` or
 * `timed-out`, a write may or may not be applied. Reads, and writes that certainly had no effect, fail over to the
 * other endpoints first.
 *
 * ```ts
 * const { client } = Skein.open({ dataDirectory: './data' }) // or Skein.connect, for a separate cluster
 * await client.table('orders').put('7', { status: 'paid' })
 * ```
 */
export interface Client
  extends
    StoreCalls,
    TransactCalls,
    IndexCalls,
    TableCalls,
    CoordinationCalls,
    MemberCalls,
    ServerCalls,
    SpaceCalls,
    BucketCalls,
    ObjectCalls {
  /**
   * Returns the client for a strong space, which closes with this one. Its calls reject with `space-unknown` if the
   * space does not exist.
   */
  space(name: string): Client
  /**
   * Returns an available space: CRDTs that stay readable and writable during a network partition. Its calls reject with
   * `space-kind` if the space is strong.
   *
   * ```ts
   * const carts = client.space('carts', { kind: 'available' })
   * await carts.set('ann').add('book')
   * ```
   */
  space(name: string, options: { readonly kind: 'available' }): AvailableSpace
  /**
   * Returns a sharded space, which can outgrow one server. Its calls reject with `space-kind` if the space is not
   * sharded.
   *
   * ```ts
   * const users = client.space('users', { kind: 'sharded' })
   * await users.put('ann/profile', 'Ann')
   * ```
   */
  space(name: string, options: { readonly kind: 'sharded' }): ShardedSpace
  /**
   * Reverts keys to their values at an earlier time or revision, with compare-and-swap. It is not atomic. A key that
   * changes meanwhile is left alone and listed in `conflicts`. A queue's keys are reverted job by job.
   *
   * ```ts
   * const { reverted, conflicts } = await client.undo({ prefix: 'config/', withinMs: 600_000 })
   * ```
   */
  undo(options: UndoOptions): Promise<UndoResult>
  /** Reads how many servers are needed, and sets the scaling policy. */
  readonly scaling: ScalingCalls
  /** Manages users, roles and authentication. */
  readonly users: UserCalls
  /**
   * Closes all connections and watches, and stops renewing leases. In-flight calls reject with `connection-lost` or
   * `outcome-unknown`.
   */
  close(): void
  /** The same as `close`, for `await using client = Skein.connect(…)`. */
  [Symbol.asyncDispose](): Promise<void>
}
