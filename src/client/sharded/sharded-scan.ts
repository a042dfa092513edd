/**
 * Scans a range of a sharded space, shard by shard.
 *
 * Guarantees: (1) keys arrive in order, and a key that exists throughout appears exactly once; (2) each page is
 * consistent at one revision of its shard. The scan as a whole is no snapshot: after a compaction or split it continues
 * at a newer revision, with `wholePartitions` from the start of a partition key.
 */
import { compareBytes, EMPTY, equalBytes, failure, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { intersectBounds, partitionEnd, partitionKeyOf } from '../../protocol/wire/index.ts'
import { keyAfter, type Interval } from '../base/bytes.ts'
import { createScan, type RangeCall, type ScanOptions } from '../keys/scan.ts'
import type { CallOptions } from '../rpc/index.ts'
import { isWrongShard, redirectIn } from './redirects.ts'
import type { Shard, ShardMap } from './shard-map.ts'
import type { Routing } from './routing.ts'

/** The options of a scan across shards. `timeoutMs` applies per page. */
export type ShardedScanOptions = Omit<ScanOptions, 'revision'> & {
  /**
   * Reads each partition key at one revision, so that no transaction appears in part. It buffers up to 64 MiB of one, and
   * rejects if a split or compaction interrupts a larger one.
   */
  readonly wholePartitions?: boolean
}

/** Entries in key order, or its reverse. Each `for await` starts over. */
export interface ShardedScan<E> extends AsyncIterable<E> {
  /** Iterates over the entries one page at a time. */
  pages(): AsyncIterable<readonly E[]>
  /** Reads everything into one array. Use it only if the range is known to be small. */
  all(): Promise<readonly E[]>
}

/** A scan fails after this many consecutive page reads that hit a wrong shard or a compacted revision. */
const MAX_ATTEMPTS = 5
const MAX_BUFFERED_BYTES = 64 * 1024 * 1024

/** The shards that a scan reads: the current ones, or those of a snapshot. */
export type ScanSource<S extends Shard = Shard> = {
  /** See `ShardMap`. */
  readonly at: (key: Uint8Array, options: CallOptions) => Promise<S>
  readonly before: (rangeEnd: Uint8Array, options: CallOptions) => Promise<S>
  readonly rangeOf: (shard: S) => RangeCall
  /** Whether the scan may continue after its last key, following this error of a shard. */
  readonly mayResume: (shard: S, error: unknown) => boolean
}

export function currentShards(map: ShardMap, routing: Pick<Routing, 'open'>): ScanSource {
  return {
    at: async (key, options) => map.at(key, options),
    before: async (rangeEnd, options) => map.before(rangeEnd, options),
    rangeOf: (shard) => routing.open(shard).keys.range,
    mayResume(shard, error) {
      const redirect = redirectIn(error)
      if (redirect !== undefined) map.learn(shard, redirect.child)
      else if (isWrongShard(error)) map.invalidate(shard)
      return isWrongShard(error) || (error instanceof SkeinError && error.code === 'compacted')
    },
  }
}

export function createShardedScan<E, S extends Shard>(
  source: ScanSource<S>,
  interval: Interval,
  options: ShardedScanOptions,
  wrap: (kv: KeyValue) => E,
): ShardedScan<E> {
  // A range of one key has no end to start from.
  const isReverse = options.reverse === true && interval.rangeEnd.length > 0

  async function* pages(): AsyncGenerator<readonly E[], void, undefined> {
    let { key, rangeEnd } = interval
    let remaining = options.limit ?? Number.POSITIVE_INFINITY
    let attempts = 0
    while (remaining > 0) {
      const shard = await (isReverse ? source.before(rangeEnd, options) : source.at(key, options))
      const inShard = intersectBounds(shard, { key, rangeEnd })
      if (inShard === undefined) return
      const read = createScan(source.rangeOf(shard), inShard, { ...options, limit: remaining }, (kv) => kv).pages()
      const position = { isInsidePartition: false }
      try {
        for await (const page of options.wholePartitions === true ? inWholePartitions(read, position) : read) {
          yield page.map(wrap)
          remaining -= page.length
          const done = completedBy((page.at(-1) as KeyValue).key, options)
          if (isReverse) rangeEnd = done.key
          else key = done.rangeEnd
          attempts = 0
        }
      } catch (error) {
        if (position.isInsidePartition) throw insidePartition(error)
        if (!source.mayResume(shard, error)) throw error
        if (redirectIn(error) === undefined && ++attempts >= MAX_ATTEMPTS) throw error
        continue
      }
      // Stop if this shard covers the end of the scanned range: looking up the next shard is needless, and could fail.
      if (isReverse) {
        if (compareBytes(shard.start, key) <= 0) return
        rangeEnd = shard.start
      } else {
        if (
          shard.end.length === 0 ||
          intersectBounds({ start: shard.end, end: EMPTY }, { key, rangeEnd }) === undefined
        )
          return
        key = shard.end
      }
    }
  }

  async function* entries(): AsyncGenerator<E, void, undefined> {
    for await (const page of pages()) yield* page
  }

  return {
    pages,
    async all() {
      const all: E[] = []
      for await (const page of pages()) all.push(...page)
      return all
    },
    [Symbol.asyncIterator]: entries,
  }
}

/** The keys that a resumed scan skips with its last one. A newer key of a complete partition key would tear it. */
function completedBy(last: Uint8Array, { wholePartitions }: ShardedScanOptions): Interval {
  if (wholePartitions !== true) return { key: last, rangeEnd: keyAfter(last) }
  const partitionKey = partitionKeyOf(last)
  return { key: partitionKey, rangeEnd: partitionEnd(partitionKey) }
}

/**
 * Holds back the entries of the last partition key until it is complete. If `pages` fails they are dropped, and so read
 * again. `position` tells whether some had to be passed on early.
 */
async function* inWholePartitions(
  pages: AsyncIterable<readonly KeyValue[]>,
  position: { isInsidePartition: boolean },
): AsyncGenerator<readonly KeyValue[]> {
  let partition: Uint8Array = EMPTY
  let held: (readonly KeyValue[])[] = []
  let heldBytes = 0
  for await (const page of pages) {
    const last = partitionKeyOf((page.at(-1) as KeyValue).key)
    const start = page.findIndex(({ key }) => equalBytes(partitionKeyOf(key), last))
    if (!equalBytes(last, partition)) {
      yield* held
      if (start > 0) yield page.slice(0, start)
      ;[partition, held, heldBytes] = [last, [], 0]
    }
    const tail = page.slice(start)
    held.push(tail)
    for (const { key, value } of tail) heldBytes += key.length + value.length
    position.isInsidePartition = heldBytes > MAX_BUFFERED_BYTES
    if (position.isInsidePartition) yield* held.splice(0)
  }
  yield* held
}

/** Tells the caller that it cannot continue with another scan either. */
function insidePartition(error: unknown): unknown {
  if (!(error instanceof SkeinError)) return error
  const { code, message, details } = error
  return new SkeinError(failure(code, message, { ...details, isInsidePartition: true }), { cause: error })
}
