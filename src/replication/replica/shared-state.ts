/**
 * Publishes a replica's state for the reads of another thread: see `storage/engine/sharing.ts`. Only applied entries are
 * published, so a reader sees nothing that is not durable, or that the archive's gate still holds.
 */
import type { Raft } from '../../raft/index.ts'
import type { Share } from '../../storage/engine/index.ts'
import { sharedKeysOf, spaceInterval } from '../../storage/mvcc/index.ts'
import { checkClientsAllowed } from './etcd-mirror.ts'
import { PUBLISHED } from './published-state.ts'
import { restoreRefusal } from './spaces/restoring.ts'
import type { ReplicaState } from './state.ts'
import type { ShareOwner } from './types.ts'

/** Whether the server would serve a read of this replica without further conditions. */
function isReadable({ applier, isClosed }: ReplicaState): boolean {
  const refusal = checkClientsAllowed(applier.follow) ?? restoreRefusal(applier.restoreRecord)
  return !isClosed && refusal === undefined && applier.bounds === undefined && applier.alarms.list().length === 0
}

/** Returns a check for whether no other server can have acknowledged a write that this replica has not applied. */
export function trackSolitude(raft: Pick<Raft, 'basicStatus' | 'status'>, appliedIndex: () => number): () => boolean {
  let since: { readonly term: number; readonly lastIndex: number } | undefined
  return () => {
    const { role, term, lastIndex, config } = raft.basicStatus()
    // The newest configuration, with its learners: they may apply a write, and answer its client, before the leader does.
    const members = config.voters.length + config.votersOutgoing.length + config.learners.length
    if (role !== 'leader' || members > 1 || since?.term !== term) since = undefined
    if (role !== 'leader' || members > 1) return false
    // A removed member is sent entries until its removal is committed.
    if (since === undefined && raft.status().progress.some(({ id }) => !config.voters.includes(id))) return false
    // It, or an earlier leader, may have acknowledged any entry up to here.
    since ??= { term, lastIndex }
    return appliedIndex() >= since.lastIndex
  }
}

export function shareState(replica: ReplicaState, owner: ShareOwner): Share | undefined {
  const { applier, environment, options, raft, world } = replica
  const { store } = applier
  const { ownerLease } = environment
  const isAlone = trackSolitude(raft, () => environment.engine.appliedIndex(options.group))
  const describe = (numbers: Float64Array): boolean => {
    numbers[PUBLISHED.revision] = store.revision
    numbers[PUBLISHED.compactedRevision] = store.compactedRevision
    numbers[PUBLISHED.term] = raft.basicStatus().term
    numbers[PUBLISHED.indexVersion] = store.indexVersion()
    numbers[PUBLISHED.isWhole] = Number(applier.ifWhole() !== undefined)
    numbers[PUBLISHED.isAlone] = Number(isAlone())
    numbers[PUBLISHED.ownedUntilMs] =
      ownerLease === undefined ? Infinity : world.clock.wallMs() + ownerLease.remainingMs()
    return applier.store === store && isReadable(replica) && owner.isValid()
  }
  if (replica.share !== undefined || !isReadable(replica)) return undefined
  const stopListening = ownerLease?.onUpdate(() => replica.share?.publish())
  const onEnd = (): void => {
    stopListening?.()
    replica.share = undefined
    owner.onEnd()
  }
  const part = { interval: spaceInterval(options.space), has: sharedKeysOf(options.space), describe, onEnd }
  replica.share = environment.engine.share?.(part)
  if (replica.share === undefined) stopListening?.()
  return replica.share
}
