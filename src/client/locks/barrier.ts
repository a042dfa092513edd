/**
 * Barriers (one key; clients wait for its deletion) and double barriers (N clients enter and leave together).
 * Source: etcd `contrib/recipes/barrier.go`, `double_barrier.go`.
 */
import { concatBytes, EMPTY, refuse, text, utf8 } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { isWaiterKey, waitQueueRange, waiterKey, waiterRequest } from '../../protocol/wire/index.ts'
import type { Compare, RangeRequest, RequestOp } from '../../protocol/etcd/index.ts'
import { keyAfter, prefixInterval, toBytes, toOwnBytes, type Bytes } from '../base/bytes.ts'
import { leaseId, type LeaseName } from '../base/lease-types.ts'
import { enter, readRanges, readWaiter, readWaiters, revisionNow, stillExists } from './wait-queue.ts'
import type { CoordinationHost, WaiterKey } from './wait-queue.ts'
import type { HoldOptions, ClientEnvironment, WaitOptions, WaitScope } from '../base/wait-scope.ts'
import { createWaitScope, nextChange, startHold } from '../base/wait-scope.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { CallOptions } from '../rpc/index.ts'

/** A gate that blocks waiting clients while it is raised. */
export interface Barrier {
  /**
   * Raises the barrier. Resolves with false if it was already raised. With `lease`, it lifts when the lease expires.
   *
   * ```ts
   * const barrier = client.barrier('migration')
   * await barrier.raise()
   * await migrate()
   * await barrier.lift()
   * ```
   */
  raise(options?: CallOptions & { readonly lease?: LeaseName }): Promise<boolean>
  /** Lifts the barrier, releasing all waiters. */
  lift(options?: CallOptions): Promise<void>
  /** Resolves once the barrier is not raised. */
  wait(options?: WaitOptions): Promise<void>
}

export function createBarrier(world: ClientEnvironment, client: StoreCalls, name: Bytes): Barrier {
  const key = toOwnBytes('the name', name)
  return {
    async raise(options) {
      const compare = [absent(key, EMPTY)]
      const put = { ...PUT_DEFAULTS, key, lease: leaseId(options?.lease) }
      return (await client.txn({ compare, success: [{ type: 'put', put }], failure: [] }, options)).succeeded
    },
    async lift(options) {
      await client.delete(key, options)
    },
    async wait(options = {}) {
      const scope = createWaitScope(world, `waiting at the barrier ${text(key)}`, options)
      try {
        for (;;) {
          const { kvs, header } = await scope.retry(() =>
            client.range({ key, keysOnly: true }, { signal: scope.signal }),
          )
          if (kvs.length === 0) return
          scope.beforeWaiting()
          await nextChange(client, { key }, header?.revision ?? 0, scope.signal, true)
        }
      } catch (error) {
        throw scope.explain(error)
      } finally {
        scope.end()
      }
    },
  }
}

/** A client's participation in a double barrier, from `enter` to `leave`. */
export interface BarrierParticipant {
  /** Aborted if this client's lease is lost; the other parties then stop waiting for it. */
  readonly signal: AbortSignal
  /** Resolves when all clients have called `leave`, or have lost their leases. */
  leave(options?: WaitOptions): Promise<void>
}

/** A barrier that a fixed number of clients enter together and leave together. */
export interface DoubleBarrier {
  /**
   * Resolves once all parties have entered. A client that cancels its wait does not count.
   *
   * ```ts
   * const participant = await client.doubleBarrier('load-test', 3).enter()
   * await run()
   * await participant.leave()
   * ```
   */
  enter(options?: HoldOptions & WaitOptions): Promise<BarrierParticipant>
}

/** `awaitSuccessor`: a newer party should open the barrier, but it may give up first. */
type EntryStep = 'proceed' | 'open' | 'awaitReady' | 'awaitSuccessor'

