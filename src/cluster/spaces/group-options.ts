/**
 * The timing of a space's Raft group. A server is in one home group, but may be in hundreds of these, most of them
 * idle.
 */
import { spaceId } from '../../platform/base/index.ts'
import type { Replica, ReplicaOptions } from '../../replication/replica/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import type { MemberState } from '../member/index.ts'
import { replicaOptions } from '../member/index.ts'

/**
 * The leader of a space sends heartbeats less often than that of the home group, and followers wait longer for them.
 * All groups' timers end at the same moments, so that one frame has all heartbeats. A leader whose connection is lost
 * is replaced sooner.
 */
const PATIENCE = 2
const TIMER_GRID = 1 / 5
const LEADER_LOST_STEP = 1 / 2
/** Heartbeats in an election timeout: the fewest that are allowed. */
const HEARTBEATS = 5
/** The pause after the first attempt to lead a new space, in heartbeats. Each further pause is twice as long. */
const FIRST_PAUSE = 1 / 4

/** What this server is to do with its copy of a space. */
export type WantedCopy = { readonly space: SpaceRecord; readonly copy: SpaceRecord['copies'][number]['id'] }

export function spaceGroupOptions(member: MemberState, home: Replica, { space, copy }: WantedCopy): ReplicaOptions {
  const { settings, identity } = member
  const { number, founders, part } = space
  const common = replicaOptions(member, {
    group: number,
    space: spaceId(number),
    self: copy,
    incarnation: identity.current.incarnation,
    bootstrap: founders.includes(copy) ? founders.map((id) => ({ id, name: id.toString(16) })) : undefined,
    rootPasswordHash: home.rootOf(number),
  })
  const electionTimeoutMs = settings.electionTimeoutMs * PATIENCE
  const heartbeatIntervalMs = electionTimeoutMs / HEARTBEATS
  return {
    ...common,
    name: space.name,
    isReserved: home.isReserved(number),
    ...(part && { bounds: part, isHeir: part.cutFrom !== undefined }),
    raft: { ...common.raft, electionTimeoutMs, heartbeatIntervalMs, alignHeartbeats: true },
    timerGridMs: heartbeatIntervalMs * TIMER_GRID,
    leaderLostStepMs: settings.electionTimeoutMs * LEADER_LOST_STEP,
  }
}

/**
 * Lets the first copy of a new space try to lead at once. The other copies begin at about the same time, so the first
 * attempts may find no majority. After some attempts the ordinary election timeout decides. `isOpen` tells whether the
 * copy still serves here.
 */
export function leadFirst({ world, settings }: MemberState, replica: Replica, isOpen: () => boolean): void {
  const attempt = (pauseMs: number): void => {
    const { leader, role } = replica.status()
    if (!isOpen() || leader !== undefined || pauseMs > settings.electionTimeoutMs / 2) return
    // The votes for this candidate may still be on their way to disks. A new election would need new votes.
    if (role !== 'candidate') replica.campaign()
    world.clock.setTimer(pauseMs, () => attempt(pauseMs * 2))
  }
  attempt(settings.heartbeatIntervalMs * FIRST_PAUSE)
}
