/**
 * The replica rebalancer. On the home group's leader, it compares actual with desired placement and writes the next
 * moves to the catalogue. Each space's group carries them out (reconfigure.ts).
 *
 * Peer downtime and the cooldown of replicas count the uptime, so a new or restarted leader continues.
 */
import { hasPartialView, isConnected } from '../member/index.ts'
import { ok, whenAll, memoize, type MemberId } from '../../platform/base/index.ts'
import {
  hasFewVoters,
  memberWithId,
  NEWCOMER_ABANDONED_MS,
  spaceNumbered,
  withUnstartedSuccessor,
  type MemberView,
} from '../../replication/replica/index.ts'
import { encodeSpaceChange, type SpaceChange, type SpaceRecord } from '../../protocol/wire/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../../platform/tasks/index.ts'
import { createPeerDowntime, type PeerDowntime } from './peer-downtime.ts'
import { homeUptime, objectUptime } from './uptimes.ts'
import type { BackfillingServers } from './backfilling-servers.ts'
import { newcomersOf } from './vote-request.ts'
import type { SpacesContext } from './context.ts'
import type { Capacity, CountGate, PlacementContext, Plan, PlacementServer } from '../placement/index.ts'
import { admittingBy, createReplicaAges, isBraking, randomReplicaId, planMoves } from '../placement/index.ts'

/**
 * Maximum spaces whose replica lists are changed concurrently. Across regions each catalogue change takes about 200 ms.
 */
const MAX_CONCURRENT_MOVES = 16
/** The fraction of a disk that moves leave free, for the growth of the replicas there. */
const DISK_RESERVE = 0.1

export interface ReplicaRebalancer {
  /** Plans the next replica moves. Call it after each catalogue change. */
  wake(): void
  /** The members that can host replicas, with their placement attributes. */
  sites(): readonly PlacementServer[]
  /**
   * The number of members that will eventually host replicas, including those that have not started or are still
   * joining.
   */
  expected(): number
  /** The room on each server's disk by its last report, and the size of each space. Only a home server knows them. */
  readonly capacity: Capacity
  /** How long a replica has been listed, as far as this server knows. */
  readonly ageMs: (replica: MemberId) => number
}

const holdersIn = memoize(
  (spaces: readonly SpaceRecord[]) => new Set(spaces.flatMap(({ copies }) => copies.map(({ server }) => server))),
)

const placementChange = ({ space: { number, version, wanted }, copies }: Plan): SpaceChange => ({
  type: 'place',
  number,
  version,
  wanted,
  copies,
})

type NewcomerRules = {
  /** Whether the server is a newcomer that has the catalogue. */
  readonly isHosting: (server: MemberId) => boolean
  /** Its replicas are dropped, which returns the cluster to its state before the growth. */
  readonly isAbandoned: (server: MemberId) => boolean
  readonly admits: (server: MemberId, role: MemberView['role']) => PlacementServer['admits']
}

function newcomerRules(context: Pick<SpacesContext, 'member' | 'home'>, downtime: PeerDowntime): NewcomerRules {
  const { home } = context
  const { membership } = home.status()
  const hosting = Array.from(newcomersOf(context)).filter((id) => memberWithId(membership, id)?.instance !== undefined)
  const isAbandoned = (id: MemberId): boolean => hosting.includes(id) && downtime.awayMs(id) >= NEWCOMER_ABANDONED_MS
  const isArriving = (id: MemberId): boolean =>
    hosting.includes(id) ? !isAbandoned(id) : isConnected(context.member, id)
  const isFirstGrowth = Array.from(newcomersOf(context)).some(isArriving) && hasFewVoters(membership)
  return {
    isHosting: (id) => hosting.includes(id),
    isAbandoned,
    admits(id, role) {
      if (hosting.includes(id)) return 'repairs'
      // A data server that has come with the newcomers would be discarded with them.
      return isFirstGrowth && role === 'data' && !holdersIn(home.spaces()).has(id) ? 'nothing' : undefined
    },
  }
}

