/**
 * The leader rebalancer. It transfers leadership, one space at a time, to the preferred zone or to servers that lead
 * fewer spaces (rule: placement/leader-balancing.ts). Every server evaluates the rule on peers' announcements, and acts
 * only on spaces it leads.
 *
 * To prevent flapping, a target must have been reachable for a while, and is not given the same space again until a
 * cooldown has passed.
 */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import { isConnected } from '../member/index.ts'
import { spaceNumbered } from '../../replication/replica/index.ts'
import type { SpaceReplica } from '../../protocol/wire/index.ts'
import type { StepDone } from '../../platform/tasks/index.ts'
import type { SpacesContext } from './context.ts'
import type { LeaderTransfer, LedSpace } from '../placement/index.ts'
import { planLeaderTransfer } from '../placement/index.ts'

/** How long a server must have been reachable before leadership is transferred to it, in election timeouts. */
const STEADY_TIMEOUTS = 5
/** Cooldown before transferring the same space to the same server again, in election timeouts. */
const PAUSE_TIMEOUTS = 60

/** Starts the periodic leader rebalancing task. */
export function rebalanceLeaders({ member, home, served }: SpacesContext): void {
  const { world, self, settings, directory, groups, tasks } = member
  const { electionTimeoutMs, heartbeatIntervalMs } = settings
  const upSinceMs = new Map<MemberId, number>()
  const handedOver: { readonly space: GroupId; readonly to: MemberId; readonly atMs: number }[] = []
  /** The inputs of the last plan, if it gave this server nothing to do. Planning reads every space. */
  let idleWith: readonly unknown[] = []

  /** Returns the servers that have been reachable for a while. */
  const steady = (nowMs: number): readonly MemberId[] => {
    const up = new Set([self, ...directory.known.filter((id) => isConnected(member, id))])
    for (const id of upSinceMs.keys()) if (!up.has(id)) upSinceMs.delete(id)
    for (const id of up) if (!upSinceMs.has(id)) upSinceMs.set(id, nowMs)
    return [...up].filter((id) => nowMs - (upSinceMs.get(id) ?? nowMs) >= electionTimeoutMs * STEADY_TIMEOUTS)
  }

  const ledSpaces = (): readonly LedSpace[] =>
    home.spaces().flatMap((space) => {
      const leader = served.leaderOf(space)
      if (leader === undefined) return []
      const isAtRest = space.copies.every(({ state }) => state === 'stays')
      const hadIt = (server: MemberId): boolean =>
        handedOver.some((one) => one.space === space.number && one.to === server)
      const others = space.copies.map(({ server }) => server).filter((server) => server !== leader && !hadIt(server))
      const { leadZone, copies } = space
      const isWished = ({ server }: SpaceReplica): boolean => served.siteOf(server).zone === leadZone
      const wished = leadZone === undefined ? undefined : copies.filter(isWished).map(({ server }) => server)
      return [{ space: space.number, leader, others: isAtRest ? others : [], wished }]
    })

  const handOver = ({ space, to, why }: LeaderTransfer, ended: StepDone): void => {
    const record = spaceNumbered(home.spaces(), space)
    const copy = record?.copies.find(({ server }) => server === to)
    const replica = groups.get(space)
    if (record === undefined || copy === undefined || replica?.status().role !== 'leader') return ended()
    const nowMs = world.clock.monotonicMs()
    handedOver.push({ space, to, atMs: nowMs })
    return replica.transferLeadership(copy.id, nowMs + electionTimeoutMs, (result) => {
      const names = { space: record.name, from: directory.nameOf(self), to: directory.nameOf(to) }
      world.diagnostics.log('info', 'leader-moves', { ...names, why, success: result.ok })
      // Wait one heartbeat interval before the next leader transfer, so that peers learn of the new leader.
      ended(result, heartbeatIntervalMs)
    })
  }

  const step = (ended: StepDone): void => {
    const nowMs = world.clock.monotonicMs()
    while (handedOver[0] !== undefined && nowMs - handedOver[0].atMs >= electionTimeoutMs * PAUSE_TIMEOUTS)
      handedOver.shift()
    const servers = steady(nowMs)
    const inputs = [home.spaces(), served.version(), handedOver.length, ...servers]
    if (inputs.length === idleWith.length && inputs.every((one, at) => one === idleWith[at])) return ended()
    const next = planLeaderTransfer(servers, ledSpaces())
    idleWith = next?.from === self ? [] : inputs
    return next?.from === self ? handOver(next, ended) : ended()
  }
  tasks.begin({ name: 'spread-leaders', everyMs: electionTimeoutMs, step })
}
