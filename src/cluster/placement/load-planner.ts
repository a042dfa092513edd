/**
 * Plans rebalancing by load, as a state machine without I/O or clock.
 *
 * Reports lag behind the steps that change them. So a step stays *booked*: its weight counts on the target and not on
 * the source until the reports have caught up. Otherwise every overloaded server would choose the same idle target.
 */
import { equalBytes, type GroupId, type MemberId } from '../../platform/base/index.ts'
import { MAX_CONCURRENT_SPLITS, spaceNumbered, splittingShards } from '../../replication/replica/index.ts'
import type { LoadReport, SpaceRecord } from '../../protocol/wire/index.ts'
import { mayAddShard, MIN_WEIGHT, OVERLOADED, WAITING_MS } from './cluster-load.ts'
import { chooseLoadStep, TARGET_FACTOR, weightIn, type LoadStep, type StepContext } from './load-steps.ts'
import { compareIds, type PlacementServer } from './server-selection.ts'

/** How long a server must be overloaded before the planner acts. */
const OVERLOADED_MS = 30_000
/** How long a step stays booked after it has ended. */
const BOOKED_MS = 30_000
/**
 * For this long, a group's load does not return to the server that it left, and leaves the one that it has moved to only
 * if requests wait there. A stricter rule would leave only splits, which cannot be undone.
 */
const COOLDOWN_MS = 300_000
/** A leader transfer that has not happened by then is no longer awaited. */
const TRANSFER_MS = 60_000
/** A server that does not wait is overloaded only this far above the mean. */
const ABOVE_MEAN = 1.25
/**
 * Each step that is taken while no request waits raises the threshold of overload by this much. Weights
 * only estimate what a step does, because a moved replica also shifts reads among the others. Without damping, the
 * planner could pass a small excess from server to server for ever.
 */
const DAMPING = 0.02
/** A larger cluster needs more steps, so each of them raises the threshold in proportion less. */
const DAMPED_SERVERS = 12
/** The damping ends once the mean load has changed by this fraction, or requests wait. */
const LOAD_CHANGE = 0.25
const MAX_STEPS_PER_SERVER = 2
/** With fewer reports, the mean load says too little. */
const MIN_REPORTED_FRACTION = 0.9
/** Balancing by count fills a server only up to this load, well below `OVERLOADED`, so the two never undo each other. */
const CALM_LOAD = 0.4
/** A group whose replicas are all lighter may be balanced by count to any server. */
const IDLE_WEIGHT = 0.002

export type LoadInput = Pick<StepContext, 'sites' | 'spaces' | 'reportOf' | 'leaderOf'> & { readonly nowMs: number }

/** A leader transfer or replica move that evens out counts. */
export type CountMove = {
  readonly type: 'leader' | 'replica'
  readonly space: SpaceRecord
  readonly from: MemberId
  readonly to: MemberId
}

/** Keeps balancing by count from disturbing the balance of load. */
export interface CountGate {
  readonly allows: (move: CountMove) => boolean
  /** Call it for each move that begins. */
  readonly book: (move: CountMove) => void
}

export interface LoadPlanner {
  /** Notes which steps have ended and which servers are overloaded. Call it every few seconds. */
  observe(input: LoadInput): void
  /** Returns up to `most` steps, and books them. */
  plan(input: LoadInput & Pick<StepContext, 'takeRoom'>, limit: number): readonly LoadStep[]
  gate(input: LoadInput): CountGate
  /** When the last step by load ended. The present while one is under way, or the planner cannot act yet. */
  lastStepMs(nowMs: number): number
}

type Booking = {
  readonly step: LoadStep
  readonly isByLoad: boolean
  readonly startMs: number
  endedMs: number | undefined
}

type PlannerState = {
  readonly timeFactor: number
  /** Until then, reports may lack the effects of an earlier planner's steps. */
  readonly readyMs: number
  /** A group has one step by load, or any number of moves by count. */
  readonly bookings: Map<GroupId, readonly Booking[]>
  /** The sum of the booked weights, by server. */
  readonly booked: Map<MemberId, number>
  /** The steps whose cooldown lasts, oldest first. */
  readonly recent: Map<GroupId, readonly { readonly from: MemberId; readonly to: MemberId; readonly untilMs: number }[]>
  overloadedSinceMs: Map<MemberId, number>
  meanLoad: number
  /** What is added to the threshold of overload, and the mean load when the first step raised it. */
  damping: { readonly extra: number; readonly meanLoad: number } | undefined
  lastStepMs: number
  hasReports: boolean
}