export function createDoubleBarrier(
  { world, client, keyCleanup }: CoordinationHost,
  name: Bytes,
  parties: number,
): DoubleBarrier {
  if (!(Number.isSafeInteger(parties) && parties > 0))
    refuse('invalid-request', `the parties of a double barrier must be a positive integer, not ${String(parties)}`)
  const all = concatBytes([toBytes('the name', name), utf8('/')])
  const waiters = concatBytes([all, utf8('waiters/')])
  const ready = concatBytes([all, utf8('ready')])
  const everything = prefixInterval(all)
  const waiterRange = waitQueueRange(waiters)

  const readerFor = (signal: AbortSignal) => async (ranges: readonly RangeRequest[]) =>
    readRanges(client, ranges, { signal })

  /**
   * Decides an entered party's next step. Only the newest party lists the others and opens the barrier, so that each
   * does constant work.
   */
  const nextStep = async (waiter: WaiterKey, signal: AbortSignal): Promise<{ step: EntryStep; revision: number }> => {
    const read = readerFor(signal)
    const { found, revision } = await read([waiterRequest(waiters, 'newest'), { ...RANGE_DEFAULTS, key: ready }])
    const [queue, readyKey] = found
    if ((readyKey?.count ?? 0) > 0) return { step: 'proceed', revision }
    if ((queue?.count ?? 0) < parties) return { step: 'awaitReady', revision }
    const newest = queue?.kvs[0]
    const hasSuccessor = newest !== undefined && isWaiterKey(waiters, newest) && newest.createRevision > waiter.token
    if (hasSuccessor) return { step: 'awaitSuccessor', revision }
    // The count above includes unrelated keys.
    const listed = await readWaiters([waiters], read)
    return { step: listed.waiters.length >= parties ? 'open' : 'awaitReady', revision }
  }

  /** Waits until every party that entered at or before the revision `until` has left. */
  const awaitDepartures = async (until: number, scope: WaitScope): Promise<void> => {
    // Watching each end in turn takes two wake-ups if the parties leave in their order of entry, or in its reverse.
    for (let round = 0; ; round++) {
      const end = round % 2 === 0 ? 'newest' : 'oldest'
      const { kv, revision } = await scope.retry(() => readWaiter([waiters], end, until + 1, readerFor(scope.signal)))
      if (kv === undefined) return
      scope.beforeWaiting()
      await nextChange(client, { key: kv.key }, revision, scope.signal, true)
    }
  }

  const remove = (key: Uint8Array): RequestOp => ({
    type: 'deleteRange',
    deleteRange: { key, rangeEnd: EMPTY, prevKv: false },
  })

  /** Deletes a stale `ready` key left by crashed parties, which would open the double barrier's next round at once. */
  const clean = async (signal: AbortSignal): Promise<void> => {
    const compare = [absent(waiterRange.key, waiterRange.rangeEnd)]
    await client.txn({ compare, success: [remove(ready)], failure: [] }, { signal })
  }

  /**
   * Opens the barrier by creating its `ready` key, only while this party's key exists, so the last to leave deletes it.
   */
  const begin = async (waiter: WaiterKey, signal: AbortSignal): Promise<void> => {
    const success: readonly RequestOp[] = [{ type: 'put', put: { ...PUT_DEFAULTS, key: ready } }]
    const { succeeded } = await client.txn({ compare: [stillExists(waiter)], success, failure: [] }, { signal })
    if (!succeeded) refuse('lease-lost', 'the lease expired or was revoked while waiting at the barrier')
  }

  /** Deletes this party's waiter key. The last party also deletes the `ready` key, to reset the barrier. */
  const withdraw = async (key: Uint8Array): Promise<void> => {
    const others = [absent(waiterRange.key, key), absent(keyAfter(key), waiterRange.rangeEnd)]
    await client.txn({ compare: others, success: [remove(key), remove(ready)], failure: [remove(key)] })
  }

  return {
    async enter(options = {}) {
      const what = `entering the double barrier ${text(all)}`
      const { scope, holderLease } = await startHold(world, client, what, options)
      const key = waiterKey(waiters, holderLease.lease.id)
      const leaveBarrier = async (): Promise<void> => {
        // Always delete this party's waiter key: it may exist even if the response to its creation was lost.
        await keyCleanup.leave(key, holderLease.lease, async () => withdraw(key))
        await holderLease.release()
      }
      try {
        await keyCleanup.awaitDeletion(key, scope.signal)
        await scope.retry(async () => clean(scope.signal))
        const waiter = await enter(client, { key, value: EMPTY }, holderLease, scope.signal)
        for (;;) {
          const { step, revision } = await scope.retry(() => nextStep(waiter, scope.signal))
          if (step === 'proceed') break
          if (step === 'open') await begin(waiter, scope.signal)
          else {
            scope.beforeWaiting()
            await nextChange(client, step === 'awaitReady' ? { key: ready } : everything, revision, scope.signal)
          }
        }
      } catch (error) {
        // Determine why entering failed before the cleanup, which revokes the lease and would mask the cause.
        const cause = scope.explain(error)
        await leaveBarrier()
        throw cause
      } finally {
        scope.end()
      }
      /**
       * The revision just before this client left the barrier. Parties that entered later are in the next round and
       * wait for this client, so waiting for them would deadlock.
       */
      let lastOfRound: number | undefined
      return {
        signal: holderLease.lease.signal,
        async leave(waiting = {}) {
          const keyCleanup = createWaitScope(world, `leaving the double barrier ${text(all)}`, waiting)
          try {
            try {
              const now = await keyCleanup.retry(() => revisionNow(client, ready, keyCleanup.signal))
              lastOfRound ??= now
            } finally {
              await leaveBarrier()
            }
            await awaitDepartures(lastOfRound, keyCleanup)
          } catch (error) {
            throw keyCleanup.explain(error)
          } finally {
            keyCleanup.end()
          }
        },
      }
    },
  }
}

/** A compare that holds if the range has no keys. */
function absent(key: Uint8Array, rangeEnd: Uint8Array): Compare {
  const operand = { type: 'version', revision: 0 } as const
  return { key, rangeEnd, result: COMPARE_RESULT.equal, target: COMPARE_TARGET.version, operand }
}
