/** Plans replica repair and rebalancing (moves, additions, removals) as pure functions. */
import type { MemberId } from '../../platform/base/index.ts'
import { SAFE_COPIES } from '../../platform/base/index.ts'
import { partsInCuts } from '../../replication/replica/index.ts'
import type { CopyReason, SpaceCopy, SpaceRecord } from '../../protocol/wire/index.ts'
import { MAX_LISTED_COPIES } from '../../protocol/wire/index.ts'
import type { Site } from './choosing.ts'
import { chooseFor, compareIds, crowding, isFree } from './choosing.ts'
import type { Copies } from './life.ts'
import { joins, leaves, moves } from './life.ts'
import type { Loads, Room } from './loads.ts'
import { createLoads } from './loads.ts'

export type PlacementContext = {
  /** All members. A server that is missing here has left the cluster. */
  readonly sites: readonly Site[]
  readonly spaces: readonly SpaceRecord[]
  /** Replicas on a server that is unreachable for longer are re-created on other servers. */
  readonly replaceAfterMs: number
  /** How long the replica has been listed, as far as this server knows. */
  readonly ageMs: (copy: MemberId) => number
  /** Whether the space has a leader. Only then can its replicas move. */
  readonly isLed: (space: SpaceRecord) => boolean
  readonly drawId: () => MemberId
  /** Maximum concurrent replica moves. Default: `MAX_MOVES`. */
  readonly mostMoves?: number
  /** Whether a server can take back a replica that is leaving it. Not for Raft groups, whose ids are never reused. */
  readonly mayReturn?: boolean
  /** If given, replicas go only to servers with enough free capacity. */
  readonly room?: Room
}

/** A space's new replica list. */
export type Plan = { readonly space: SpaceRecord; readonly copies: readonly SpaceCopy[] }

/** Maximum concurrent replica moves. A move older than `MOVE_MS` no longer counts, so that others can start. */
const MAX_MOVES = 8
const MOVE_MS = 60_000
/** Extra fraction of the move limit reserved for repairs, so that they do not queue behind rebalancing. */
const SPARE_MOVES = 1 / 4
/** A joining replica has no data worth waiting for: it is reassigned once its server is unreachable this long. */
const JOINING_AWAY_MS = 15_000
/** A server unreachable for less than this is probably restarting. */
const RESTART_MS = 60_000
/** Rebalance only if the fullest server has at least this many times the replicas that the emptiest would then have. */
const IMBALANCE = 1.25
/**
 * Maximum replicas that leave a full disk at once; the first few may free enough. An optional move needs a target with
 * capacity for `PLENTY` such replicas, or two nearly full disks would swap replicas for ever.
 */
const RELIEVED_AT_ONCE = 4
const PLENTY = 16
/** Cooldown before a rebalanced replica may be rebalanced again. */
const BALANCE_PAUSE_MS = 3_600_000

/** Whether a move repairs under-replication. */
const isRepair = (reason: CopyReason): boolean => reason === 'away' || reason === 'number'

/** Whether the concurrency limit allows another replica move for this reason. */
type HasRoom = (reason: CopyReason) => boolean

/** Returns the most urgent catalogue change, or undefined if all replicas are well placed. */
export const planMove = (context: PlacementContext): Plan | undefined => planMoves(context, 1)[0]

/** Returns up to `most` changes that can run concurrently, most urgent first, at most one per space. */
export function planMoves(context: PlacementContext, most: number): readonly Plan[] {
  const { ageMs, mostMoves = MAX_MOVES } = context
  const inCuts = partsInCuts(context.spaces)
  const spaces = inCuts.size === 0 ? context.spaces : context.spaces.filter(({ number }) => !inCuts.has(number))
  // Compute server loads once: this runs every second for hundreds of spaces.
  const loads = createLoads(context.spaces, context.room)
  const isMoving = (copies: Copies): boolean =>
    copies.some(({ id, state }) => state === 'joining' && ageMs(id) < MOVE_MS)
  let moves = spaces.filter(({ copies }) => isMoving(copies)).length
  const hasRoom: HasRoom = (reason) => moves < mostMoves + (isRepair(reason) ? Math.ceil(mostMoves * SPARE_MOVES) : 0)
  const plans = new Map<SpaceRecord, Plan>()
  const add = ({ space, copies }: Plan): void => {
    plans.set(space, { space, copies })
    if (isMoving(copies) && !isMoving(space.copies)) moves++
    loads.replace(space.number, space.copies, copies)
  }
  for (const space of spaces) {
    if (plans.size === most) break
    const copies = context.isLed(space) ? repaired(space, context, loads, hasRoom) : undefined
    if (copies !== undefined) add({ space, copies })
  }
  while (plans.size < most && hasRoom('balance')) {
    const left = { ...context, spaces: spaces.filter((space) => !plans.has(space) && context.isLed(space)) }
    const next = planApart(left, loads) ?? planRelief(left, loads) ?? planBalance(left, loads)
    if (next === undefined) break
    add(next)
  }
  return Array.from(plans.values())
}

