/** Discards the history of object metadata, which has the content of deleted inline objects. No client can name that space. */
import { COMPACTION_REQUEST } from '../../../protocol/etcd/index.ts'
import { OBJECT_METADATA_SPACE } from '../../../protocol/wire/index.ts'
import { oldestPin } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'

/**
 * Calls back with the newest revision, up to which the history is to go. That is 0 without a local replica or a quorum.
 * `replicaErasures` shows how far the compaction has got.
 */
export function compactObjectHistory(member: MemberState, done: (revision: number) => void): void {
  const { world, settings, groups } = member
  const record = member
    .metadata()
    ?.spaces()
    .find(({ name }) => name === OBJECT_METADATA_SPACE)
  const replica = record && groups.get(record.number)
  if (replica === undefined) return done(0)
  const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
  // A replica that lags has not seen the deletions.
  return replica.linearizable(deadlineMs, (confirmed) => {
    if (!confirmed.ok) return done(0)
    const newest = replica.store.revision
    const revision = Math.min(newest, oldestPin(replica.store)?.revision ?? newest)
    if (revision <= replica.store.compactedRevision) return done(newest)
    const bytes = COMPACTION_REQUEST.encode({ revision, physical: false })
    return replica.propose({ kind: 'compact', bytes, session: undefined, deadlineMs }, () => done(newest))
  })
}
