/** Plans replica repair and rebalancing (moves, additions, removals) as pure functions. */
import { MIN_SAFE_REPLICAS, memoize, type MemberId } from '../../platform/base/index.ts'
import { splittingShards } from '../../replication/replica/index.ts'
import type { ReplicaReason, SpaceReplica, SpaceRecord } from '../../protocol/wire/index.ts'
import { MAX_LISTED_REPLICAS } from '../../protocol/wire/index.ts'
import type { PlacementServer } from './server-selection.ts'
import {
  chooseServerFor,
  compareIds,
  failureDomainOverlap,
  canHostReplica,
  isEstablished,
  isZoneOpen,
  leastOverlap,
  siteOf,
  sitesOf,
} from './server-selection.ts'
import { createMoveLimits, isBraking, isOnItsWay, type MoveLimits, type MoveLimitsContext } from './move-limits.ts'
import { isCoolingDown, isPinned } from './replica-ages.ts'
import { addJoining, markLeaving, moveReplica, type ReplicaList } from './replica-lifecycle.ts'
import { createLoads, type Loads, type Capacity } from './server-load.ts'

export type PlacementContext = {
  /** All members. A server that is missing here has left the cluster. */
  readonly sites: readonly PlacementServer[]
  readonly spaces: readonly SpaceRecord[]
  /** Replicas on a server that is unreachable for longer are re-created on other servers. */
  readonly replaceAfterMs: number
  /** How long a replica has been in its space's replica list, as far as this server knows. */
  readonly ageMs: (replica: MemberId) => number
  /** Whether the space has a leader. Only then can its replicas move. */
  readonly isLed: (space: SpaceRecord) => boolean
  readonly drawId: () => MemberId
  /** Maximum concurrent replica moves. Default: `MAX_MOVES`. */
  readonly maxMoves?: number
  /**
   * In a cluster with data servers: limits moves for each server instead, and enables the brake. A turn makes a limited
   * number of searches, and begins at the fraction `startAt` of the spaces, so that hopeless ones cannot use them all.
   */
  readonly perServer?: Pick<MoveLimitsContext, 'leaderOf'> & { readonly startAt: number }
  /**
   * Whether a replica may be placed again on a server that it is leaving. False for Raft groups, whose replica ids are
   * never reused.
   */
  readonly mayReturn?: boolean
  /** If given, replicas go only to servers with enough free capacity. */
  readonly capacity?: Capacity
  /** Asked last before each move that only evens out counts. If it returns true, the move is planned. */
  readonly admitsBalance?: (space: SpaceRecord, from: MemberId, to: MemberId) => boolean
}

/** A space's new replica list. */
export type Plan = { readonly space: SpaceRecord; readonly copies: readonly SpaceReplica[] }

/** Maximum concurrent replica moves in a cluster without data servers. */
const MAX_MOVES = 8
/** With limits for each server, the searches for a target in one turn. Each reads all servers. */
const MAX_SEARCHES = 48
/**
 * Extra fraction of the concurrent move limit reserved for repairing under-replication, so that repairs do not queue
 * behind rebalancing.
 */
const REPAIR_RESERVE = 1 / 4
/** A joining replica is reassigned once its server is unreachable this long. It has no data worth waiting for. */
const JOINING_AWAY_MS = 15_000
/** A server unreachable for less than this is probably restarting. */
const RESTART_MS = 60_000
/**
 * Rebalance only if the most loaded server has at least this many times the replicas that the least loaded would have
 * after the move.
 */
const IMBALANCE = 1.25
/**
 * Maximum replicas that leave a full disk at once; the first few may free enough. An optional move needs a target with
 * capacity for `HEADROOM_FACTOR` such replicas, or two nearly full disks would swap replicas for ever.
 */
const MAX_FULL_DISK_MOVES = 4
const HEADROOM_FACTOR = 16

const isUsable = ({ awayMs, isDrained }: PlacementServer): boolean => awayMs === 0 && !isDrained

const withoutNewcomers = (context: PlacementContext): PlacementContext =>
  context.sites.every(isEstablished) ? context : { ...context, sites: context.sites.filter(isEstablished) }