/** Plans a move that an operator requested. Undefined if `from` has no replica, `to` has one, or the list is full. */
export function planAsked(copies: Copies, from: MemberId, to: MemberId, drawId: () => MemberId): Copies | undefined {
  const old = copies.find((copy) => copy.server === from && copy.state !== 'leaving')
  if (old === undefined || copies.some((copy) => copy.server === to) || copies.length >= MAX_LISTED_COPIES)
    return undefined
  return moves(copies, old, to, 'asked', drawId)
}

/** Replaces lost or drained replicas, and adds or removes replicas to reach the replication factor. */
function repaired(space: SpaceRecord, context: PlacementContext, loads: Loads, hasRoom: HasRoom): Copies | undefined {
  const { wanted, copies } = space
  const { sites, drawId } = context
  const staying = copies.filter(({ state }) => state !== 'leaving')
  const better = (reason: CopyReason, without?: SpaceCopy): MemberId | undefined =>
    hasRoom(reason) && copies.length < MAX_LISTED_COPIES
      ? chooseFor(
          space,
          staying.filter((copy) => copy !== without),
          context,
          loads,
        )
      : undefined
  for (const copy of staying) {
    const reason = whyAway(copy, context)
    if (reason === undefined) continue
    const to = better(reason, copy)
    if (to !== undefined) return moves(copies, copy, to, reason, drawId)
    // An unreachable server may return, so its replica waits for a replacement. A drained replica leaves even without
    // one, and the space stays under-replicated until a server is available.
    const mustGo = reason === 'drained' || isInVain(copy, space, context)
    const fewest = fewestCopies(copy, reason, space, context)
    if (mustGo && hasRoom(reason) && staying.length > fewest && !isServerExpected(space, context, loads))
      return leaves(copies, copy, reason)
  }
  if (staying.length < wanted) {
    const to = better('number')
    if (to !== undefined) return joins(copies, to, 'number', drawId)
    const unpaired = staying.some(({ state }) => state === 'joining') ? undefined : copies.find(waitsForSuccessor)
    // Only the server being vacated could take a new replica, so the old replica must go first.
    if (unpaired !== undefined && hasRoom('number') && !isServerExpected(space, context, loads))
      return leaves(copies, unpaired, 'number')
  }
  if (staying.length > wanted) {
    const isSilent = ({ server }: SpaceCopy): boolean => sites.some((site) => site.server === server && site.awayMs > 0)
    const rank = (copy: SpaceCopy): number =>
      (whyAway(copy, context) === undefined ? 0 : 4e6) +
      (isSilent(copy) ? 2e6 : 0) +
      (copy.state === 'joining' ? 1e6 : 0) +
      loads.of(copy.server)
    const [surplus] = [...staying].sort((a, b) => rank(b) - rank(a))
    if (surplus !== undefined) return leaves(copies, surplus, 'number')
  }
  return undefined
}

/** Whether the replica leaves only after its replacement has taken over (see `regroup.ts`). */
const waitsForSuccessor = ({ state, reason }: SpaceCopy): boolean =>
  state === 'leaving' && reason !== 'drained' && reason !== 'number'

/**
 * Whether a candidate server may soon be usable: it is restarting, or its capacity depends on moves in flight. Waiting
 * beats removing the old replica, which has the data.
 */
function isServerExpected(
  { number, copies }: SpaceRecord,
  { sites, mayReturn }: PlacementContext,
  { fits, mayFit }: Loads,
): boolean {
  return sites.some(
    ({ server, awayMs, isDrained, isFull }) =>
      !isDrained &&
      isFree(server, copies, mayReturn) &&
      (awayMs > 0 ? awayMs < RESTART_MS : !isFull && mayFit(server, number) && !fits(server, number)),
  )
}

/**
 * Minimum replicas that must remain if this one leaves without a replacement. While other servers are merely full or
 * unreachable, a reachable drained server keeps its blob replica until two others have one, so that one disk failure
 * cannot lose the data. For a space, one other replica suffices.
 */
function fewestCopies(
  copy: SpaceCopy,
  reason: CopyReason,
  { copies }: SpaceRecord,
  { sites, room }: PlacementContext,
): number {
  const givers = copy.state === 'joining' ? copies.filter(({ state }) => state === 'leaving') : [copy]
  if (!givers.some(({ server }) => sites.some((site) => site.server === server && site.awayMs === 0))) return 1
  if (reason !== 'drained') return SAFE_COPIES
  // Count unreachable servers too: they may be healthy and only partitioned from this one.
  const able = sites.filter(({ isDrained }) => !isDrained).length
  return room === undefined ? 1 : Math.min(SAFE_COPIES, able)
}