/** Creates the planner of one term of leadership. `timeFactor` multiplies all its periods. */
export function createLoadPlanner(startMs: number, timeFactor: number = 1): LoadPlanner {
  const readyMs = startMs + BOOKED_MS * timeFactor
  const state: PlannerState = {
    timeFactor,
    readyMs,
    bookings: new Map(),
    booked: new Map(),
    recent: new Map(),
    overloadedSinceMs: new Map(),
    meanLoad: 0,
    damping: undefined,
    lastStepMs: startMs,
    hasReports: false,
  }
  return {
    observe(input) {
      updateBookings(state, input)
      findOverloaded(state, input)
    },
    plan: (input, limit) => plan(state, input, limit),
    gate: (input) => createGate(state, input),
    lastStepMs(nowMs) {
      const isActing = allBookings(state).some((booking) => booking.isByLoad && booking.endedMs === undefined)
      return isActing || !state.hasReports || nowMs < readyMs ? nowMs : state.lastStepMs
    },
  }
}

const allBookings = ({ bookings }: PlannerState): readonly Booking[] => Array.from(bookings.values()).flat()
const bookingsOf = ({ bookings }: PlannerState, group: GroupId): readonly Booking[] => bookings.get(group) ?? []

function book(state: PlannerState, step: LoadStep, nowMs: number, isByLoad: boolean): void {
  const booking = { step, isByLoad, startMs: nowMs, endedMs: undefined }
  state.bookings.set(step.space.number, [...bookingsOf(state, step.space.number), booking])
  addBookedWeight(state, step, 1)
  if (!isByLoad || step.type === 'split') return
  const { from, to, space } = step
  const untilMs = nowMs + COOLDOWN_MS * state.timeFactor
  state.recent.set(space.number, [...(state.recent.get(space.number) ?? []), { from, to, untilMs }])
}

function cooldownIn({ recent }: PlannerState, { reportOf }: LoadInput): StepContext['isCoolingDown'] {
  return ({ number }, from, to) => {
    const hasWaitingRequests = (reportOf(from)?.waitMs ?? 0) > WAITING_MS
    return recent.get(number)?.some((step) => step.from === to || (step.to === from && !hasWaitingRequests)) === true
  }
}

function addBookedWeight({ booked }: PlannerState, step: LoadStep, sign: 1 | -1): void {
  if (step.type === 'split') return
  booked.set(step.from, (booked.get(step.from) ?? 0) - sign * step.weight)
  booked.set(step.to, (booked.get(step.to) ?? 0) + sign * step.weight)
}

function updateBookings(state: PlannerState, input: LoadInput): void {
  const { nowMs } = input
  for (const booking of allBookings(state)) {
    if (booking.endedMs === undefined && !isUnderWay(booking, input)) {
      booking.endedMs = nowMs
      if (booking.isByLoad) state.lastStepMs = nowMs
    }
    if (nowMs - (booking.endedMs ?? nowMs) < BOOKED_MS * state.timeFactor) continue
    const { number } = booking.step.space
    const others = bookingsOf(state, number).filter((other) => other !== booking)
    if (others.length === 0) state.bookings.delete(number)
    else state.bookings.set(number, others)
    addBookedWeight(state, booking.step, -1)
  }
  if (state.bookings.size === 0) state.booked.clear()
  for (const [number, steps] of state.recent) {
    const unexpired = steps.filter(({ untilMs }) => nowMs < untilMs)
    if (unexpired.length === 0) state.recent.delete(number)
    else state.recent.set(number, unexpired)
  }
}

/** Read from the catalogue, so a step whose entry was lost simply ends. */
function isUnderWay({ step, startMs }: Booking, { spaces, leaderOf, nowMs }: LoadInput): boolean {
  const space = spaceNumbered(spaces, step.space.number)
  if (space === undefined) return false
  if (isChanging(spaces, space)) return true
  const isAwaited = step.type !== 'split' && space.preferredLeader === step.to && leaderOf(space) !== step.to
  return isAwaited && nowMs - startMs < TRANSFER_MS
}

