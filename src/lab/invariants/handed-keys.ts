/**
 * Invariant: after a split, the child shard starts with exactly the parent's final key-value pairs in its range,
 * compared at the split revision.
 */
import type { GroupId } from '../../platform/base/index.ts'
import { crc32, spaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import { RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import type { MvccStore } from '../../storage/mvcc/index.ts'
import { loadCuts } from '../../replication/replica/index.ts'
import type { PartBounds } from '../../protocol/wire/index.ts'

export interface HandedKeys {
  /** Call whenever a shard's replica has applied entries. */
  applied(server: string, part: GroupId, engine: EngineReader, store: MvccStore): void
}

type GivenKeys = PartBounds & { readonly revision: number }

const REST = Uint8Array.of(0)

export function createHandedKeys(onProblem: (problem: string) => void): HandedKeys {
  /** Per child shard, the digest of its keys as first seen on a replica of the parent. */
  const known = new Map<GroupId, GivenKeys & { readonly server: string; readonly digest: number }>()
  const compared = new Set<string>()

  const compare = (server: string, part: GroupId, heir: GroupId, given: GivenKeys, store: MvccStore): void => {
    const copy = `${server}'s copy of part ${part}`
    if (compared.has(`${copy} ${heir}`)) return
    compared.add(`${copy} ${heir}`)
    const digest = digestOf(store, given)
    if (digest === undefined) return
    const first = known.get(heir)
    if (first === undefined) known.set(heir, { ...given, server: copy, digest })
    else if (first.digest !== digest)
      onProblem(
        `cuts: ${first.server} and ${copy} differ in the keys that part ${heir} got at revision ${given.revision}`,
      )
  }

  return {
    applied(server, part, engine, store) {
      const own = known.get(part)
      // A child replica that has applied nothing yet counts as still waiting for its keys.
      const { gifts, receiving } = loadCuts(engine, { space: spaceId(part), ...(own && { bounds: own, isHeir: true }) })
      for (const gift of gifts) if (gift.phase !== 'discarded') compare(server, part, gift.heir, gift, store)
      if (own !== undefined && receiving === undefined) compare(server, part, part, own, store)
    },
  }
}

/** Returns undefined if the revision is no longer readable. */
function digestOf(store: MvccStore, { start, end, revision }: GivenKeys): number | undefined {
  const cursor = store.read({ ...RANGE_DEFAULTS, key: start, rangeEnd: end.length === 0 ? REST : end, revision })
  while (!cursor.step(100_000));
  const result = cursor.result()
  return result.ok ? crc32(result.value.body) : undefined
}
