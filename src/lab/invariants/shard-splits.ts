/**
 * Invariant: after a split, the child shard starts with exactly the parent's final key-value pairs in its range,
 * compared at the split revision.
 */
import { crc32, spaceId, type GroupId } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import { RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import type { MvccStore } from '../../storage/mvcc/index.ts'
import { loadSplits } from '../../replication/replica/index.ts'
import type { ShardBounds } from '../../protocol/wire/index.ts'

export interface SplitInvariant {
  /** Call whenever a shard's replica has applied log entries, to compare the keys of split parent and child shards. */
  applied(server: string, shard: GroupId, engine: EngineReader, store: MvccStore): void
}

type SplitRange = ShardBounds & { readonly revision: number }

const REST = Uint8Array.of(0)

export function createSplitInvariant(onProblem: (problem: string) => void): SplitInvariant {
  /** Per child shard, the digest of its keys as first seen on a replica of the parent. */
  const known = new Map<GroupId, SplitRange & { readonly server: string; readonly digest: number }>()
  const compared = new Set<string>()

  const compare = (server: string, shard: GroupId, child: GroupId, given: SplitRange, store: MvccStore): void => {
    const replica = `${server}'s replica of shard ${shard}`
    if (compared.has(`${replica} ${child}`)) return
    compared.add(`${replica} ${child}`)
    const digest = digestOf(store, given)
    if (digest === undefined) return
    const first = known.get(child)
    if (first === undefined) known.set(child, { ...given, server: replica, digest })
    else if (first.digest !== digest)
      onProblem(
        `splits: ${first.server} and ${replica} differ in the keys that shard ${child} received at revision ${given.revision}`,
      )
  }

  return {
    applied(server, shard, engine, store) {
      const own = known.get(shard)
      // A child replica that has applied nothing yet counts as still waiting for its keys.
      const { handoffs, receiving } = loadSplits(engine, {
        space: spaceId(shard),
        ...(own && { bounds: own, isChild: true }),
      })
      for (const handoff of handoffs)
        if (handoff.phase !== 'discarded') compare(server, shard, handoff.child, handoff, store)
      if (own !== undefined && receiving === undefined) compare(server, shard, shard, own, store)
    },
  }
}

/** Hashes a shard's key range at the split revision. Returns undefined if that revision is no longer readable. */
function digestOf(store: MvccStore, { start, end, revision }: SplitRange): number | undefined {
  const cursor = store.read({ ...RANGE_DEFAULTS, key: start, rangeEnd: end.length === 0 ? REST : end, revision })
  while (!cursor.step(100_000));
  const result = cursor.result()
  return result.ok ? crc32(result.value.body) : undefined
}