const isChanging = (spaces: readonly SpaceRecord[], { number, copies }: SpaceRecord): boolean =>
  splittingShards(spaces).has(number) || copies.some(({ state }) => state !== 'stays')

const loadOn = ({ booked }: PlannerState, server: MemberId, { load }: LoadReport): number =>
  load + (booked.get(server) ?? 0)

type ReportingServer = { readonly site: PlacementServer; readonly report: LoadReport }

/** A server without a report is left out: it may be the busiest of all. */
function reportedIn({ sites, reportOf }: LoadInput): readonly ReportingServer[] {
  return sites.flatMap((site) => {
    const report = site.awayMs === 0 && !site.isDrained ? reportOf(site.server) : undefined
    return report === undefined ? [] : [{ site, report }]
  })
}

/** Among servers that all wait, steps would only add work and delay growth. */
const mayTakeLoad = ({ site, report }: ReportingServer): boolean =>
  !site.isFull &&
  site.isIsolated !== true &&
  site.admits === undefined &&
  site.isBackfilling !== true &&
  !report.isMachineFull &&
  report.waitMs <= WAITING_MS

function findOverloaded(state: PlannerState, input: LoadInput): void {
  const reported = reportedIn(input)
  const expected = input.sites.filter(({ awayMs, isDrained }) => awayMs === 0 && !isDrained).length
  state.hasReports = reported.length > 0 && reported.length >= MIN_REPORTED_FRACTION * expected
  const mean = reported.reduce((sum, { report }) => sum + report.load, 0) / reported.length
  if (state.hasReports) state.meanLoad = mean
  const { extra = 0, meanLoad: dampedAt = mean } = state.damping ?? {}
  if (Math.abs(state.meanLoad - dampedAt) > LOAD_CHANGE * dampedAt) state.damping = undefined
  const threshold = Math.max(OVERLOADED, ABOVE_MEAN * mean) + extra
  const before = state.overloadedSinceMs
  state.overloadedSinceMs = new Map()
  for (const { site, report } of reported) {
    // Bookings alone overload no server: their weights include the waiting at their source.
    const load = Math.min(report.load, loadOn(state, site.server, report))
    const isOverloaded = load > (report.waitMs > WAITING_MS ? OVERLOADED : threshold)
    if (isOverloaded) state.overloadedSinceMs.set(site.server, before.get(site.server) ?? input.nowMs)
  }
}

function plan(state: PlannerState, input: Parameters<LoadPlanner['plan']>[0], limit: number): readonly LoadStep[] {
  const { nowMs, spaces, sites, reportOf } = input
  if (!state.hasReports || nowMs < state.readyMs || state.overloadedSinceMs.size === 0) return []
  const loadOf = (server: MemberId): number => {
    const report = reportOf(server)
    return report === undefined ? Number.POSITIVE_INFINITY : loadOn(state, server, report)
  }
  const byLoad = (a: PlacementServer, b: PlacementServer): number =>
    loadOf(a.server) - loadOf(b.server) || compareIds(a.server, b.server)
  const reported = reportedIn(input)
  let targets = reported
    .filter(mayTakeLoad)
    .map(({ site }) => site)
    .sort(byLoad)
  const sources = reported.filter(({ site }) => isDue(state, site.server, nowMs)).sort((a, b) => byLoad(b.site, a.site))
  const steps: LoadStep[] = []
  let splits = 0
  const doesAnyWait = reported.some(({ report }) => report.waitMs > WAITING_MS)
  const isSettled = (space: SpaceRecord): boolean =>
    !state.bookings.has(space.number) &&
    !isNewChild(state, space) &&
    !isChanging(spaces, space) &&
    (space.kind === 'available' || input.leaderOf(space) !== undefined)
  const context = { ...input, loadOn: loadOf, isSettled, isCoolingDown: cooldownIn(state, input) }
  for (const { site, report } of sources) {
    if (steps.length === limit) break
    const maySplit =
      splittingShards(spaces).size / 2 + splits < MAX_CONCURRENT_SPLITS && mayAddShard(spaces, sites, splits)
    const step = chooseLoadStep({ ...context, targets, maySplit }, site, report)
    if (step === undefined) continue
    steps.push(step)
    book(state, step, nowMs, true)
    if (report.waitMs > WAITING_MS) state.damping = undefined
    else if (!doesAnyWait) damp(state, sites.length)
    if (step.type === 'split') splits++
    else targets = targets.toSorted(byLoad)
  }
  return steps
}

