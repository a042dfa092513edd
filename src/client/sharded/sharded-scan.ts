/**
 * Scans a range of a sharded space, shard by shard.
 *
 * Guarantees: (1) keys arrive in order, and a key that exists throughout appears exactly once; (2) each page is
 * consistent at one revision of its shard. The scan as a whole is no snapshot: after a compaction or split it continues
 * at a newer revision.
 */
import { compareBytes, EMPTY, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { intersectBounds } from '../../protocol/wire/index.ts'
import { keyAfter, type Interval } from '../bytes.ts'
import { createScan, type ScanOptions } from '../keys/scan.ts'
import { isWrongShard, redirectIn } from './redirects.ts'
import type { ShardMap } from './shard-map.ts'
import type { Routing } from './routing.ts'

/** The options of a scan across shards. `timeoutMs` applies per page. */
export type ShardedScanOptions = Omit<ScanOptions, 'revision'>

/** Entries in key order, or its reverse. Each `for await` starts over. */
export interface ShardedScan<E> extends AsyncIterable<E> {
  /** Iterates over the entries one page at a time. */
  pages(): AsyncIterable<readonly E[]>
  /** Reads everything into one array. Use it only if the range is known to be small. */
  all(): Promise<readonly E[]>
}

/** A scan fails after this many consecutive page reads that hit a wrong shard or a compacted revision. */
const MAX_ATTEMPTS = 5

export function createShardedScan<E>(
  { map, routing }: { readonly map: ShardMap; readonly routing: Pick<Routing, 'open'> },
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
      const shard = await (isReverse ? map.before(rangeEnd, options) : map.at(key, options))
      const inShard = intersectBounds(shard, { key, rangeEnd })
      if (inShard === undefined) return
      const { keys } = routing.open(shard)
      try {
        for await (const page of createScan(
          keys.range,
          inShard,
          { ...options, limit: remaining },
          (kv) => kv,
        ).pages()) {
          yield page.map(wrap)
          remaining -= page.length
          if (isReverse) rangeEnd = (page.at(-1) as KeyValue).key
          else key = keyAfter((page.at(-1) as KeyValue).key)
          attempts = 0
        }
      } catch (error) {
        const redirect = redirectIn(error)
        if (redirect === undefined && (!isResumable(error) || ++attempts >= MAX_ATTEMPTS)) throw error
        if (redirect !== undefined) map.learn(shard, redirect.child)
        else if (isWrongShard(error)) map.invalidate(shard)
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

/** Whether a scan can resume after its last key following this error. */
function isResumable(error: unknown): boolean {
  return isWrongShard(error) || (error instanceof SkeinError && error.code === 'compacted')
}
