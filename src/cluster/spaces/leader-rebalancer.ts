/**
 * The leader rebalancer. It transfers leadership, one space at a time, to the preferred zone or to servers that lead
 * fewer spaces (rule: placement/leader-balancing.ts). The home leader chooses, in load/preferred-leaders.ts.
 *
 * To prevent flapping, a target must have been reachable for a while, and is not given the same space again until a
 * cooldown has passed.
 */
import { type GroupId, type MemberId } from '../../platform/base/index.ts'
import { hasPartialView, isConnected } from '../member/index.ts'
import { spaceNumbered } from '../../replication/replica/index.ts'
import type { StepDone } from '../../platform/tasks/index.ts'
import type { SpacesContext } from './context.ts'
import type { DueTransfer } from './load/preferred-leaders.ts'
import { createDueTransfers, createLeaderChoice } from './load/preferred-leaders.ts'
import { type CountGate } from '../placement/index.ts'

/** How long a server must have been reachable before leadership is transferred to it, in election timeouts. */
const STEADY_TIMEOUTS = 5
/** Cooldown before transferring the same space to the same server again, in election timeouts. */
const PAUSE_TIMEOUTS = 60
/**
 * The first cooldown for a preferred leader, which doubles up to `PAUSE_TIMEOUTS`. The home leader counts the space as
 * led there and plans no other way, so one failed transfer must not stall it for long.
 */
const FIRST_PAUSE_TIMEOUTS = 4

type Transfer = { readonly space: GroupId; readonly to: MemberId; readonly atMs: number; readonly pauseMs: number }

/** Starts the periodic leader rebalancing task. */
export function rebalanceLeaders(context: SpacesContext, currentGate: () => CountGate | undefined): void {
  const { member, home } = context
  const { world, self, settings, directory, groups, tasks } = member
  const { electionTimeoutMs, heartbeatIntervalMs } = settings
  const upSinceMs = new Map<MemberId, number>()
  const longestPauseMs = electionTimeoutMs * PAUSE_TIMEOUTS
  /** Recent transfers, oldest first. They outlast the longest cooldown, so that the backoff does not start again. */
  const recentTransfers: Transfer[] = []

  const dueTransfers = createDueTransfers(context, electionTimeoutMs * STEADY_TIMEOUTS)
  const choose = createLeaderChoice(context, currentGate)
  const lastTransfer = (space: GroupId, server: MemberId): Transfer | undefined =>
    recentTransfers.findLast((transfer) => transfer.space === space && transfer.to === server)
  const isInCooldown = ({ atMs, pauseMs }: Transfer): boolean => world.clock.monotonicMs() - atMs < pauseMs
  const isCoolingDown = (space: GroupId, server: MemberId): boolean => {
    const last = lastTransfer(space, server)
    return last !== undefined && isInCooldown(last)
  }

  /** Returns the servers that have been reachable for a while. */
  const steadyServers = (nowMs: number): readonly MemberId[] => {
    const known = hasPartialView(member) ? directory.peers : directory.known
    const up = new Set([self, ...known.filter((id) => isConnected(member, id))])
    for (const id of upSinceMs.keys()) if (!up.has(id)) upSinceMs.delete(id)
    for (const id of up) if (!upSinceMs.has(id)) upSinceMs.set(id, nowMs)
    return [...up].filter((id) => nowMs - (upSinceMs.get(id) ?? nowMs) >= electionTimeoutMs * STEADY_TIMEOUTS)
  }

  const handOver = ({ space, to, why }: DueTransfer, ended: StepDone): void => {
    const record = spaceNumbered(home.spaces(), space)
    const copy = record?.copies.find(({ server }) => server === to)
    const replica = groups.get(space)
    if (record === undefined || copy === undefined || replica?.status().role !== 'leader') return ended()
    const nowMs = world.clock.monotonicMs()
    const backoffMs = Math.max(electionTimeoutMs * FIRST_PAUSE_TIMEOUTS, 2 * (lastTransfer(space, to)?.pauseMs ?? 0))
    const pauseMs = why === 'preferred' ? Math.min(backoffMs, longestPauseMs) : longestPauseMs
    recentTransfers.push({ space, to, atMs: nowMs, pauseMs })
    return replica.transferLeadership(copy.id, nowMs + electionTimeoutMs, (result) => {
      const names = { space: record.name, from: directory.nameOf(self), to: directory.nameOf(to) }
      world.diagnostics.log('info', 'leader-moves', { ...names, why, success: result.ok })
      // Wait one heartbeat interval before the next leader transfer, so that peers learn of the new leader.
      ended(result, heartbeatIntervalMs)
    })
  }

  const step = (ended: StepDone): void => {
    const nowMs = world.clock.monotonicMs()
    while (recentTransfers[0] !== undefined && nowMs - recentTransfers[0].atMs >= 2 * longestPauseMs)
      recentTransfers.shift()
    const servers = steadyServers(nowMs)
    const due = dueTransfers(servers).find(({ space, to }) => !isCoolingDown(space, to))
    if (due !== undefined) return handOver(due, ended)
    return home.status().role === 'leader' ? choose(servers, ended) : ended()
  }
  tasks.begin({ name: 'spread-leaders', everyMs: electionTimeoutMs, step })
}