/** Whether a move repairs under-replication. */
const isRepair = (reason: ReplicaReason): boolean => reason === 'away' || reason === 'number'

/** What the limits on concurrent moves allow in this turn. */
type Gate = Pick<MoveLimits, 'canReceive' | 'book'> & {
  canStart(space: SpaceRecord, reason: ReplicaReason): boolean
  /** Whether moves that repair nothing may start. */
  canRebalance(): boolean
  /** Notes a search for a target, and whether a repair must wait for the one that it found. */
  searched(mustWait?: boolean): void
}

function globalGate(context: PlacementContext, spaces: readonly SpaceRecord[]): Gate {
  const { maxMoves = MAX_MOVES } = context
  const isMoving = (copies: ReplicaList): boolean => copies.some((replica) => isOnItsWay(replica, context))
  let moves = spaces.filter(({ copies }) => isMoving(copies)).length
  return {
    canStart: (_space, reason) => moves < maxMoves + (isRepair(reason) ? Math.ceil(maxMoves * REPAIR_RESERVE) : 0),
    canRebalance: () => moves < maxMoves,
    canReceive: () => true,
    searched: () => undefined,
    book: (space, copies) => void (isMoving(copies) && !isMoving(space.copies) && moves++),
  }
}

/** Repairs come first: while one waits for a server, no rebalancing starts that could take its place. */
function perServerGate(limits: MoveLimits, sites: readonly PlacementServer[]): Gate {
  let searches = 0
  let isRebalancingPaused = isBraking(sites)
  return {
    canStart(space, reason) {
      const canSend = limits.canSend(space)
      isRebalancingPaused ||= !canSend && isRepair(reason)
      return canSend && searches < MAX_SEARCHES
    },
    canRebalance: () => !isRebalancingPaused && searches < MAX_SEARCHES,
    canReceive: limits.canReceive,
    searched(mustWait = false) {
      searches++
      isRebalancingPaused ||= mustWait
    },
    book: (space, copies) => limits.book(space, copies),
  }
}

/** Returns the most urgent catalogue change, or undefined if all replicas are well placed. */
export const planMove = (context: PlacementContext): Plan | undefined => planMoves(context, 1)[0]

/**
 * Returns up to `most` changes of replica lists that can run concurrently, most urgent first, at most one per space.
 */
export function planMoves(context: PlacementContext, limit: number): readonly Plan[] {
  const { perServer } = context
  const splitting = splittingShards(context.spaces)
  const all = splitting.size === 0 ? context.spaces : context.spaces.filter(({ number }) => !splitting.has(number))
  const first = Math.floor((perServer?.startAt ?? 0) * all.length)
  const spaces = first === 0 ? all : all.slice(first).concat(all.slice(0, first))
  // Compute server loads only once: planning runs every second for hundreds of spaces.
  const loads = createLoads(context.spaces, context.capacity)
  const gate =
    perServer === undefined
      ? globalGate(context, spaces)
      : perServerGate(createMoveLimits({ ...context, ...perServer }), context.sites)
  const plans = new Map<SpaceRecord, Plan>()
  const add = ({ space, copies }: Plan): void => {
    plans.set(space, { space, copies })
    gate.book(space, copies)
    loads.replace(space.number, space.copies, copies)
  }
  const settled: SettledSpace[] = []
  for (const space of spaces) {
    if (plans.size === limit) break
    if (!context.isLed(space)) continue
    const holders = sitesOf(context.sites, space.copies)
    const isSettled = space.copies.every(({ state }) => state === 'stays')
    const isFullyReplicated =
      holders.length === space.wanted && holders.length === space.copies.length && holders.every(isUsable)
    const copies = isSettled && isFullyReplicated ? undefined : planRepair(space, context, loads, gate)
    if (copies !== undefined) add({ space, copies })
    else if (isSettled && holders.every(isEstablished)) settled.push({ space, holders })
  }
  // An optional move must not make data depend on a server that may be discarded.
  const established = withoutNewcomers(context)
  const spreading = spreadMoves(established, settled, loads, gate)
  const returning = leaderZoneMoves(established, settled, loads, gate, plans)
  const unplannedOn: SpacesOn = (site) =>
    (spacesBySite(settled).get(site) ?? []).filter(({ space }) => !plans.has(space) && gate.canStart(space, 'balance'))
  while (plans.size < limit && gate.canRebalance()) {
    const next =
      spreading.next().value ??
      returning.next().value ??
      planFullDiskMove(established, unplannedOn, loads, gate) ??
      planBalance(established, unplannedOn, loads, gate)
    if (next === undefined) break
    add(next)
  }
  return Array.from(plans.values())
}

