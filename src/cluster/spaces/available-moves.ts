/**
 * Carries out replica moves in available spaces. These have no leader, so each server advances its own replica:
 *
 * - A joining replica becomes permanent once it has caught up with another.
 * - A leaving replica rejects writes, and is removed once the remaining replicas have acknowledged all its data.
 *
 * An unreachable server does not know that it should leave and still accepts writes. So its replica stays listed until
 * it returns or an operator declares its disk lost (lost-replicas.ts).
 */
import { ok, type MemberId } from '../../platform/base/index.ts'
import { markCaughtUp } from '../placement/index.ts'
import { encodeSpaceChange, type SpaceReplica, type SpaceRecord } from '../../protocol/wire/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../platform/tasks/index.ts'
import type { ReplicationState } from './available-replicas.ts'
import { withoutLost } from './lost-replicas.ts'
import type { SpacesContext } from './context.ts'

/** The space's replica list once this server's replica has finished joining or leaving, or undefined if it has not. */
export function nextReplicas(
  { copies, wanted }: Pick<SpaceRecord, 'copies' | 'wanted'>,
  self: MemberId,
  localState: Omit<ReplicationState, 'requestFromAll'> | undefined,
  isReachable: (server: MemberId) => boolean,
): readonly SpaceReplica[] | undefined {
  const own = copies.findLast(({ server }) => server === self)
  const others = copies.filter((replica) => replica !== own)
  if (own?.state === 'joining' && localState !== undefined && hasCaughtUp(others, localState, isReachable))
    return markCaughtUp(copies, own)
  // An empty replica has nothing to hand over, but the joining ones complete only by catching up with it.
  if (others.every(({ state }) => state === 'joining')) return undefined
  // Leaving before the successor has caught up would lower the failure margin.
  const joining = others.filter(({ state }) => state === 'joining')
  if (joining.length > 0 && others.length - joining.length < wanted) return undefined
  if (own?.state === 'leaving' && localState?.canBeDeleted(staying(others))) return others
  return undefined
}

/**
 * Whether a joining replica is complete. Catching up with a leaving one does not prove it: that one may have been
 * joining itself, and be empty.
 */
function hasCaughtUp(
  others: readonly SpaceReplica[],
  localState: Pick<ReplicationState, 'hasAllOf' | 'vector'>,
  isReachable: (server: MemberId) => boolean,
): boolean {
  if (staying(others).some((server) => localState.hasAllOf(server))) return true
  const sources = others.filter(({ state }) => state !== 'joining')
  const missing = sources.filter(({ server }) => !localState.hasAllOf(server))
  if (missing.length === sources.length) return false
  if (missing.length === 0) return true
  // Waiting for an unreachable replica would leave the space unavailable, so data from a leaving one must do.
  const hasData = localState.vector.size > 0
  return hasData && !missing.some(({ server }) => isReachable(server))
}

const staying = (copies: readonly SpaceReplica[]): readonly MemberId[] =>
  copies.flatMap(({ server, state }) => (state === 'stays' ? [server] : []))

/**
 * Whether the replicas in the catalogue have all data of a local replica that it no longer lists. If not, triggers
 * anti-entropy.
 */
export function isHandedOver({ copies }: Pick<SpaceRecord, 'copies'>, localState: ReplicationState): boolean {
  if (localState.canBeDeleted(staying(copies))) return true
  // Restart anti-entropy: the peers may have forgotten this replica when the catalogue dropped it.
  localState.requestFromAll()
  return false
}

/** Starts the task that completes replica moves in available spaces. Wake it after each catalogue change. */
export function moveAvailableReplicas({ member, home, available }: SpacesContext): Task {
  const { world, self, tasks } = member
  const { electionTimeoutMs } = member.settings

  /**
   * Whether a replica's server has left the cluster. Older versions could remove a member whose replicas were still in
   * the catalogue.
   */
  const isGone = ({ server }: SpaceReplica): boolean =>
    !home.status().membership.members.some(({ id }) => id === server)

  const isReachable = (server: MemberId): boolean => member.links.isUp(server, 'bulk')

  const step = (ended: StepDone): void => {
    const moving = home
      .spaces()
      .filter(({ kind, copies }) => kind === 'available' && copies.some(({ state }) => state !== 'stays'))
    if (moving.length === 0) return ended(ok(), UNTIL_WOKEN)
    for (const space of moving) {
      const next =
        nextReplicas(space, self, available.replicationStateOf(space.number), isReachable) ??
        (home.status().role === 'leader' ? withoutLost(space, isGone) : undefined)
      if (next === undefined) continue
      const isLeaving = space.copies.some(({ server, state }) => server === self && state === 'leaving')
      if (!isLeaving) return propose(space, next, ended)
      // After a crash, an older catalogue would let this replica accept writes that no peer takes any more.
      return member.storage.engine.checkpoint((saved) =>
        saved.ok && !member.isClosed ? propose(space, next, ended) : ended(saved),
      )
    }
    return ended()
  }

  const propose = (space: SpaceRecord, copies: readonly SpaceReplica[], ended: StepDone): void => {
    const { number, version, wanted, name } = space
    const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
    const deadlineMs = world.clock.monotonicMs() + 2 * electionTimeoutMs
    home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => {
      if (result.ok) world.diagnostics.log('info', 'copy-moved', { space: name, copies: copies.length })
      ended(result)
    })
  }

  return tasks.begin({
    name: 'move-available-copies',
    everyMs: electionTimeoutMs / 4,
    backoff: { firstMs: electionTimeoutMs / 4, longestMs: electionTimeoutMs },
    step,
  })
}
