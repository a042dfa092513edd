/**
 * Chooses one step that relieves an overloaded server, as a pure function. The cheapest kind comes first: a leader
 * transfer, then a replica move, then a split.
 */
import { memoize, type GroupId, type MemberId } from '../../platform/base/index.ts'
import { spaceNumbered } from '../../replication/replica/index.ts'
import type { LoadReport, SpaceRecord } from '../../protocol/wire/index.ts'
import { MIN_WEIGHT, SPLIT_WEIGHT, WAITING_MS } from './cluster-load.ts'
import { createMoveLimits, type MoveLimitsContext } from './move-limits.ts'
import { isPinned } from './replica-ages.ts'
import { addJoining, moveReplica, type ReplicaList } from './replica-lifecycle.ts'
import { createLoads, type Capacity, type Loads } from './server-load.ts'
import { failureDomainOverlap, siteOf, sitesOf, type PlacementServer } from './server-selection.ts'

/** Work costs more at its target, which batches it less. */
export const TARGET_FACTOR = 1.5
/** A step must leave the target this far below where the source was, so that noise cannot reverse it. */
const MARGIN = 0.1
/** A target needs room for this many times the replica's size. */
const HEADROOM_FACTOR = 2

export type LoadStep = { readonly space: SpaceRecord; readonly from: MemberId; readonly weight: number } & (
  | { readonly type: 'leader'; readonly to: MemberId }
  | { readonly type: 'replica'; readonly to: MemberId }
  | { readonly type: 'split'; readonly at: Uint8Array }
)

export type StepContext = {
  readonly sites: readonly PlacementServer[]
  readonly spaces: readonly SpaceRecord[]
  /** Undefined if the server has not reported lately. */
  readonly reportOf: (server: MemberId) => LoadReport | undefined
  readonly leaderOf: (space: SpaceRecord) => MemberId | undefined
  /** Returns whether pins, the limits on concurrent moves and the target's disk allow a move, and if so counts it. */
  readonly takeRoom: (space: SpaceRecord, from: MemberId, to: MemberId) => boolean
  /** The servers that may take load, least loaded first. */
  readonly targets: readonly PlacementServer[]
  /** The reported load, corrected by the booked steps. */
  readonly loadOn: (server: MemberId) => number
  /** Whether the group is led and at rest, and its reported weights include its last step. */
  readonly isSettled: (space: SpaceRecord) => boolean
  /** Whether a step of the group in this direction could undo a recent one, or pass its load on. */
  readonly isCoolingDown: (space: SpaceRecord, from: MemberId, to: MemberId) => boolean
  readonly maySplit: boolean
}

type Candidate = { readonly space: SpaceRecord; readonly weight: number }

const weightsIn = memoize(({ replicas }: LoadReport) => new Map(replicas.map(({ space, weight }) => [space, weight])))

export const weightIn = (report: LoadReport, space: GroupId): number => weightsIn(report).get(space) ?? 0

/** Each step lowers the higher of two loads, so under a steady load the steps come to an end. */
const isImprovement = (source: number, target: number, weight: number): boolean =>
  weight > MIN_WEIGHT && target + TARGET_FACTOR * weight < source - MARGIN

export function chooseLoadStep(context: StepContext, from: PlacementServer, report: LoadReport): LoadStep | undefined {
  const candidates = report.replicas
    .flatMap(({ space: number, weight }): readonly Candidate[] => {
      const space = weight > MIN_WEIGHT ? spaceNumbered(context.spaces, number) : undefined
      const hasReplicaThere = space?.copies.some(({ server }) => server === from.server) === true
      return hasReplicaThere && context.isSettled(space) ? [{ space, weight }] : []
    })
    .sort((a, b) => b.weight - a.weight)
  for (const choose of [chooseLeader, chooseReplica])
    for (const candidate of candidates) {
      const step = choose(context, from, candidate)
      if (step !== undefined) return step
    }
  return chooseSplit(context, from, report, candidates)
}

