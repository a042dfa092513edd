/** What a client holds: a lock or a leadership, from its turn until its release. */
import { failure, SkeinError, text, DEFAULT_TTL_SECONDS } from '../../base/index.ts'
import type { Comparison, Operation, ResultsOf } from '../keys/transaction.ts'
import { checkOperations } from '../keys/transaction.ts'
import type { CoordinationHost, Place } from './line.ts'
import type { Ground } from '../scope.ts'
import { willPass } from '../scope.ts'
import type { CallOptions } from '../types.ts'
import { deletionOf, leave, stillThere } from './line.ts'

/** Something that a client holds until it releases it or loses its lease. */
export interface Held {
  /** The holder's own key in the store. */
  readonly key: string
  /** The fencing token. It is greater than that of every earlier holder of the same name. */
  readonly token: number
  /**
   * Aborted when the lease is lost by this client's own clock, and on release. The reason is a SkeinError. Then stop
   * the work that the lock protects, because another client may hold the lock.
   */
  readonly signal: AbortSignal
  /** The lease of the holder's key. Keys that are put with the same lease are deleted when it ends. */
  readonly lease: bigint
  /** A condition for transactions: they run only while this is held. Unlike `signal` it does not depend on clocks. */
  readonly held: Comparison
  /**
   * Lets the next client have it. Resolves also if it was lost already, or if no server answers. In that case the lease
   * expires by itself, unless the caller gave the lease. Then the client goes on trying to delete the holder's key.
   */
  release(): Promise<void>
  /**
   * Runs the operations and releases in one transaction, which saves a write. They run only if this is still held, and
   * otherwise it rejects with `lease-lost`. It also rejects as `Transaction.commit` does, and then releases as `release`
   * does. The release counts as one more operation, so there is room for 127.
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
 * Makes the object that the application gets once a client is first in the line. A release costs one write: it deletes
 * the key and keeps the lease for the next lock, or ends the lease, which deletes the key.
 */
export function heldOf(
  host: CoordinationHost,
  place: Place,
  { lease, isOwn }: Ground,
  ttlSeconds: number = DEFAULT_TTL_SECONDS,
): Held {
  const { world, client, leaving, spares } = host
  const controller = new AbortController()
  const onLost = (): void => controller.abort(lease.signal.reason)
  const off = world.signals.on(lease.signal, onLost)
  if (lease.signal.aborted) onLost()
  /**
   * True once the application has read the id of the lease. It may have put keys with it, which must end together with
   * the lock.
   */
  let isShown = false

  /** Deletes only the key, so that the next lock can use the lease. */
  const leaveLease = async (): Promise<void> => {
    try {
      await leave(client, place)
    } catch (error) {
      if (willPass(error)) throw error
      return lease.revoke()
    }
    spares.keep(ttlSeconds, lease)
  }
  /** `deleting` resolves with whether a transaction that is under way has deleted the key. */
  const leaveAll = async (deleting?: Promise<boolean>): Promise<void> => {
    off()
    const isSpare = isOwn && !isShown && place.isDoubtful !== true && !lease.signal.aborted && spares.wants(ttlSeconds)
    if (!controller.signal.aborted) controller.abort(new SkeinError(failure('cancelled', 'it was released')))
    let attempts = 0
    // That transaction is awaited in here, so that the next lock with the same key waits for it.
    await leaving.leave(place.key, lease, async () => {
      const isDeleted = deleting !== undefined && (await deleting)
      if (!isOwn) return isDeleted ? undefined : leave(client, place)
      if (isDeleted && isSpare) return spares.keep(ttlSeconds, lease)
      // If there was no answer to the deletion, ending the lease makes sure that the key is deleted.
      return isSpare && attempts++ === 0 ? leaveLease() : lease.revoke()
    })
  }
  /** After the first release the lease may belong to another lock, so a second release must do nothing. */
  let released: Promise<void> | undefined
  const release = (): Promise<void> => (released ??= leaveAll())
  const releaseWith = async (operations: readonly Operation<unknown>[], options?: CallOptions): Promise<Committed> => {
    if (released !== undefined) throw notHeld(place)
    const committed = commitAndDelete(client, place, operations, options)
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
    key: text(place.key),
    token: place.token,
    signal: controller.signal,
    get lease() {
      isShown = true
      return lease.id
    },
    held: stillThere(place),
    release,
    releaseWith: releaseWith as Held['releaseWith'],
    [Symbol.asyncDispose]: release,
  }
}

type Committed = { readonly revision: number; readonly results: readonly unknown[] }

async function commitAndDelete(
  client: CoordinationHost['client'],
  place: Place,
  operations: readonly Operation<unknown>[],
  options: CallOptions | undefined,
): Promise<Committed> {
  checkOperations(operations)
  const deletion = { request: deletionOf(place.key), read: () => undefined }
  const { succeeded, revision, results } = await client
    .txn()
    .if(stillThere(place))
    .do(...operations, deletion)
    .commit(options)
  if (!succeeded) throw notHeld(place)
  return { revision, results: results.slice(0, -1) }
}

function notHeld({ key }: Place): SkeinError {
  return new SkeinError(failure('lease-lost', `${text(key)} is not held any more, so nothing was done`))
}
