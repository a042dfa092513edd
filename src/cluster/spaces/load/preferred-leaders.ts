/**
 * Leader placement from the feature level `loads` on. The home leader names a preferred leader in a group's record: by
 * zone and count here, and by load in load-balancer.ts. The group's leader needs only that record to hand over, so no
 * other server needs a view of the whole cluster.
 */
import type { GroupId, MemberId } from '../../../platform/base/index.ts'
import type { StepDone } from '../../../platform/tasks/index.ts'
import { spaceNumbered, spacesOn } from '../../../replication/replica/index.ts'
import { encodeSpaceChange, type SpaceRecord } from '../../../protocol/wire/index.ts'
import { planLeaderTransfer, type LeaderTransfer, type LedSpace } from '../../placement/index.ts'
import type { SpacesContext } from '../context.ts'
import type { LoadBalancer } from './load-balancer.ts'

/** Balancing by count is planned again after this many calls even if only loads have changed. */
const REPLAN_CALLS = 10

/** The servers of the group's replicas in its preferred leader zone. Undefined if it has none. */
export const serversInLeaderZone = (
  { served }: SpacesContext,
  { leadZone, copies }: SpaceRecord,
): LedSpace['inLeaderZone'] =>
  leadZone === undefined
    ? undefined
    : copies.flatMap(({ server }) => (served.siteOf(server).zone === leadZone ? [server] : []))

/** The preferred leader, if it can lead. The preferred zone overrides it while a server there is up. */
function preferredOf(context: SpacesContext, space: SpaceRecord, steady: ReadonlySet<MemberId>): MemberId | undefined {
  const { preferredLeader: server } = space
  if (server === undefined || !steady.has(server)) return undefined
  const inLeaderZone = serversInLeaderZone(context, space)?.filter((candidate) => steady.has(candidate)) ?? []
  return inLeaderZone.length === 0 || inLeaderZone.includes(server) ? server : undefined
}

/** Returns the home leader's step, which names at most one preferred leader. `steady` servers may be named. */
export function createLeaderChoice(
  context: SpacesContext,
  currentGate: LoadBalancer['gate'],
): (steady: readonly MemberId[], ended: StepDone) => void {
  const { member, home, served } = context
  /** The inputs of the last plan, if it found nothing to do. Planning reads every space. */
  let lastIdleInputs: readonly unknown[] = []
  let calls = 0

  return (servers, ended) => {
    const inputs = [home.spaces(), served.version(), Math.floor(calls++ / REPLAN_CALLS), ...servers]
    if (
      inputs.length === lastIdleInputs.length &&
      inputs.every((candidate, index) => candidate === lastIdleInputs[index])
    )
      return ended()
    const steady = new Set(servers)
    const gate = currentGate()
    const led = home.spaces().flatMap((space): readonly LedSpace[] => {
      const actual = served.leaderOf(space)
      if (actual === undefined) return []
      const from = preferredOf(context, space, steady) ?? actual
      const inLeaderZone = serversInLeaderZone(context, space)
      const isInZone = inLeaderZone?.includes(from) ?? true
      const mayLead = (to: MemberId): boolean =>
        to !== from &&
        ((!isInZone && inLeaderZone?.includes(to) === true) ||
          (gate?.allows({ type: 'leader', space, from, to }) ?? true))
      const isAtRest = space.copies.every(({ state }) => state === 'stays')
      const others = isAtRest ? space.copies.map(({ server }) => server).filter(mayLead) : []
      return [{ space: space.number, leader: from, others, inLeaderZone }]
    })
    const next = planLeaderTransfer(servers, led)
    const space = next && spaceNumbered(home.spaces(), next.space)
    lastIdleInputs = next === undefined ? inputs : []
    if (next === undefined || space === undefined) return ended()
    gate?.book({ type: 'leader', space, from: next.from, to: next.to })
    const bytes = encodeSpaceChange({ type: 'prefer', number: next.space, server: next.to })
    const deadlineMs = member.world.clock.monotonicMs() + 2 * member.settings.electionTimeoutMs
    return home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => ended(result, 0))
  }
}

export type DueTransfer = Omit<LeaderTransfer, 'why'> & { readonly why: LeaderTransfer['why'] | 'preferred' }

/**
 * Returns a function that lists the transfers that the groups led here should make. `graceMs` is how long a new leader
 * keeps a group whose preference has not changed, since the preferred server may have handed it over to shut down.
 */
export function createDueTransfers(
  context: SpacesContext,
  graceMs: number,
): (steady: readonly MemberId[]) => readonly DueTransfer[] {
  const { member, home, served } = context
  const { world, self: from } = member
  /** For each local group, when this server last did not lead it, and the preference at that time. */
  let lastFollowed = new Map<GroupId, { readonly atMs: number; readonly preferred: MemberId | undefined }>()

  return (servers) => {
    const nowMs = world.clock.monotonicMs()
    const steady = new Set(servers)
    const before = lastFollowed
    lastFollowed = new Map()
    return spacesOn(home.spaces(), from).flatMap((space): readonly DueTransfer[] => {
      const leads = served.leaderOf(space) === from
      const last = (leads ? before.get(space.number) : undefined) ?? { atMs: nowMs, preferred: space.preferredLeader }
      lastFollowed.set(space.number, last)
      if (!leads || space.copies.some(({ state }) => state !== 'stays')) return []
      const to = preferredOf(context, space, steady)
      const inLeaderZone = serversInLeaderZone(context, space)
      if (inLeaderZone !== undefined && !inLeaderZone.includes(from)) {
        // This needs no preference, so a group returns to its zone even while the home group has no quorum.
        const inZone = to ?? inLeaderZone.find((server) => steady.has(server))
        if (inZone !== undefined && inLeaderZone.includes(inZone))
          return [{ space: space.number, from, to: inZone, why: 'zone' }]
      }
      const isDue = to !== last.preferred || nowMs - last.atMs >= graceMs
      return to === undefined || to === from || !isDue ? [] : [{ space: space.number, from, to, why: 'preferred' }]
    })
  }
}
