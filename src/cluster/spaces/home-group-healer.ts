/**
 * On the home group's leader, promotes data servers while the group has too few voters, and moves the vote of a server
 * that has been away for `replaceAfterMs` or shares a failure domain needlessly. The leader
 * validates each step like any membership change.
 */
import { isConnected } from '../member/index.ts'
import { ok, type MemberId } from '../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../platform/tasks/index.ts'
import { encodeMemberChange, MIN_SCALING_VOTERS, slotOf } from '../../protocol/wire/index.ts'
import { hasFewVoters, NEWCOMER_ABANDONED_MS } from '../../replication/replica/index.ts'
import { planHomeGroup, spareVoter } from '../placement/index.ts'
import type { SpacesContext } from './context.ts'
import { createPeerDowntime } from './peer-downtime.ts'
import type { ReplicaRebalancer } from './replica-rebalancer.ts'
import { homeUptime } from './uptimes.ts'

/** Election timeouts for which an unreachable standby is awaited before another data server is enlisted. */
const CONNECT_TIMEOUTS = 5

/** Starts the task that heals the home group. Wake it after each membership change. */
export function healHomeGroup(
  { member, home, served }: SpacesContext,
  rebalancer: Pick<ReplicaRebalancer, 'sites'>,
): Task {
  const { world, settings, tasks, directory } = member
  const { electionTimeoutMs, replaceAfterMs } = settings
  const nowMs = (): number => world.clock.monotonicMs()
  // Every home server measures downtime, so that a new leader can continue.
  const downtime = createPeerDowntime(
    nowMs,
    (id) => isConnected(member, id),
    electionTimeoutMs,
    member.directory.perMember,
    { uptimes: [homeUptime(member)], task: 'absent-voters', limitMs: replaceAfterMs },
  )
  // With sparse links a new standby has no link to the leader yet. Each server enlisted meanwhile would stay a home server.
  const isConnecting = (id: MemberId): boolean =>
    !isConnected(member, id) && downtime.awayMs(id) < CONNECT_TIMEOUTS * electionTimeoutMs

  const step = (ended: StepDone): void => {
    if (directory.roleOf(member.self) === 'data') return ended(ok(), UNTIL_WOKEN)
    const { role, config, membership } = home.status()
    const { slots } = home.scaling()
    // A scaling policy adds and removes servers, so it must not make voters of them.
    const { members, wantedVoters = slots === undefined ? settings.voters : MIN_SCALING_VOTERS } = membership
    // Only an operator's word lowers the number of voters, never a server's option.
    const hasTooMany = config.voters.length > (membership.wantedVoters ?? Number.POSITIVE_INFINITY)
    const kinds = new Map(members.flatMap(({ id, kind, instance }) => (kind && instance ? [[id, kind]] : [])))
    downtime.poll([...config.voters, ...config.learners])
    if (kinds.size === 0 && !hasTooMany) {
      downtime.suspend()
      return ended(ok(), UNTIL_WOKEN)
    }
    if (role !== 'leader') return ended()
    // A data server that only its partners reach could not catch up.
    const sites = rebalancer
      .sites()
      .filter(({ server, isIsolated }) => isIsolated !== true || kinds.get(server) !== 'data')
    // A server that has just connected has not announced its zone yet, and would seem to be in a new one.
    if (sites.some(({ server, awayMs }) => awayMs === 0 && !served.hasSite(server))) return ended()
    // A replacement that was only announced must not keep a lost voter from being healed.
    const successors = members.filter(({ id, replaces, instance }) => {
      if (replaces === undefined) return false
      const isMissing = instance === undefined && downtime.awayMs(id) >= NEWCOMER_ABANDONED_MS
      return !isMissing || downtime.awayMs(replaces) < replaceAfterMs
    })
    const replaced = new Set<MemberId | undefined>(successors.map(({ replaces }) => replaces))
    const voters = sites
      .filter(({ server }) => config.voters.includes(server) && !replaced.has(server))
      .map((site) => Object.assign({}, site, { awayMs: downtime.awayMs(site.server) }))
    // Without a failure margin, a member that was only announced must not keep the vote from a data server.
    const patienceMs = (hasStarted: boolean): number =>
      hasStarted || !hasFewVoters(membership) ? NEWCOMER_ABANDONED_MS : CONNECT_TIMEOUTS * electionTimeoutMs
    const newcomers = members.filter(
      ({ id, joining, replaces, instance }) =>
        joining && replaces === undefined && downtime.awayMs(id) < patienceMs(instance !== undefined),
    )
    const spare = hasTooMany ? spareVoter(voters, member.self) : undefined
    const change =
      spare !== undefined
        ? ({ type: 'unseat', id: spare } as const)
        : planHomeGroup({
            voters,
            voting: members.filter((one) => one.role === 'voter' || newcomers.includes(one)).length,
            candidates: sites
              .filter(({ server }) => kinds.has(server))
              .map((site) => Object.assign({ isStandby: kinds.get(site.server) === 'standby' }, site)),
            leader: member.self,
            wantedVoters,
            replaceAfterMs,
            slotOf: slots && ((id) => slotOf(slots, directory.nameOf(id)) ?? 0),
          })
    if (change === undefined) return ended()
    if (change.type === 'enlist' && config.learners.some((id) => kinds.has(id) && isConnecting(id))) return ended()
    if (change.type === 'transfer')
      return member.homeReplica()?.transferLeadership(change.id, nowMs() + 2 * electionTimeoutMs, ended)
    const request = { kind: 'member', bytes: encodeMemberChange(change), session: undefined } as const
    return home.propose({ ...request, deadlineMs: nowMs() + 2 * electionTimeoutMs }, (result) => {
      // A standby that is still catching up is no failure of this task.
      if (!result.ok) return ended(result.error.code === 'learner-not-ready' ? ok() : result, electionTimeoutMs / 4)
      const from = change.type === 'seat' ? change.replaces : undefined
      const fields = { step: change.type, to: directory.nameOf(change.id), from: from && directory.nameOf(from) }
      world.diagnostics.log('info', 'home-group-heals', fields)
      return ended(result, 0)
    })
  }

  const backoff = { firstMs: electionTimeoutMs / 2, longestMs: electionTimeoutMs }
  return tasks.begin({ name: 'heal-home-group', everyMs: electionTimeoutMs, backoff, step })
}