/**
 * Plans a replica move that an operator requested. Undefined if server `from` has no replica, `to` has one, or the
 * replica list is full.
 */
export function planRequestedMove(
  copies: ReplicaList,
  from: MemberId,
  to: MemberId,
  drawId: () => MemberId,
): ReplicaList | undefined {
  const old = copies.find((replica) => replica.server === from && replica.state !== 'leaving')
  if (old === undefined || copies.some((replica) => replica.server === to) || copies.length >= MAX_LISTED_REPLICAS)
    return undefined
  return moveReplica(copies, old, to, 'asked', drawId)
}

/** Replaces lost or drained replicas, and adds or removes replicas to reach the replication factor. */
function planRepair(space: SpaceRecord, context: PlacementContext, loads: Loads, gate: Gate): ReplicaList | undefined {
  const { wanted, copies } = space
  const { sites, mayReturn, drawId } = context
  const { canReceive } = gate
  const staying = copies.filter(({ state }) => state !== 'leaving')
  const canStartMove = (reason: ReplicaReason): boolean => gate.canStart(space, reason)
  const findTarget = (reason: ReplicaReason, without?: SpaceReplica): MemberId | undefined => {
    if (!canStartMove(reason) || copies.length >= MAX_LISTED_REPLICAS) return undefined
    const others = staying.filter((replica) => replica !== without)
    const to = chooseServerFor(space, others, { sites, mayReturn, canReceive }, loads)
    gate.searched(to !== undefined && !canReceive(to) && isRepair(reason))
    return to
  }
  for (const replica of staying) {
    const reason = evictionReason(replica, context)
    if (reason === undefined) continue
    const to = findTarget(reason, replica)
    if (to !== undefined) return canReceive(to) ? moveReplica(copies, replica, to, reason, drawId) : undefined
    // An unreachable server may return, so its replica waits for a replacement. A drained replica leaves even without
    // one, and the space stays under-replicated until a server is available.
    const mustLeave = reason === 'drained' || isBlockingDrain(replica, space, context)
    if (!mustLeave || outlastsShrink(replica, sites) || !canStartMove(reason)) continue
    if (outlastsReplacement(replica, space, sites)) continue
    const fewest = minRemainingReplicas(replica, reason, space, context)
    if (staying.length > fewest && !isServerExpected(space, context, loads)) return markLeaving(copies, replica, reason)
  }
  if (staying.length < wanted) {
    const to = findTarget('number')
    if (to !== undefined) return canReceive(to) ? addJoining(copies, to, 'number', drawId) : undefined
    const unpaired = staying.some(({ state }) => state === 'joining') ? undefined : copies.find(waitsForSuccessor)
    // The only server that could take a new replica still has a leaving one, so let that leave without waiting for its
    // replacement.
    if (unpaired !== undefined && canStartMove('number') && !isServerExpected(space, context, loads))
      return markLeaving(copies, unpaired, 'number')
  }
  if (staying.length > wanted) {
    const isUnreachable = ({ server }: SpaceReplica): boolean => (siteOf(sites, server)?.awayMs ?? 0) > 0
    const holders = sitesOf(sites, staying).filter(isUsable)
    const onlyLeader = holders.find((site) => isLastInLeaderZone(space, site, holders))
    const rank = (replica: SpaceReplica): number =>
      (evictionReason(replica, context) === undefined ? 0 : 4e6) +
      (isUnreachable(replica) ? 2e6 : 0) +
      (replica.state === 'joining' ? 1e6 : 0) +
      (replica.server === onlyLeader?.server ? 0 : 5e5) +
      loads.of(replica.server)
    const [surplus] = [...staying].sort((a, b) => rank(b) - rank(a))
    if (surplus !== undefined) return markLeaving(copies, surplus, 'number')
  }
  return undefined
}

