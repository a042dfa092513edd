/**
 * Barriers (one key; clients wait for its deletion) and double barriers (N clients enter and leave together).
 * Source: etcd `contrib/recipes/barrier.go`, `double_barrier.go`.
 */
import { concatBytes, EMPTY, refuse, text, utf8 } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { waitQueueRange, waiterKey } from '../../protocol/wire/index.ts'
import type { Compare, RequestOp } from '../../protocol/etcd/index.ts'
import { keyAfter, prefixInterval, toBytes, type Bytes } from '../bytes.ts'
import { leaseId, type LeaseName } from '../lease-types.ts'
import { enter, readWaiters, readRanges, stillExists, type CoordinationHost, type WaiterKey } from './wait-queue.ts'
import type { HoldOptions, ClientEnvironment, WaitOptions } from '../wait-scope.ts'
import { createWaitScope, nextChange, startHold } from '../wait-scope.ts'
import type { StoreCalls } from '../store-calls.ts'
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
  const key = toBytes('the name', name)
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

  const countWaiters = async (signal: AbortSignal): Promise<{ count: number; isReady: boolean; revision: number }> => {
    let isReady = false
    const { waiters: places, revision } = await readWaiters([waiters], async (ranges) => {
      const requests = [...ranges, { ...RANGE_DEFAULTS, key: ready, countOnly: true }]
      const response = await readRanges(client, requests, { signal })
      isReady = (response.found.at(-1)?.count ?? 0) > 0
      return response
    })
    return { count: places.length, isReady, revision }
  }

  /** Whether any party that entered at or before revision `until` has not left yet. */
  const isAnyLeft = async (until: number, signal: AbortSignal): Promise<{ isAny: boolean; revision: number }> => {
    const { waiters: places, revision } = await readWaiters([waiters], async (ranges) =>
      readRanges(client, ranges, { signal }),
    )
    return { isAny: places.some(({ createRevision }) => createRevision <= until), revision }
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
    const { succeeded } = await client.txn({ compare: [stillExists(waiter).compare], success, failure: [] }, { signal })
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
          const { count, isReady, revision } = await scope.retry(() => countWaiters(scope.signal))
          if (isReady) break
          if (count >= parties) await begin(waiter, scope.signal)
          else {
            scope.beforeWaiting()
            await nextChange(client, everything, revision, scope.signal)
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
              const { revision: now } = await keyCleanup.retry(() => countWaiters(keyCleanup.signal))
              lastOfRound ??= now
            } finally {
              await leaveBarrier()
            }
            for (;;) {
              const until = lastOfRound
              const { isAny, revision } = await keyCleanup.retry(() => isAnyLeft(until, keyCleanup.signal))
              if (!isAny) return
              keyCleanup.beforeWaiting()
              await nextChange(client, waiterRange, revision, keyCleanup.signal, true)
            }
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
