/** The handle of an acquired lock or leadership, and its release. */
import { failure, SkeinError, text, DEFAULT_TTL_SECONDS } from '../../platform/base/index.ts'
import { checkOperations, type Comparison, type Operation, type ResultsOf } from '../keys/transaction.ts'
import { isTransient, type HolderLease } from '../base/wait-scope.ts'
import type { CallOptions } from '../rpc/index.ts'
import { deletionOf, leave, stillExists, type CoordinationHost, type WaiterKey } from './wait-queue.ts'

/** A lock or leadership, held until it is released or its lease is lost. */
export interface Held {
  /** The key that represents this holder of the lock or leadership. */
  readonly key: string
  /** The fencing token. It is greater than that of every earlier holder of the same name. */
  readonly token: number
  /**
   * Aborted with a `SkeinError` on release, or when the lease expires by this client's clock. Stop the protected work
   * then: another client may hold the lock.
   */
  readonly signal: AbortSignal
  /**
   * The id of the holder's lease. Keys attached to it are deleted when it expires or is revoked. Unless it was read, the
   * client may reuse the lease of a released lock for ten seconds.
   */
  readonly lease: bigint
  /** How long the lease lasts without another renewal, for `skein lock`. @internal */
  readonly remainingMs?: () => number
  /** A compare that fences a transaction: it holds only while the lock is held. Unlike `signal`, it needs no clock. */
  readonly held: Comparison
  /**
   * Releases the lock. Also resolves if it was already lost or no server responds. The lease then expires; if it is the
   * caller's lease, the client keeps retrying the key's deletion.
   */
  release(): Promise<void>
  /**
   * Runs up to 127 operations and releases the lock in one transaction, saving a write. Rejects with `lease-lost` if
   * the lock is no longer held. If it rejects like `Transaction.commit`, the lock is still released.
   *
   * ```ts
   * const lock = await client.lock('ada')
   * const balance = (await accounts.get('ada'))?.value ?? 0
   * await lock.releaseWith([accounts.op.put('ada', balance + 10)])
   * ```
   */
  releaseWith<const Operations extends readonly Operation<unknown>[]>(
    operations: Operations,
    options?: CallOptions,
  ): Promise<{ readonly revision: number; readonly results: ResultsOf<Operations> }>
  /** The same as `release`. */
  [Symbol.asyncDispose](): Promise<void>
}

/**
 * Creates the handle for an acquired lock. Releasing takes one write: either delete the key and pool the lease, or
 * revoke the lease.
 */
export function createHandle(
  host: CoordinationHost,
  waiter: WaiterKey,
  { lease, isOwn }: HolderLease,
  ttlSeconds: number = DEFAULT_TTL_SECONDS,
): Held {
  const { world, client, keyCleanup, leasePool } = host
  const controller = new AbortController()
  const onLost = (): void => controller.abort(lease.signal.reason)
  const unsubscribe = world.signals.on(lease.signal, onLost)
  if (lease.signal.aborted) onLost()
  /** Once the application has read the lease id it may have attached keys, so the lease must be revoked, not pooled. */
  let isLeaseExposed = false

  /** Releases the lock by deleting its key and pools the lease, so that the next lock can reuse it. */
  const leaveLease = async (): Promise<void> => {
    try {
      await leave(client, waiter)
    } catch (error) {
      if (isTransient(error)) throw error
      return lease.revoke()
    }
    leasePool.keep(ttlSeconds, lease)
  }
  /** Releases the lock. `deleting` resolves with whether an in-flight `releaseWith` already deleted the lock's key. */
  const leaveAll = async (deleting?: Promise<boolean>): Promise<void> => {
    unsubscribe()
    const isPoolable =
      isOwn &&
      !isLeaseExposed &&
      waiter.hadUnknownOutcome !== true &&
      !lease.signal.aborted &&
      leasePool.wants(ttlSeconds)
    if (!controller.signal.aborted)
      controller.abort(new SkeinError(failure('cancelled', 'the lock or leadership was released')))
    let attempts = 0
    // Await the `releaseWith` transaction inside the key cleanup, so that reacquiring the same lock waits for it.
    await keyCleanup.leave(waiter.key, lease, async () => {
      const isDeleted = deleting !== undefined && (await deleting)
      if (!isOwn) return isDeleted ? undefined : leave(client, waiter)
      if (isDeleted && isPoolable) return leasePool.keep(ttlSeconds, lease)
      // If the first deletion of the lock's key fails, revoke the lease to be sure that the key is gone.
      return isPoolable && attempts++ === 0 ? leaveLease() : lease.revoke()
    })
  }
  /** Release only once: afterwards the pooled lease may belong to another lock. */
  let released: Promise<void> | undefined
  const release = (): Promise<void> => (released ??= leaveAll())
  const releaseWith = async (operations: readonly Operation<unknown>[], options?: CallOptions): Promise<Committed> => {
    if (released !== undefined) throw notHeld(waiter)
    const committed = commitAndDelete(client, waiter, operations, options)
    released = leaveAll(
      committed.then(
        () => true,
        () => false,
      ),
    )
    await released
    return committed
  }
  return {
    key: text(waiter.key),
    token: waiter.token,
    signal: controller.signal,
    get lease() {
      isLeaseExposed = true
      return lease.id
    },
    remainingMs: () => lease.remainingMs(),
    held: { space: spaceOf(client), compare: stillExists(waiter) },
    release,
    releaseWith: releaseWith as Held['releaseWith'],
    [Symbol.asyncDispose]: release,
  }
}

const spaceOf = (client: CoordinationHost['client']): string => client.with({}).op.get('').space

type Committed = { readonly revision: number; readonly results: readonly unknown[] }

async function commitAndDelete(
  client: CoordinationHost['client'],
  waiter: WaiterKey,
  operations: readonly Operation<unknown>[],
  options: CallOptions | undefined,
): Promise<Committed> {
  checkOperations(operations)
  const space = spaceOf(client)
  const deletion = { space, request: deletionOf(waiter.key), read: () => undefined }
  const { succeeded, revision, results } = await client
    .txn()
    .if({ space, compare: stillExists(waiter) })
    .do(...operations, deletion)
    .commit(options)
  if (!succeeded) throw notHeld(waiter)
  return { revision, results: results.slice(0, -1) }
}

function notHeld({ key }: WaiterKey): SkeinError {
  return new SkeinError(failure('lease-lost', `${text(key)} is no longer held, so the operations were not applied`))
}
