/** Raft timing for the groups of spaces. A server may host hundreds, most of them idle. */
import { spaceId } from '../../platform/base/index.ts'
import { spaceNumbered, type Replica, type ReplicaOptions } from '../../replication/replica/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import { replicaOptions, type MemberState, type Metadata } from '../member/index.ts'
import { isSpareVoter } from './reconfigure.ts'
import { newcomersOf } from './vote-request.ts'

/** Spaces use longer timeouts than the home group. Timers are aligned to a grid, so that heartbeats share one frame. */
const TIMEOUT_FACTOR = 2
const TIMER_GRID = 1 / 5
/** Heartbeats per election timeout in a space's Raft group. Five is the allowed minimum. */
const HEARTBEATS = 5
/** Initial backoff between a new space's first Raft election attempts, in heartbeat intervals. It doubles each time. */
const FIRST_PAUSE = 1 / 4

/** A replica that the catalogue assigns to this server. */
export type AssignedReplica = { readonly space: SpaceRecord; readonly copy: SpaceRecord['copies'][number]['id'] }

export const spaceElectionTimeoutMs = ({ electionTimeoutMs }: MemberState['settings']): number =>
  electionTimeoutMs * TIMEOUT_FACTOR

export function spaceGroupOptions(
  member: MemberState,
  home: Metadata,
  { space, copy }: AssignedReplica,
): ReplicaOptions {
  const { settings, identity } = member
  const { number, founders, part } = space
  const common = replicaOptions(member, {
    group: number,
    space: spaceId(number),
    self: copy,
    incarnation: identity.current.incarnation,
    bootstrap: founders.includes(copy) ? founders.map((id) => ({ id, name: id.toString(16) })) : undefined,
    rootPasswordHash: home.rootPasswordHashOf(number),
  })
  const electionTimeoutMs = spaceElectionTimeoutMs(settings)
  const heartbeatIntervalMs = electionTimeoutMs / HEARTBEATS
  return {
    ...common,
    name: space.name,
    isReserved: home.isReserved(number),
    isSpareVoter: (voter) => isSpareVoter(spaceNumbered(home.spaces(), number) ?? space, voter),
    isOnNewcomer(replica) {
      const server = spaceNumbered(home.spaces(), number)?.copies.find(({ id }) => id === replica)?.server
      // A new leader's catalogue may not list the replica yet.
      return server === undefined || newcomersOf({ home }).has(server)
    },
    ...(part && { bounds: part, isChild: part.cutFrom !== undefined }),
    raft: { ...common.raft, electionTimeoutMs, heartbeatIntervalMs, alignHeartbeats: true },
    timerGridMs: heartbeatIntervalMs * TIMER_GRID,
  }
}

/**
 * Makes a new space's first replica start an election at once. Its peers may not be up yet, so it retries with backoff,
 * then falls back to the election timeout. `isOpen` tells whether the replica still serves.
 */
export function campaignEarly({ world, settings }: MemberState, replica: Replica, isOpen: () => boolean): void {
  const attempt = (pauseMs: number): void => {
    const { leader, role } = replica.status()
    if (!isOpen() || leader !== undefined || pauseMs > settings.electionTimeoutMs / 2) return
    // Do not restart an election in progress: peers may still be syncing their votes to disk, and a new term would
    // discard them.
    if (role !== 'candidate') replica.campaign()
    world.clock.setTimer(pauseMs, () => attempt(pauseMs * 2))
  }
  attempt(settings.heartbeatIntervalMs * FIRST_PAUSE)
}
