/** Lets a defragmentation wait for the removal of compacted history and of the indexes' dead entries, which it would otherwise copy to the new file. */
import type { Clock } from '../../../platform/world/index.ts'
import type { ReplicaErasure } from '../../../protocol/wire/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { MemberState } from '../member.ts'

/** A shard split holds the removal back for minutes, and a smaller file is then better than none. */
const MAX_WAIT_MS = 60_000

/** Calls back once, when the replicas have durably removed what is compacted now or have closed, or after a minute. */
export function whenCompactedHistoryRemoved(clock: Clock, replicas: readonly Replica[], done: () => void): void {
  if (replicas.length === 0) return done()
  let left = replicas.length
  const finish = (): void => {
    left = 0
    timer.cancel()
    done()
  }
  const timer = clock.setTimer(MAX_WAIT_MS, finish)
  for (const { store } of replicas) store.indexMaintenance.beginPurge()
  // Also if nothing is left to remove: until the next checkpoint, a removal is only in memory.
  for (const replica of replicas)
    replica.whenOldVersionsRemoved(replica.store.compactedRevision, () => {
      if (--left === 0) finish()
    })
}

/** How far each local replica of a strong space has removed its history. One that is still opening reports 0. */
export function replicaErasures({ groups, metadata }: MemberState): readonly ReplicaErasure[] {
  const strong = (metadata()?.spaces() ?? []).filter(({ kind }) => kind !== 'available')
  return [{ name: 'default', number: HOME_GROUP }, ...strong]
    .filter(({ number }) => groups.has(number))
    .map(({ name, number }) => {
      const store = groups.get(number)?.store
      const removed = store && Math.min(store.oldVersionsRemovedTo(), store.indexMaintenance.purgedRevision())
      return {
        space: name,
        compactedRevision: Math.max(0, store?.compactedRevision ?? 0),
        removedRevision: Math.max(0, removed ?? 0),
      }
    })
}
