/**
 * What the absence of servers puts at risk. Spaces of every kind and placement groups are all replica sets here, so that
 * no guard knows only some of the data.
 */
import { MIN_SAFE_REPLICAS, type MemberId } from '../../platform/base/index.ts'
import { failureMargin } from '../../protocol/wire/index.ts'

export type ReplicaSet = {
  /** The space or shard. All placement groups have one name. */
  readonly name: string
  /** The number of a placement group. */
  readonly group?: number | undefined
  readonly kind: 'strong' | 'available' | 'blobs'
  readonly wanted: number
  /** The servers that have all its data, or a vote. */
  readonly complete: readonly MemberId[]
  /** The servers that are giving up their replica. */
  readonly leaving: readonly MemberId[]
  /** The servers that are copying it. */
  readonly joining: readonly MemberId[]
  /** The newcomers whose learner has caught up. */
  readonly awaitingVote?: readonly MemberId[]
  /** Why its replicas cannot move, if the servers' states do not show that. */
  readonly blocker?: Blocker | undefined
}

export type Blocker = 'no-quorum' | 'no-source' | 'no-target'

export type ServerStates = {
  /** The servers that may hold replicas, reachable or not. */
  readonly eligible: readonly MemberId[]
  isUp(server: MemberId): boolean
  isFull(server: MemberId): boolean
}

export type Risk = {
  /** Whether it serves requests now. */
  readonly isServing: boolean
  /** Whether it has the quorum that a change of its replicas needs. */
  readonly canMove: boolean
  /** Whether a replica is being copied, for whatever reason. */
  readonly isMoving: boolean
  /** What the absence takes from it: its quorum or last replica, or its second replica. */
  readonly loses: 'quorum' | 'redundancy' | undefined
  /** Whether it could spare a server if all were up, and it had its wanted replicas. */
  readonly canSpare: boolean
  /**
   * Whether it gets its wanted replicas without the absent servers. `waiting` is for a leader's next step, and `no-vote`
   * for the promotion of newcomers. With `no-margin` it has them, but so many are down that no other server may stop.
   */
  readonly repair: 'complete' | 'copying' | 'waiting' | 'no-vote' | 'no-margin' | Blocker
}

/** Fewer servers have no failure margin, so waiting for one would never end. */
export const MIN_SERVERS_TO_SPARE = 3

export function riskOf(set: ReplicaSet, servers: ServerStates, isAbsent: (server: MemberId) => boolean): Risk {
  const { kind, complete } = set
  const needs = kind === 'strong' ? 'quorum' : 'one'
  const achievable = Math.min(set.wanted, servers.eligible.length)
  // A full disk still serves its blobs, but takes no write of a space.
  const usable = complete.filter((server) => servers.isUp(server) && (kind === 'blobs' || !servers.isFull(server)))
  const left = usable.filter((server) => !isAbsent(server)).length
  const isServing = failureMargin(needs, complete.length, usable.length) >= 0
  const losesQuorum = isServing && failureMargin(needs, complete.length, left) < 0
  // A blob is acknowledged by two replicas, so a single one may lack it. One replica of an available space suffices in an
  // outage, but a deploy must not outrun its repair.
  const needsTwo = kind === 'blobs' || isMoving(set, servers)
  const losesRedundancy =
    needsTwo && achievable > MIN_SAFE_REPLICAS && left < Math.min(usable.length, MIN_SAFE_REPLICAS)
  const atBest = Math.max(complete.length, achievable)
  const isLargeEnough = Math.max(atBest, servers.eligible.length) >= MIN_SERVERS_TO_SPARE
  return {
    isServing,
    isMoving: isMoving(set, servers),
    canMove: canMove(set, servers),
    loses: losesQuorum ? 'quorum' : isServing && losesRedundancy ? 'redundancy' : undefined,
    canSpare: isLargeEnough && failureMargin(needs, atBest, atBest - 1) >= 0,
    repair: repairOf(set, servers, isAbsent, achievable),
  }
}

const canMove = ({ kind, complete }: ReplicaSet, servers: ServerStates): boolean =>
  kind !== 'strong' ||
  failureMargin('quorum', complete.length, complete.filter((server) => servers.isUp(server)).length) >= 0

const canReceive = (servers: ServerStates, server: MemberId): boolean => servers.isUp(server) && !servers.isFull(server)

const isMoving = (set: ReplicaSet, servers: ServerStates): boolean =>
  set.blocker === undefined &&
  canMove(set, servers) &&
  set.complete.some((server) => servers.isUp(server)) &&
  set.joining.some((server) => canReceive(servers, server) && set.awaitingVote?.includes(server) !== true)

function repairOf(
  set: ReplicaSet,
  servers: ServerStates,
  isAbsent: (server: MemberId) => boolean,
  achievable: number,
): Risk['repair'] {
  const { kind, complete, leaving } = set
  // A server that is only down keeps its replica, until the rebalancer gives up on it.
  const isGone = (server: MemberId): boolean => isAbsent(server) || (leaving.includes(server) && !servers.isUp(server))
  const isShort = complete.filter((server) => !isGone(server)).length < achievable
  // Until a former voter is removed, its group may be in a joint configuration, whose old half has no margin.
  const hasFormerVoter = kind === 'strong' && leaving.some(isGone)
  const awaitingVote = set.awaitingVote?.filter((server) => !isAbsent(server)) ?? []
  const future = [...complete.filter((server) => !isGone(server)), ...awaitingVote]
  const hasSource = complete.some((server) => servers.isUp(server))
  // A drained member is removed only after the newcomers have taken its replicas, for which they need their votes.
  const staying =
    awaitingVote.length === 0
      ? future
      : future.filter((server) => servers.isUp(server) || servers.eligible.includes(server))
  if (!isShort && !hasFormerVoter) return hasSource && lacksMargin(kind, staying, servers) ? 'no-margin' : 'complete'
  if (!hasSource) return 'no-source'
  if (!canMove(set, servers)) return 'no-quorum'
  if (set.blocker !== undefined) return set.blocker
  if (awaitingVote.length > 0 && future.length >= achievable) return 'no-vote'
  if (isMoving(set, servers)) return 'copying'
  const hasTarget = servers.eligible.some((server) => canReceive(servers, server) && !complete.includes(server))
  return hasTarget || !isShort ? 'waiting' : 'no-target'
}

/** A platform that has replaced an instance under a new name does not know of the member that is down. */
function lacksMargin(kind: ReplicaSet['kind'], holders: readonly MemberId[], servers: ServerStates): boolean {
  const up = holders.filter((server) => servers.isUp(server)).length
  if (up === holders.length || holders.length < MIN_SERVERS_TO_SPARE) return false
  if (servers.eligible.filter((server) => servers.isUp(server)).length < MIN_SERVERS_TO_SPARE) return false
  if (kind === 'blobs') return up <= MIN_SAFE_REPLICAS
  return failureMargin(kind === 'strong' ? 'quorum' : 'one', holders.length, up) < 1
}
