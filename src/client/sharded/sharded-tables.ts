/** Queries of tables across partition keys. Each shard answers for its own tenants, at its revision in one snapshot. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import { intersectBounds } from '../../protocol/wire/index.ts'
import type { SelectResult } from '../keys/indexes/index-requests.ts'
import { forEachConcurrently } from '../keys/ordered-merge.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { TableSnapshot } from '../tables/host.ts'
import type { ShardedCalls } from './cross-shard-calls.ts'
import { isWrongShard } from './redirects.ts'
import type { ShardedIndexRequests } from './sharded-indexes.ts'
import { openSnapshot, type PendingSnapshot } from './snapshot.ts'

export async function openTableSnapshot(
  context: ShardedCalls,
  requests: ShardedIndexRequests,
  pending: PendingSnapshot<unknown>,
  options: CallOptions | undefined,
): Promise<TableSnapshot> {
  await openSnapshot(context, pending, options)
  const shards = pending.shards()
  return {
    async select(keys, select, limits) {
      const results: SelectResult[] = []
      await forEachConcurrently(shards, async (shard) => {
        const own = intersectBounds(shard, keys)
        if (own === undefined) return
        try {
          results.push(...(await requests.ofShard(shard).select(own, select, shard.revision, limits)))
        } catch (error) {
          if (!isWrongShard(error)) throw error
          throw new SkeinError(failure('compacted', 'a shard has split since the query began'), { cause: error })
        }
      })
      return results
    },
    close: async () => pending.close(),
  }
}
