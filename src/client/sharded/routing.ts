/**
 * Routes requests to the shard that owns their keys. A request is rerouted, by redirect or a fresh shard map, only
 * after a shard rejected it without effect. A write with an unknown outcome never moves to another shard, which could
 * not deduplicate it.
 */
import { failure, refuse, SkeinError, type Failure } from '../../platform/base/index.ts'
import { keysOfTransaction, rejectCrossPartition, type KeyInterval } from '../../protocol/wire/index.ts'
import { keysOf, toBytes, withBytes } from '../base/bytes.ts'
import {
  streamServersOf,
  withCallReports,
  createWatchStreams,
  type Calls,
  type CallOptions,
  type ClientOptions,
  type WatchStreams,
} from '../rpc/index.ts'
import { createKeyCalls, type KeyContext } from '../keys/key-calls.ts'
import type { KeyCalls } from '../keys/key-types.ts'
import { createTransaction } from '../keys/transaction.ts'
import { leaseId } from '../base/lease-types.ts'
import type { Watch, WatchOptions } from '../base/types.ts'
import { openWatch } from '../watches/watch.ts'
import { isWrongShard, redirectIn } from './redirects.ts'
import { callsOfShard } from './shard-calls.ts'
import type { Shard, ShardMap } from './shard-map.ts'

/** The KV calls that a single shard can serve. */
export type PartitionCalls = Pick<KeyCalls, 'range' | 'put' | 'deleteRange' | 'txn'>

export type OpenShard = {
  readonly calls: Calls
  readonly keys: KeyCalls
  /** The stream shared by all watches on the shard. */
  readonly watches: WatchStreams
}

export interface Routing {
  readonly keys: PartitionCalls
  /** Returns the RPC layer, KV calls and watch stream for one shard, created on first use. */
  open(shard: Shard): OpenShard
  /** Opens a watch on one shard. */
  watch(shard: Shard, options: WatchOptions, onClusterId: (clusterId: bigint) => void): Watch
  readonly close: () => void
}

/** A call fails after this many wrong-shard rejections without a redirect. */
const MAX_MAP_REFRESHES = 5

export function createRouting(
  calls: Calls,
  map: ShardMap,
  onCall: ClientOptions['onCall'],
  context: KeyContext,
): Routing {
  const opened = new Map<string, OpenShard>()

  const open = (shard: Shard): OpenShard => {
    const cached = opened.get(shard.name)
    if (cached !== undefined) return cached
    const own = withCallReports(callsOfShard(calls, shard.name, map.rolesOf(shard.name)), onCall)
    const keys: KeyCalls = createKeyCalls(own.call, NO_LEASES, context, () => keys)
    const created = { calls: own, keys, watches: createWatchStreams(streamServersOf(own, true)) }
    opened.set(shard.name, created)
    return created
  }

  const at = async <T>(
    ranges: readonly KeyInterval[],
    options: CallOptions | undefined,
    run: (keys: KeyCalls, options: CallOptions) => Promise<T>,
  ): Promise<T> => {
    const rejection = rejectCrossPartition(ranges)
    if (rejection !== undefined) throw new SkeinError(rejection)
    const [first] = ranges
    if (first === undefined) refuse('invalid-request', 'a transaction needs at least one key')
    const deadlineMs = calls.deadlineOf(options)
    const leftMs = (): number => deadlineMs - calls.world.clock.monotonicMs()
    let refreshes = 0
    for (;;) {
      const left = { ...options, timeoutMs: Math.max(1, leftMs()) }
      const shard = await map.at(first.key, left)
      try {
        return await run(open(shard).keys, left)
      } catch (error) {
        const redirect = redirectIn(error)
        if (redirect !== undefined && leftMs() > 0) map.learn(shard, redirect.child)
        else if (isWrongShard(error) && ++refreshes < MAX_MAP_REFRESHES) map.invalidate(shard)
        else throw error
      }
    }
  }

  return {
    open,
    watch(shard, options, onClusterId) {
      const { calls: own, keys, watches } = open(shard)
      const host = {
        signals: own.signals,
        cluster: own.cluster,
        onClusterId,
        revisionNow: async (key: Uint8Array) => (await keys.range({ key, countOnly: true })).header?.revision,
      }
      return openWatch(watches, host, options)
    },
    keys: {
      range: async (request, options) =>
        at([keysOf(request)], options, async (keys, left) => keys.range(request, left)),
      async put(key, value, options) {
        if (options?.ttlSeconds !== undefined || leaseId(options?.lease) !== 0n) throw new SkeinError(WITHOUT_LEASES)
        const ranges = [keysOf({ key: toBytes('the key', key) })]
        return at(ranges, options, async (keys, left) => keys.put(key, value, { ...options, ...left }))
      },
      deleteRange: async (request, options) =>
        at([keysOf(request)], options, async (keys, left) => keys.deleteRange(request, left)),
      txn: ((given, options) => {
        const commit: Parameters<typeof createTransaction>[0] = async (request, callOptions) =>
          at(keysOfTransaction(request), callOptions, async (keys, left) => keys.txn(request, left))
        return given === undefined ? createTransaction(commit, context) : commit(withBytes(given), options)
      }) as KeyCalls['txn'],
    },
    close() {
      for (const shard of opened.values()) {
        shard.watches.close()
        shard.calls.invoker.close()
      }
    },
  }
}

export const WITHOUT_LEASES: Failure = failure('space-kind', 'a sharded space has no leases, so its keys cannot expire')

const rejectLease = async (): Promise<never> => Promise.reject(new SkeinError(WITHOUT_LEASES))
const NO_LEASES: Parameters<typeof createKeyCalls>[1] = {
  ttlLeases: { leaseFor: rejectLease, withLease: rejectLease, withLeases: rejectLease },
  foreignLeases: { coversTtl: rejectLease },
}
