/**
 * Leader election, compatible with `etcdctl elect`. The candidate with the oldest key leads, and publishes that key's
 * value, such as its address.
 */
import { concatBytes, refuse, text, utf8 } from '../../platform/base/index.ts'
import { isWaiterKey, waiterAt, waiterRequest, waitQueueRange } from '../../protocol/wire/index.ts'
import { PUT_DEFAULTS, type KeyValue } from '../../protocol/etcd/index.ts'
import { toBytes, toOwnBytes, type Bytes } from '../base/bytes.ts'
import { readWaiters, readRanges, stillExists, type CoordinationHost, type WaiterKey } from './wait-queue.ts'
import type { Held } from './lock-handle.ts'
import { acquire, type LockOptions } from './lock.ts'
import { createScope, nextChange, type WaitOptions } from '../base/wait-scope.ts'
import type { CallOptions } from '../rpc/index.ts'

/** A won election, held until this client resigns or loses its lease. */
export interface Leadership extends Held {
  /** Updates the leader's published value. Rejects with `lease-lost` if this client is no longer the leader. */
  proclaim(value: Bytes, options?: CallOptions): Promise<void>
  /** Gives up leadership. Alias of `release`. */
  resign(): Promise<void>
}

/** An election's current leader. `token` is its fencing token. */
export type Leader = {
  /** The key of the leader's candidacy. */
  readonly key: string
  /** The fencing token, which is greater than that of every earlier leader. */
  readonly token: number
  /** The value that the leader has published. */
  readonly value: Uint8Array
  /** That value as a string. */
  readonly text: string
  /** The revision at which the leader's published value was written. */
  readonly revision: number
}

/** A leader election among the clients that use the same name. */
export interface Election {
  /** Makes this client a candidate with this value, and resolves when it leads. */
  campaign(value: Bytes, options?: LockOptions): Promise<Leadership>
  /** Resolves with the current leader, or undefined if there is none. */
  leader(options?: CallOptions): Promise<Leader | undefined>
  /**
   * Yields the current leader (undefined if none), then each change of leader or value. Rapid changes may be coalesced.
   * Throws `cancelled` when the signal aborts.
   *
   * ```ts
   * for await (const leader of client.election('scheduler').observe()) console.log(leader?.text ?? 'nobody')
   * ```
   */
  observe(options?: Pick<WaitOptions, 'signal'>): AsyncIterable<Leader | undefined>
}

export function createElection(host: CoordinationHost, name: Bytes): Election {
  const { world, client } = host
  const prefix = concatBytes([toBytes('the name', name), utf8('/')])
  const interval = waitQueueRange(prefix)
  const what = `the election ${text(prefix)}`

  /** Reads the oldest candidate key. etcd may return an unrelated key instead. */
  const readOldest = async (options?: CallOptions): Promise<{ kv: KeyValue | undefined; revision: number }> => {
    const oldest = await readRanges(client, [{ ...waiterRequest(prefix, 'oldest'), keysOnly: false }], options)
    const kv = oldest.found[0]?.kvs[0]
    if (kv === undefined || isWaiterKey(prefix, kv)) return { kv, revision: oldest.revision }
    for (;;) {
      const { waiters, revision } = await readWaiters([prefix], async (ranges) => readRanges(client, ranges, options))
      const first = waiterAt(waiters, 'oldest')
      if (first === undefined) return { kv: undefined, revision }
      const response = await client.range({ key: first.key }, options)
      const [found] = response.kvs
      if (found?.createRevision === first.createRevision) return { kv: found, revision: response.header?.revision ?? 0 }
    }
  }

  const proclaim = async (
    waiter: WaiterKey,
    lease: bigint,
    value: Uint8Array,
    options?: CallOptions,
  ): Promise<void> => {
    const put = { ...PUT_DEFAULTS, key: waiter.key, value, lease }
    const request = { compare: [stillExists(waiter)], success: [{ type: 'put', put }] as const, failure: [] }
    const { succeeded } = await client.txn(request, options)
    if (!succeeded) refuse('lease-lost', `cannot proclaim: ${text(waiter.key)} is no longer the leader`)
  }

  return {
    async campaign(value, options = {}) {
      const bytes = toOwnBytes('the value', value)
      const held = await acquire(host, {
        what,
        prefix,
        before: [prefix],
        value: bytes,
        options,
        waits: true,
        // A caller-supplied lease may already have a candidate key, which keeps its place in the queue but gets this
        // value.
        onTurn: async (waiter, signal) => proclaim(waiter, options.lease?.id ?? 0n, bytes, { signal }),
      })
      if (held === undefined) refuse('internal', 'a campaign returned without the leadership')
      const waiter = { key: held.held.compare.key, token: held.token }
      return {
        ...held,
        proclaim: async (next, callOptions) => proclaim(waiter, held.lease, toBytes('the value', next), callOptions),
        resign: () => held.release(),
      }
    },
    async leader(options) {
      const { kv } = await readOldest(options)
      return kv && leaderOf(kv)
    },
    async *observe(options = {}) {
      const scope = createScope(world, what, options)
      try {
        let last: Leader | undefined
        for (let isFirst = true; ; isFirst = false) {
          const { kv, revision } = await scope.retry(() => readOldest({ signal: scope.signal }))
          const leader = kv && leaderOf(kv)
          if (isFirst || leader?.key !== last?.key || leader?.revision !== last?.revision) yield leader
          last = leader
          // Other candidates come and go without changing the leader.
          await nextChange(client, kv === undefined ? interval : { key: kv.key }, revision, scope.signal)
        }
      } catch (error) {
        throw scope.explain(error)
      } finally {
        scope.end()
      }
    },
  }
}

function leaderOf({ key, createRevision, value, modRevision }: KeyValue): Leader {
  return { key: text(key), token: createRevision, value, text: text(value), revision: modRevision }
}