/**
 * Whether a drain is blocked on a joining replica that cannot catch up, because its server is full or stays
 * unreachable. Dropping that replica unblocks the drain.
 */
function isInVain({ server, state }: SpaceCopy, { copies }: SpaceRecord, { sites }: PlacementContext): boolean {
  const isAwaited = copies.some((copy) => copy.state === 'leaving' && copy.reason === 'drained')
  const site = sites.find((one) => one.server === server)
  return state === 'joining' && isAwaited && (site?.isFull === true || (site?.awayMs ?? 0) >= RESTART_MS)
}

function whyAway(
  { id, server, state }: SpaceCopy,
  { sites, replaceAfterMs, ageMs }: PlacementContext,
): 'drained' | 'away' | 'full' | undefined {
  const site = sites.find((one) => one.server === server)
  if (site === undefined || site.isDrained) return 'drained'
  const limitMs = state === 'joining' ? Math.min(JOINING_AWAY_MS, replaceAfterMs) : replaceAfterMs
  if (site.awayMs > limitMs) return 'away'
  return state === 'joining' && site.isFull && ageMs(id) > limitMs ? 'full' : undefined
}

/** Moves one replica out of a zone or machine that it shares with others of its space, if a better server exists. */
function planApart({ sites, spaces, drawId }: PlacementContext, loads: Loads): Plan | undefined {
  // Fast path: most clusters configure no failure domains.
  if (sites.every(({ zone, machine }) => zone === '' && machine === '')) return undefined
  for (const space of spaces) {
    if (space.copies.some(({ state }) => state !== 'stays')) continue
    for (const old of space.copies) {
      const site = sites.find(({ server }) => server === old.server)
      const staying = space.copies.filter((copy) => copy !== old)
      const others = sites.filter(({ server }) => staying.some((copy) => copy.server === server))
      const better = chooseFor(space, staying, { sites }, loads)
      const next = sites.find(({ server }) => server === better)
      if (site === undefined || next === undefined || crowding(next, others) >= crowding(site, others)) continue
      // A server that has not reported its zone yet would wrongly look like a separate failure domain.
      if (next.zone === '' && site.zone !== '') continue
      return { space, copies: moves(space.copies, old, next.server, 'apart', drawId) }
    }
  }
  return undefined
}

/** Moves one replica off a full disk, if another server is known to have capacity. */
function planRelief({ sites, spaces, room, drawId }: PlacementContext, loads: Loads): Plan | undefined {
  if (room === undefined) return undefined
  for (const full of sites) {
    if (!full.isFull || full.isDrained || full.awayMs > 0 || loads.leaving(full.server) >= RELIEVED_AT_ONCE) continue
    for (const space of spaces) {
      const old = space.copies.find(({ server }) => server === full.server)
      if (old === undefined || space.copies.some(({ state }) => state !== 'stays')) continue
      const staying = space.copies.filter((copy) => copy !== old)
      const next = chooseFor(space, staying, { sites }, loads)
      if (next === undefined || !loads.fits(next, space.number, PLENTY)) continue
      return { space, copies: moves(space.copies, old, next, 'full', drawId) }
    }
  }
  return undefined
}

/** Moves one replica from the fullest server to the emptiest, by replica count: actual load is not known. */
function planBalance({ sites, spaces, ageMs, drawId }: PlacementContext, loads: Loads): Plan | undefined {
  const load = loads.of
  const able = sites.filter(({ awayMs, isDrained }) => awayMs === 0 && !isDrained)
  const byLoad = [...able].sort((a, b) => load(a.server) - load(b.server) || compareIds(a.server, b.server))
  const settled = spaces.filter(({ copies }) => copies.every(({ state }) => state === 'stays'))
  const mayMove = ({ id, reason }: SpaceCopy): boolean => reason !== 'balance' || ageMs(id) > BALANCE_PAUSE_MS
  for (const full of byLoad.toReversed()) {
    for (const empty of byLoad) {
      if (load(full.server) < IMBALANCE * (load(empty.server) + 1)) break
      if (empty.isFull) continue
      for (const space of settled) {
        const old = space.copies.find(({ server }) => server === full.server)
        if (old === undefined || !mayMove(old) || space.copies.some(({ server }) => server === empty.server)) continue
        if (!loads.fits(empty.server, space.number, PLENTY)) continue
        const others = sites.filter((site) =>
          space.copies.some(({ server }) => server === site.server && server !== full.server),
        )
        if (crowding(empty, others) > crowding(full, others)) continue
        // Keep the last replica in the preferred leader zone, or the space could not be led from there.
        const inZone = ({ zone }: Site): boolean => zone === space.leadZone
        if (inZone(full) && ![...others, empty].some(inZone)) continue
        return { space, copies: moves(space.copies, old, empty.server, 'balance', drawId) }
      }
    }
  }
  return undefined
}