function damp(state: PlannerState, servers: number): void {
  const { extra = 0, meanLoad = state.meanLoad } = state.damping ?? {}
  const increment = DAMPING * Math.min(1, DAMPED_SERVERS / servers)
  state.damping = { extra: extra + increment, meanLoad }
}

/** Whether the shard comes from a split that is still booked, so that its weight is not known yet. */
function isNewChild({ bookings }: PlannerState, { part }: SpaceRecord): boolean {
  const step = part?.cutFrom && bookings.get(part.cutFrom.parent)?.[0]?.step
  return step?.type === 'split' && part !== undefined && equalBytes(part.start, step.at)
}

/** Whether the server has been overloaded for long enough, and is not waiting for earlier steps. */
function isDue(state: PlannerState, server: MemberId, nowMs: number): boolean {
  if (nowMs - (state.overloadedSinceMs.get(server) ?? nowMs) < OVERLOADED_MS * state.timeFactor) return false
  let underWay = 0
  for (const { step, endedMs } of allBookings(state)) {
    if (step.from !== server) continue
    // The halves of a split shard may be all that the server needs to shed.
    if (step.type === 'split') return false
    if (endedMs === undefined) underWay++
  }
  return underWay < MAX_STEPS_PER_SERVER
}

function createGate(state: PlannerState, input: LoadInput): CountGate {
  const isCalm = reportedIn(input).every(({ report }) => report.load < CALM_LOAD || report.isMachineFull)
  return {
    allows: (move) => allows(state, input, move, isCalm),
    book(move) {
      const weight = weightOf(state, input, move) ?? 0
      if (weight >= IDLE_WEIGHT) book(state, { ...move, weight }, input.nowMs, false)
    },
  }
}

/** Undefined if either server has not reported. */
function weightOf(
  state: PlannerState,
  { reportOf }: LoadInput,
  { type, space, from, to }: CountMove,
): number | undefined {
  const [source, target] = [reportOf(from), reportOf(to)]
  if (source === undefined || target === undefined) return undefined
  let weight = weightIn(source, space.number) - (type === 'leader' ? weightIn(target, space.number) : 0)
  // The source's report may not show yet what has just moved there.
  for (const { step } of bookingsOf(state, space.number)) {
    if (step.type === 'split' || step.to !== from) continue
    weight = step.type === 'leader' && type === 'replica' ? weight + step.weight : Math.max(weight, step.weight)
  }
  return weight
}

function heaviestReplica({ reportOf }: LoadInput, { number, copies }: SpaceRecord): number {
  const reports = copies.flatMap(({ server }) => reportOf(server) ?? [])
  return Math.max(0, ...reports.map((report) => weightIn(report, number)))
}

function allows(state: PlannerState, input: LoadInput, move: CountMove, isCalm: boolean): boolean {
  const { number } = move.space
  const weight = weightOf(state, input, move)
  const target = input.reportOf(move.to)
  if (weight === undefined || target === undefined || state.recent.has(number)) return false
  // The reports do not show yet what the halves of a split weigh.
  if (bookingsOf(state, number).some(({ isByLoad }) => isByLoad) || isNewChild(state, move.space)) return false
  // Servers that share the cores of one machine measure each other's load, and no step by load helps them.
  if (target.isMachineFull && input.reportOf(move.from)?.isMachineFull === true) return true
  const heaviest = Math.max(weight, heaviestReplica(input, move.space))
  if (heaviest < IDLE_WEIGHT) return true
  // Any move of a busy group shifts its reads among all its replicas, which steps by load would then chase.
  if (heaviest > MIN_WEIGHT && !isCalm) return false
  return loadOn(state, move.to, target) + TARGET_FACTOR * weight < CALM_LOAD
}

/** Adapts a gate to `PlacementContext.admitsBalance`. */
export const admittingBy =
  (gate: CountGate) =>
  (space: SpaceRecord, from: MemberId, to: MemberId): boolean => {
    const move = { type: 'replica', space, from, to } as const
    const isAllowed = gate.allows(move)
    if (isAllowed) gate.book(move)
    return isAllowed
  }