/** Whether the replica stays on a surplus server until it has a successor. One that cannot catch up does not. */
function outlastsShrink({ server, state }: SpaceReplica, sites: readonly PlacementServer[]): boolean {
  const site = siteOf(sites, server)
  return site?.isSurplus === true && (state === 'stays' || (site.awayMs === 0 && !site.isFull))
}

/** Whether the replica stays until it has a successor, because a replacement must not lower the failure margin. */
function outlastsReplacement(
  replica: SpaceReplica,
  { copies }: SpaceRecord,
  sites: readonly PlacementServer[],
): boolean {
  const site = siteOf(sites, replica.server)
  if (site?.awaitsSuccessor === true) {
    // Without the target of a move, its source would leave unreplaced.
    const isTargetOfMove = replica.state === 'joining' && copies.some(({ state }) => state === 'leaving')
    return site.isReplaced === true || isTargetOfMove
  }
  if (site?.isReplaced !== true) return false
  // The successor may be down or full. Only if an operator has shrunk the cluster since is there nothing to wait for.
  return sites.some(
    ({ server, isDrained, awaitsSuccessor }) =>
      (!isDrained || awaitsSuccessor === true) && canHostReplica(server, copies, true),
  )
}

/** Whether the replica leaves only after its replacement has taken over (see `spaces/reconfigure.ts`). */
const waitsForSuccessor = ({ state, reason }: SpaceReplica): boolean =>
  state === 'leaving' && reason !== 'drained' && reason !== 'number'

/**
 * Whether a server may soon be able to take the replica: it is restarting, or its capacity depends on moves in flight.
 * Waiting is safer than removing the old replica, which has the data.
 */
function isServerExpected(
  { number, copies }: SpaceRecord,
  { sites, mayReturn }: PlacementContext,
  { fits, mayFit }: Loads,
): boolean {
  return sites.some(
    ({ server, awayMs, isDrained, isFull }) =>
      !isDrained &&
      canHostReplica(server, copies, mayReturn) &&
      (awayMs > 0 ? awayMs < RESTART_MS : !isFull && mayFit(server, number) && !fits(server, number)),
  )
}

/**
 * Minimum replicas that must remain if this one leaves without a replacement. While other servers are merely full or
 * unreachable, a reachable drained server keeps its blob replica until two others have one, so that one disk failure
 * cannot lose the data. For a space, one other replica suffices.
 */
function minRemainingReplicas(
  replica: SpaceReplica,
  reason: ReplicaReason,
  { copies }: SpaceRecord,
  { sites, capacity }: PlacementContext,
): number {
  const sources = replica.state === 'joining' ? copies.filter(({ state }) => state === 'leaving') : [replica]
  if (!sources.some(({ server }) => siteOf(sites, server)?.awayMs === 0)) return 1
  if (reason !== 'drained') return MIN_SAFE_REPLICAS
  // Count unreachable servers too: they may be healthy and only partitioned from this one.
  const eligible = sites.filter(({ isDrained }) => !isDrained).length
  return capacity === undefined ? 1 : Math.min(MIN_SAFE_REPLICAS, eligible)
}

/**
 * Whether a drain is blocked on a joining replica that cannot catch up, because its server is full or stays
 * unreachable. Dropping that replica unblocks the drain.
 */
function isBlockingDrain(
  { server, state }: SpaceReplica,
  { copies }: SpaceRecord,
  { sites }: PlacementContext,
): boolean {
  const isAwaited = copies.some((replica) => {
    const { isSurplus = false, isReplaced = false, isDrained = true } = { ...siteOf(sites, replica.server) }
    return replica.state === 'leaving' && replica.reason === 'drained' && isDrained && !isSurplus && !isReplaced
  })
  const site = siteOf(sites, server)
  return state === 'joining' && isAwaited && (site?.isFull === true || (site?.awayMs ?? 0) >= RESTART_MS)
}