function chooseLeader(context: StepContext, from: PlacementServer, { space, weight }: Candidate): LoadStep | undefined {
  const { targets, loadOn, reportOf } = context
  if (context.leaderOf(space) !== from.server) return undefined
  const followers = space.copies.flatMap(({ server }) => siteOf(targets, server) ?? [])
  for (const to of followers.sort((a, b) => loadOn(a.server) - loadOn(b.server))) {
    const report = reportOf(to.server)
    if (report === undefined || leavesLeaderZone(space, from, to)) continue
    if (context.isCoolingDown(space, from.server, to.server)) continue
    // The follower already does its part of the work.
    const moved = weight - weightIn(report, space.number)
    if (isImprovement(loadOn(from.server), loadOn(to.server), moved))
      return { type: 'leader', space, from: from.server, to: to.server, weight: moved }
  }
  return undefined
}

function chooseReplica(
  context: StepContext,
  from: PlacementServer,
  { space, weight }: Candidate,
): LoadStep | undefined {
  const { loadOn } = context
  const holders = sitesOf(context.sites, space.copies)
  const overlap = failureDomainOverlap(from, holders, from)
  const mayLeaveZone =
    context.leaderOf(space) !== from.server && holders.some((other) => other !== from && other.zone === space.leadZone)
  for (const to of context.targets) {
    if (!isImprovement(loadOn(from.server), loadOn(to.server), weight)) break
    if (holders.includes(to) || failureDomainOverlap(to, holders, from) > overlap) continue
    if (leavesLeaderZone(space, from, to) && !mayLeaveZone) continue
    if (context.isCoolingDown(space, from.server, to.server)) continue
    if (context.takeRoom(space, from.server, to.server))
      return { type: 'replica', space, from: from.server, to: to.server, weight }
  }
  return undefined
}

const leavesLeaderZone = ({ leadZone }: SpaceRecord, from: PlacementServer, to: PlacementServer): boolean =>
  from.zone === leadZone && to.zone !== leadZone

/** Shards never merge, so one is split only while requests wait, and some server could take a part of it. */
function chooseSplit(
  { targets: [coolest], loadOn, maySplit }: StepContext,
  { server: from }: PlacementServer,
  report: LoadReport,
  candidates: readonly Candidate[],
): LoadStep | undefined {
  if (!maySplit || report.waitMs <= WAITING_MS || coolest === undefined) return undefined
  if (!isImprovement(loadOn(from), loadOn(coolest.server), SPLIT_WEIGHT / 2)) return undefined
  for (const { space, weight } of candidates) {
    if (weight <= SPLIT_WEIGHT) break
    const keys = report.replicas.find((other) => other.space === space.number)?.keys
    if (keys?.type === 'divisible') return { type: 'split', space, from, weight, at: keys.key }
  }
  return undefined
}

/** Returns a `takeRoom` for one round of planning. */
export function createMoveRoom(context: MoveLimitsContext & { readonly capacity: Capacity }): StepContext['takeRoom'] {
  // Both read every space, and most rounds move nothing.
  let state: { readonly limits: ReturnType<typeof createMoveLimits>; readonly loads: Loads } | undefined
  return (space, from, to) => {
    if (space.copies.some((replica) => replica.server === from && isPinned(replica, context.ageMs))) return false
    state ??= { limits: createMoveLimits(context), loads: createLoads(context.spaces, context.capacity) }
    const { limits, loads } = state
    if (!limits.canSend(space) || !limits.canReceive(to) || !loads.fits(to, space.number, HEADROOM_FACTOR)) return false
    // The replica's id does not matter for counting.
    const copies = addJoining(space.copies, to, 'load', () => to)
    limits.book(space, copies)
    loads.replace(space.number, space.copies, copies)
    return true
  }
}

/** The replica list that a step of the type `replica` makes. */
export function planLoadMove(copies: ReplicaList, from: MemberId, to: MemberId, drawId: () => MemberId): ReplicaList {
  const old = copies.find(({ server }) => server === from)
  return old === undefined ? copies : moveReplica(copies, old, to, 'load', drawId)
}
