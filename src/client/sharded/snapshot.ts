/** A snapshot of a sharded space: reads each shard at the revision that it had at one instant. */
import { compareBytes, EMPTY, refuse, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { Bytes } from '../base/bytes.ts'
import { findInstant, type InstantSource } from '../base/instant.ts'
import { entryOf, type Entry } from '../keys/entry.ts'
import type { ViewRange } from '../keys/operations.ts'
import type { RangeCall } from '../keys/scan.ts'
import { checkTypes, isOtherCluster, otherCluster, type CallOptions } from '../rpc/index.ts'
import { scopeOf, type ViewScope } from '../watches/view-scope.ts'
import type { ViewOptions } from '../watches/view-types.ts'
import { defined } from '../watches/views.ts'
import { retryAcrossShards, type ShardedCalls } from './cross-shard-calls.ts'
import { createShardedScan, type ScanSource, type ShardedScan, type ShardedScanOptions } from './sharded-scan.ts'
import { createPins } from './snapshot-pins.ts'
import { ShardSource, type ShardAtRevision } from './snapshot-revisions.ts'

/**
 * A sharded space as it was at one instant. It keeps the shards from compacting that state until it is closed. Reads
 * reject with `compacted` if a shard had to do so anyway, because it was three quarters full.
 */
export interface ShardedSnapshot<T = string> {
  /** Reads one key. */
  get(key: Bytes, options?: CallOptions): Promise<Entry<T> | undefined>
  /** Reads entries in key order or its `reverse`. */
  scan(options?: ViewRange & ShardedScanOptions): ShardedScan<Entry<T>>
  /** Returns a nested view of the same snapshot. Closing either closes both. */
  with<U = T>(options: Partial<ViewOptions<U>>): ShardedSnapshot<U>
  /** Lets the shards compact again. Never rejects. */
  close(): Promise<void>
  /** Closes the snapshot at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void>
}

/** A snapshot whose instant the caller finds, maybe together with other spaces. */
export interface PendingSnapshot<T> {
  /** Pins the shards' history, and resolves with the shards, or with undefined if one no longer exists. */
  prepare(options: () => CallOptions): Promise<readonly InstantSource[] | undefined>
  /** The snapshot at the latest reads of those shards. */
  open(): ShardedSnapshot<T>
  /** Those shards, at those reads. */
  shards(): readonly ShardAtRevision[]
  /** Also closes the snapshot. Never rejects. */
  close(): Promise<void>
}

/** `onClientClose` has a function for each open snapshot, which stops its timer. */
export function beginSnapshot<T>(
  context: ShardedCalls,
  onClientClose: Set<() => void>,
  scope: ViewScope<T>,
): PendingSnapshot<T> {
  const pins = createPins(context)
  onClientClose.add(pins.stopRenewing)
  let shards: readonly ShardSource[] = []
  let isClosed = false
  const close = async (): Promise<void> => {
    isClosed = true
    onClientClose.delete(pins.stopRenewing)
    await pins.release()
  }
  return {
    async prepare(left) {
      const all = await context.map.all(left())
      // Before any hold, so that a shard without a leader does not stall the others.
      if (!(await pins.cover(all, left()))) return undefined
      return (shards = all.map((shard) => new ShardSource(context, shard)))
    },
    open() {
      const revisions = shards.map((shard) => shard.latest())
      return viewOf(
        sourceOf(context, revisions, () => isClosed),
        scope,
        close,
      )
    },
    shards: () => shards.map((shard) => shard.latest()),
    close,
  }
}

export async function openSnapshot<T>(
  context: ShardedCalls,
  pending: PendingSnapshot<T>,
  options: CallOptions | undefined,
): Promise<ShardedSnapshot<T>> {
  try {
    return await retryAcrossShards(context, 'open the snapshot', options, async (left) => {
      const shards = await pending.prepare(left)
      return shards !== undefined && (await findInstant(shards, left)) ? pending.open() : undefined
    })
  } catch (error) {
    await pending.close()
    throw error
  }
}

function sourceOf(
  { routing }: ShardedCalls,
  shards: readonly ShardAtRevision[],
  isClosed: () => boolean,
): ScanSource<ShardAtRevision> {
  const last = (isBefore: (start: Uint8Array) => boolean): ShardAtRevision =>
    shards.findLast(({ start }) => isBefore(start)) ?? refuse('protocol-error', 'the shards do not cover all keys')
  const rangeOf =
    (shard: ShardAtRevision): RangeCall =>
    async (request, options) => {
      if (isClosed()) refuse('invalid-request', 'the snapshot is closed')
      const response = await routing.open(shard).keys.range({ ...request, revision: shard.revision }, options)
      const found = response.header?.clusterId ?? 0n
      if (isOtherCluster(shard.clusterId, found))
        throw new SkeinError(otherCluster('the snapshot', shard.clusterId, found))
      return response
    }
  return {
    at: async (key) => last((start) => compareBytes(start, key) <= 0),
    before: async (end) => last((start) => (end.length === 1 && end[0] === 0) || compareBytes(start, end) < 0),
    rangeOf,
    // A shard serves its old revisions even after a split, and no other revision would do.
    mayResume: () => false,
  }
}

function viewOf<T>(
  source: ScanSource<ShardAtRevision>,
  scope: ViewScope<T>,
  close: () => Promise<void>,
): ShardedSnapshot<T> {
  const { prefix, intervalOf, keyOf } = scope.naming
  const entry = (kv: KeyValue): Entry<T> => entryOf(scope.codec, prefix.length, kv)
  return {
    async get(given, options = {}) {
      const key = keyOf(given)
      const { kvs } = await source.rangeOf(await source.at(key, options))({ key, rangeEnd: EMPTY }, options)
      return kvs[0] && entry(kvs[0])
    },
    scan({ prefix: under, from, to, ...options } = {}) {
      checkTypes(options)
      return createShardedScan(source, intervalOf(defined({ prefix: under, from, to })), options, entry)
    },
    with: (options) => viewOf(source, scopeOf(options, scope), close),
    close,
    [Symbol.asyncDispose]: close,
  }
}