function evictionReason(
  { id, server, state }: SpaceReplica,
  { sites, replaceAfterMs, ageMs }: PlacementContext,
): 'drained' | 'away' | 'full' | undefined {
  const site = siteOf(sites, server)
  if (site === undefined || site.isDrained) return 'drained'
  const limitMs = state === 'joining' ? Math.min(JOINING_AWAY_MS, replaceAfterMs) : replaceAfterMs
  if (site.awayMs > limitMs) return 'away'
  return state === 'joining' && site.isFull && ageMs(id) > limitMs ? 'full' : undefined
}

/** A space with a leader and no move in progress, and the servers of its replicas. */
type SettledSpace = { readonly space: SpaceRecord; readonly holders: readonly PlacementServer[] }
/** The settled spaces with a replica on the server, for which no move is planned yet. */
type SpacesOn = (site: PlacementServer) => readonly SettledSpace[]

const spacesBySite = memoize((settled: readonly SettledSpace[]) => {
  const bySite = new Map<PlacementServer, SettledSpace[]>()
  for (const entry of settled)
    for (const site of entry.holders) {
      const list = bySite.get(site)
      if (list === undefined) bySite.set(site, [entry])
      else list.push(entry)
    }
  return bySite
})

/** Moves replicas out of a zone or machine that they share with others of their space, if a better server exists. */
function* spreadMoves(
  { sites, drawId }: PlacementContext,
  settled: readonly SettledSpace[],
  loads: Loads,
  gate: Gate,
): Generator<Plan, undefined> {
  // Fast path: most clusters configure no failure domains.
  if (sites.every(({ zone, machine }) => zone === '' && machine === '')) return
  for (const { space, holders } of settled) {
    for (const site of holders) {
      const overlap = failureDomainOverlap(site, holders, site)
      if (overlap === 0) continue
      const others = holders.filter((entry) => entry !== site)
      if (overlap <= leastOverlap(sites, others) || !gate.canStart(space, 'apart')) continue
      const old = replicaOn(space, site.server)
      const staying = space.copies.filter((replica) => replica !== old)
      const findTarget = chooseServerFor(space, staying, { sites, canReceive: gate.canReceive }, loads)
      gate.searched()
      const next = findTarget === undefined || !gate.canReceive(findTarget) ? undefined : siteOf(sites, findTarget)
      if (next === undefined || failureDomainOverlap(next, others) >= overlap) continue
      // Do not move the replica to a server that has not reported its zone yet: it would wrongly look like a separate
      // failure domain.
      if (next.zone === '' && site.zone !== '') continue
      if (next.zone !== site.zone && isLastInLeaderZone(space, site, holders)) continue
      yield { space, copies: moveReplica(space.copies, old, next.server, 'apart', drawId) }
      break
    }
  }
}

/** Whether the space could not be led from its leader zone without the replica on `site`. */
const isLastInLeaderZone = (
  { leadZone }: SpaceRecord,
  site: PlacementServer,
  holders: SettledSpace['holders'],
): boolean => site.zone === leadZone && holders.every((other) => other === site || other.zone !== leadZone)

/** Moves a replica into the leader zone of each space that has none there, as after an outage of that zone. */
function* leaderZoneMoves(
  { sites, drawId, ageMs }: PlacementContext,
  settled: readonly SettledSpace[],
  loads: Loads,
  gate: Gate,
  planned: ReadonlyMap<SpaceRecord, Plan>,
): Generator<Plan, undefined> {
  for (const { space, holders } of settled) {
    const { leadZone } = space
    if (leadZone === undefined || planned.has(space) || !isZoneOpen(sites, leadZone)) continue
    // An unreachable server may not have reported its zone.
    if (holders.some((site) => site.zone === leadZone || !isUsable(site))) continue
    const overlapOf = (site: PlacementServer): number => failureDomainOverlap(site, holders, site)
    const sources = holders.toSorted((a, b) => overlapOf(b) - overlapOf(a) || loads.of(b.server) - loads.of(a.server))
    for (const from of sources) {
      const old = replicaOn(space, from.server)
      // To change the leader zone, an operator first moves a replica to the new one.
      if (isPinned(old, ageMs) || !gate.canStart(space, 'balance')) continue
      const staying = space.copies.filter((replica) => replica !== old)
      const target = chooseServerFor(space, staying, { sites, canReceive: gate.canReceive }, loads)
      gate.searched()
      const to = target === undefined ? undefined : siteOf(sites, target)
      if (to?.zone !== leadZone || isMoreCrowded(to, from, holders)) continue
      if (gate.canReceive(to.server) && loads.fits(to.server, space.number, HEADROOM_FACTOR))
        yield { space, copies: moveReplica(space.copies, old, to.server, 'balance', drawId) }
      break
    }
  }
}