export function createReplicaRebalancer(
  { member, home, served, reports }: SpacesContext,
  currentGate: () => CountGate | undefined,
  backfills: Pick<BackfillingServers, 'has'>,
): ReplicaRebalancer {
  const { world, settings, directory, tasks } = member
  const { electionTimeoutMs, replaceAfterMs } = settings
  const nowMs = (): number => world.clock.monotonicMs()
  const isUp = (id: MemberId): boolean => isConnected(member, id)
  // The leader of the object metadata space moves placement groups by the same absences.
  const absences = { uptimes: [homeUptime(member), objectUptime(member)], task: 'absences', limitMs: replaceAfterMs }
  const downtime = createPeerDowntime(nowMs, isUp, electionTimeoutMs, directory.perMember, absences)
  const ages = createReplicaAges(nowMs, homeUptime(member))

  const isIsolated = (id: MemberId): boolean =>
    directory.isSparse() &&
    (hasPartialView(member) ? home.marks().get(id) === 'isolated' : reports.reachOf(id) === 'partners')

  const sites = (): readonly PlacementServer[] => {
    const { members } = home.status().membership
    const replaced = new Set(members.map(({ replaces }) => replaces))
    const unsucceeded = withUnstartedSuccessor(members)
    const voters = members.filter(({ role }) => role === 'voter')
    const drained = home.drained()
    const surplus = new Set(home.scaling().slots?.draining)
    const holders = (): ReadonlySet<MemberId> => holdersIn(home.spaces())
    // Place no replicas on members that have never started, and may never. A joining replacement is skipped too: it
    // has no catalogue yet.
    const hasStarted = ({ id, instance }: MemberView): boolean =>
      isUp(id) || instance !== undefined || downtime.knows(id) || holders().has(id)
    // Whether a joining member replaces the only voter. That voter stays until its replicas have moved, so the
    // replacement must be able to take them.
    const isSuccessor = ({ role, replaces }: MemberView): boolean =>
      role === 'joining' && replaces !== undefined && voters.every(({ id }) => id === replaces)
    // A newcomer that still waits when the others vote keeps the replicas that it has taken.
    const isLateNewcomer = (one: MemberView): boolean =>
      one.role === 'joining' && !isSuccessor(one) && holders().has(one.id)
    const late = new Set(members.filter(isLateNewcomer).map(({ id }) => id))
    const { isHosting, isAbandoned, admits } = newcomerRules({ member, home }, downtime)
    return members
      .filter(
        (member) =>
          isHosting(member.id) ||
          late.has(member.id) ||
          (((member.role !== 'joining' && member.role !== 'leaving') || isSuccessor(member)) && hasStarted(member)),
      )
      .map(({ id, role, leaves, isEmptied }) => ({
        server: id,
        admits: late.has(id) ? 'repairs' : admits(id, role),
        isBackfilling: backfills.has(id),
        awayMs: downtime.awayMs(id),
        isDrained: drained.has(id) || replaced.has(id) || leaves || isAbandoned(id),
        isSurplus: surplus.has(id) && !leaves,
        isReplaced: (replaced.has(id) || leaves) && !drained.has(id),
        awaitsSuccessor: replaced.has(id) && !leaves,
        isLastResort: unsucceeded.has(id) && !leaves && !drained.has(id) && isEmptied !== true,
        isFull: served.isFull(id),
        isIsolated: isIsolated(id),
        zone: served.siteOf(id).zone,
        machine: served.siteOf(id).machine,
      }))
  }

  const expected = (): number => {
    const { members } = home.status().membership
    const replaced = new Set(members.map(({ replaces }) => replaces))
    const drained = home.drained()
    const { isAbandoned } = newcomerRules({ member, home }, downtime)
    return members.filter(
      ({ id, role }) => role !== 'leaving' && !replaced.has(id) && !drained.has(id) && !isAbandoned(id),
    ).length
  }

  const capacity: Capacity = {
    of(server) {
      const { freeBytes = 0, totalBytes = 0 } = { ...reports.of(server) }
      return totalBytes === 0 ? Number.POSITIVE_INFINITY : Math.max(0, freeBytes - totalBytes * DISK_RESERVE)
    },
    sizeOf(number) {
      const space = spaceNumbered(home.spaces(), number)
      return (space && served.statsOf(space)?.sizeBytes) ?? 0
    },
  }

  const step = (ended: StepDone): void => {
    if (home.spaces().length === 0) {
      downtime.suspend()
      return ended(ok(), UNTIL_WOKEN)
    }
    // A data server times absences because it may lead the object metadata space. Any other server seems to run.
    if (hasPartialView(member)) {
      downtime.poll([...home.marks().keys(), ...directory.peers])
      return ended()
    }
    const servers = sites()
    downtime.poll(servers.map(({ server }) => server))
    ages.update(home.spaces())
    if (home.status().role !== 'leader') return ended()
    const gate = currentGate()
    const context: PlacementContext = {
      sites: servers,
      spaces: home.spaces(),
      replaceAfterMs,
      ageMs: ages.ageMs,
      isLed: (space) => space.kind === 'available' || served.leaderOf(space) !== undefined,
      drawId: () => randomReplicaId(world),
      ...(gate && { admitsBalance: admittingBy(gate) }),
      ...(directory.hasDataServers() && {
        perServer: { leaderOf: served.leaderOf, startAt: world.random.fraction() },
        // The servers that are left may not have room for all replicas.
        ...(isBraking(servers) && { capacity }),
      }),
    }
    const plans = planMoves(context, MAX_CONCURRENT_MOVES)
    if (plans.length > 0) return write(plans.map(placementChange), ended)
    const members = new Set(home.status().membership.members.map(({ id }) => id))
    const removedServer = Array.from(home.drained()).find((id) => !members.has(id))
    return removedServer === undefined
      ? ended()
      : write([{ type: 'drain', server: removedServer, isDrained: false }], ended)
  }

  const write = (changes: readonly SpaceChange[], ended: StepDone): void => {
    const deadlineMs = nowMs() + 2 * electionTimeoutMs
    const written = whenAll(changes.length, (result) => ended(result, 0))
    for (const change of changes) {
      const request = { kind: 'space', bytes: encodeSpaceChange(change), session: undefined, deadlineMs } as const
      home.propose(request, written)
    }
  }

  const moving = tasks.begin({
    name: 'move-copies',
    everyMs: electionTimeoutMs,
    backoff: { firstMs: electionTimeoutMs, longestMs: electionTimeoutMs },
    step,
  })
  return { wake: moving.wake, sites, expected, capacity, ageMs: ages.ageMs }
}