const replicaOn = ({ copies }: SpaceRecord, server: MemberId): SpaceReplica =>
  copies.find((replica) => replica.server === server) as SpaceReplica

/** Moves one replica off a full disk, if another server is known to have capacity. */
function planFullDiskMove(
  { sites, capacity, drawId }: PlacementContext,
  spacesOn: SpacesOn,
  loads: Loads,
  { canReceive }: Gate,
): Plan | undefined {
  if (capacity === undefined) return undefined
  for (const full of sites) {
    if (!full.isFull || full.isDrained || full.awayMs > 0 || loads.leaving(full.server) >= MAX_FULL_DISK_MOVES) continue
    for (const { space } of spacesOn(full)) {
      const old = replicaOn(space, full.server)
      const staying = space.copies.filter((replica) => replica !== old)
      const next = chooseServerFor(space, staying, { sites, canReceive }, loads)
      if (next === undefined || !canReceive(next) || !loads.fits(next, space.number, HEADROOM_FACTOR)) continue
      return { space, copies: moveReplica(space.copies, old, next, 'full', drawId) }
    }
  }
  return undefined
}

/** Moves one replica from the server with the most replicas to the one with the fewest. */
function planBalance(context: PlacementContext, spacesOn: SpacesOn, loads: Loads, gate: Gate): Plan | undefined {
  const byLoad = context.sites
    .filter(isUsable)
    .map((site) => ({ site, load: loads.of(site.server) }))
    .sort((a, b) => a.load - b.load || compareIds(a.site.server, b.site.server))
  const targets = byLoad.filter(({ site }) => !site.isFull && site.isIsolated !== true && gate.canReceive(site.server))
  for (const full of byLoad.toReversed()) {
    // With zones of unequal size, most pairs of servers fail for the target's zone alone, so check each zone once.
    const byZone = new Map<string, readonly SettledSpace[]>()
    let own: readonly SettledSpace[] | undefined
    for (const { site: empty, load } of targets) {
      if (full.load < IMBALANCE * (load + 1)) break
      own ??= spacesOn(full.site)
      let movable = byZone.get(empty.zone)
      if (movable === undefined) byZone.set(empty.zone, (movable = movableToZone(context, own, full.site, empty.zone)))
      for (const { space, holders } of movable) {
        if (holders.includes(empty) || !loads.fits(empty.server, space.number, HEADROOM_FACTOR)) continue
        if (isMoreCrowded(empty, full.site, holders)) continue
        if (context.admitsBalance?.(space, full.site.server, empty.server) === false) continue
        const old = replicaOn(space, full.site.server)
        return { space, copies: moveReplica(space.copies, old, empty.server, 'balance', context.drawId) }
      }
    }
  }
  return undefined
}

const isMoreCrowded = (to: PlacementServer, from: PlacementServer, holders: SettledSpace['holders']): boolean =>
  failureDomainOverlap(to, holders, from) > failureDomainOverlap(from, holders, from)

/** The spaces whose replica on `from` may be rebalanced to some server in the zone. */
function movableToZone(
  { ageMs }: PlacementContext,
  spaces: readonly SettledSpace[],
  from: PlacementServer,
  zone: string,
): readonly SettledSpace[] {
  const target = { ...from, zone, machine: '' }
  return spaces.filter(({ space, holders }) => {
    if (isMoreCrowded(target, from, holders)) return false
    // Its quorum would depend on the target, which may have just joined, and be unready because of that outage.
    if (holders.some(({ awayMs }) => awayMs > 0)) return false
    if (isCoolingDown(replicaOn(space, from.server), ageMs)) return false
    return zone === from.zone || !isLastInLeaderZone(space, from, holders)
  })
}
