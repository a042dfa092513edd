/**
 * Decides how many servers the cluster needs, as a pure function of what the leader observes over time.
 *
 * CPU time alone misleads, because servers batch: one that is 90 % busy may take ten times its load. So the cluster
 * grows only while requests wait, and shrinks by CPU time, which overestimates what fewer servers would need.
 */
import { TARGET_UTILIZATION_PERCENT, type ScalingAdvice, type ScalingNote } from '../../protocol/wire/index.ts'
import { WAITING_MS } from './cluster-load.ts'
import { serversForDisks, sharesOf, type DiskUse } from './disk-sizing.ts'
import { observeShrink, type ShrinkMemory } from './failed-shrink.ts'

export type SizingLoad = {
  readonly busyShare: number
  readonly waitMs: number
  /** False if most of the load cannot be spread, or the machine has no free core. Waiting then buys no server. */
  readonly isSpreadable: boolean
}

export type SizingInput = {
  readonly nowMs: number
  /** The number of slots, or without a policy of members. */
  readonly size: number
  /** The fewest servers that the voters and the policy allow. */
  readonly min: number
  /** The load of each server that has reported lately. */
  readonly loads: readonly SizingLoad[]
  /** Members without a recent report. Their load is unknown, not zero. */
  readonly unreported: number
  /** Members that have been away for longer than `replaceAfterMs`. They are not among the `unreported`. */
  readonly lost: number
  readonly replicas: number
  /** The disks of the servers that are not `lost`, first those that would stay longest. */
  readonly disks: readonly DiskUse[]
  /** How many of those servers are being drained to shrink the cluster. */
  readonly draining: number
  /** When the planner last moved or split anything. */
  readonly lastStepMs: number
  /** True until shortly after the last slot was filled. */
  readonly isAwaitingServers: boolean
  /** True during a repair or an upgrade. */
  readonly isFragile: boolean
  /** True if only the operator can end that, by finishing the upgrade. */
  readonly isUpgradeUnfinished?: boolean
  readonly shrinkAfterMs: number
  readonly targetUtilizationPercent?: number | undefined
  /** Shortens the periods of growth in the simulator. Default: 1. */
  readonly timeFactor?: number
}

/** What the leader remembers between observations. A new leader inherits only `lowSinceMs`. */
export type SizingMemory = ShrinkMemory & {
  readonly size?: number
  readonly targetUtilizationPercent?: number | undefined
  readonly grewMs?: number | undefined
  readonly shrankMs?: number | undefined
  readonly highSinceMs?: number | undefined
  readonly lowSinceMs?: number | undefined
  /** When the load was last known to be low. */
  readonly lastLowMs?: number | undefined
  /** How often `shrinkAfterMs` has doubled. */
  readonly doublings?: number
}

export type Sizing = Pick<ScalingAdvice, 'needed' | 'reasons'> & {
  /** The size to aim for now: `needed`, or one step down towards it. */
  readonly next: number
  /** A shrink that is under way must stop at this size. */
  readonly least: number
  readonly memory: SizingMemory
}

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
const GROW_AFTER_MS = MINUTE_MS
/** The planner first spreads the load over the present servers, but a shifting load may keep it busy for ever. */
const PLANNER_QUIET_MS = 30_000
const PLANNER_LIMIT_MS = 2 * MINUTE_MS
/** The cluster grows only this far above its target utilisation, so that growth does not follow a shrink. */
const HYSTERESIS_PERCENT = 10
const REPLICAS_PER_SERVER = { grow: 100, shrink: 80 } as const
const MAX_SHRINK = 0.25
/** The pause between two steps down, as a share of `shrinkAfterMs`: two minutes by default. */
const SHRINK_PAUSE = 2 / 15
/** The longest gap in the reports that counts as low load, as a share of `shrinkAfterMs`. */
const MAX_GAP = 1 / 5
const PROBATION_MS = 10 * MINUTE_MS
const MAX_DOUBLINGS = 6
/** The leader sizes by load only with reports from this share of the members. */
const MIN_REPORTED = 0.9

export const DISKS_TOO_SMALL: ScalingNote = { kind: 'disks', text: 'the data would not fit on fewer disks' }

const UNFINISHED_UPGRADE: ScalingNote = {
  kind: 'upgrade',
  text: 'idle servers stay until the upgrade is finished: skein upgrade finish',
}

const percent = (share: number): string => `${Math.round(share * 100)} %`
const isWaiting = ({ waitMs, isSpreadable }: SizingLoad): boolean => waitMs > WAITING_MS && isSpreadable
const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, number) => sum + number, 0)

/** Mean busy shares above which the cluster may grow, and up to which it may shrink. */
function busyLimits(input: SizingInput): { readonly grow: number; readonly shrink: number } {
  const target = input.targetUtilizationPercent ?? TARGET_UTILIZATION_PERCENT.default
  return { grow: (target + HYSTERESIS_PERCENT) / 100, shrink: target / 100 }
}

/** What one observation says about the load and the data. Every size includes the `lost` members. */
type Demand = {
  /** The sum of the reported busy shares: the load, in fully busy servers. */
  readonly busyServers: number
  /** The servers on which requests wait, and which more servers would relieve. */
  readonly waiting: readonly SizingLoad[]
  /** Whether enough members have reported for sizing by load. */
  readonly isLoadKnown: boolean
  readonly isHigh: boolean
  readonly isLow: boolean
  /** The smallest size at which load and data stay below the thresholds for shrinking. */
  readonly estimatedSize: number
  /** `estimatedSize`, raised above a size that has already proved too small. */
  readonly sufficientSize: number
  readonly shrinks: ShrinkMemory
}

type Target = Pick<Sizing, 'needed' | 'reasons'>

export function planSize(remembered: SizingMemory, input: SizingInput): Sizing {
  const { size, lost, targetUtilizationPercent } = input
  // A size that was too small for another target may do for this one.
  const before =
    remembered.targetUtilizationPercent === targetUtilizationPercent ? remembered : { targetUtilizationPercent }
  const demand = assessDemand(before, input)
  const memory = updateMemory(before, input, demand)

  const growth = planGrowth(memory, input, demand)
  if (growth.needed > size) return { ...growth, next: growth.needed, least: size, memory }

  // Below this size the cluster would have to grow again.
  const leastForData = sizeForData(input, 'grow').needed
  const leastForLoad = Math.ceil(demand.busyServers / busyLimits(input).grow) + lost
  const least = Math.max(leastForData, Math.min(size, leastForLoad))
  return { ...planShrink(memory, input, demand), least, memory }
}

function assessDemand(before: SizingMemory, input: SizingInput): Demand {
  const { size, loads, unreported, lost, isFragile } = input
  const busyServers = sumOf(loads.map(({ busyShare }) => busyShare))
  const waiting = loads.filter(isWaiting)
  const isLoadKnown = loads.length > 0 && loads.length >= MIN_REPORTED * (loads.length + unreported)

  const sizeForLoad = Math.ceil(busyServers / busyLimits(input).shrink) + lost
  const estimatedSize = Math.max(sizeForData(input, 'shrink').needed, sizeForLoad)
  const shrinks = trackShrinks(before, input, busyServers)
  const { failed } = shrinks
  // A failed shrink limits the next one, but is no reason to grow.
  const sizeAfterFailure = failed === undefined ? 0 : Math.min(size, failed.servers + 1 + lost)
  const sufficientSize = Math.max(estimatedSize, sizeAfterFailure)

  const isHigh = isLoadKnown && waiting.length > 0 && busyServers > busyLimits(input).grow * loads.length
  const isLow = isLoadKnown && unreported === 0 && !isFragile && sufficientSize < size
  return { busyServers, waiting, isLoadKnown, isHigh, isLow, estimatedSize, sufficientSize, shrinks }
}

function trackShrinks(before: ShrinkMemory, input: SizingInput, busy: number): ShrinkMemory {
  const { nowMs, size, lost, draining, disks, unreported, timeFactor = 1 } = input
  // A missing report would look like less load and less data.
  if (unreported > 0) return before
  const limits = { busyLimit: busyLimits(input).grow, probationMs: PROBATION_MS * timeFactor }
  return observeShrink(before, { nowMs, present: size - lost, draining, busy, disks, ...limits })
}

function updateMemory(before: SizingMemory, input: SizingInput, demand: Demand): SizingMemory {
  const { nowMs, size } = input
  const { highSinceMs, lowSinceMs } = before
  const resized = afterResize(before, input)
  // Removing servers itself causes gaps in the reports. They pause a shrink, but do not restart its long wait.
  const hasShrunkWhileLow = lowSinceMs !== undefined && resized.shrankMs !== undefined && resized.shrankMs > lowSinceMs
  const isShrinking = hasShrunkWhileLow && demand.sufficientSize < size
  // Nor does a deploy, unless it leaves the load unknown for long.
  const gapMs = nowMs - (before.lastLowMs ?? -Infinity)
  const isShortGap = lowSinceMs !== undefined && demand.sufficientSize < size && gapMs <= MAX_GAP * input.shrinkAfterMs
  return {
    ...resized,
    attempt: demand.shrinks.attempt,
    failed: demand.shrinks.failed,
    highSinceMs: demand.isHigh ? (highSinceMs ?? nowMs) : undefined,
    lastLowMs: demand.isLow ? nowMs : before.lastLowMs,
    lowSinceMs: demand.isLow || isShrinking || isShortGap ? (lowSinceMs ?? nowMs) : undefined,
  }
}

/** Notes a change of size. Growth by load soon after a shrink doubles the wait before the next, until a quiet day. */
function afterResize(before: SizingMemory, { nowMs, size }: SizingInput): SizingMemory {
  const { size: previousSize = size, grewMs, shrankMs, highSinceMs, doublings = 0 } = before
  if (size < previousSize) return { ...before, size, shrankMs: nowMs }
  if (size === previousSize) {
    const hadQuietDay = grewMs !== undefined && nowMs - grewMs > DAY_MS
    return { ...before, size, doublings: hadQuietDay ? 0 : doublings }
  }
  const grewByLoad = highSinceMs !== undefined
  const followsShrink = shrankMs !== undefined && shrankMs > (grewMs ?? -1) && nowMs - shrankMs < HOUR_MS
  const wasHasty = grewByLoad && followsShrink
  return { ...before, size, grewMs: nowMs, doublings: Math.min(MAX_DOUBLINGS, doublings + Number(wasHasty)) }
}

/** The size that the data needs, or a larger one under lasting overload. It may be below the present size. */
function planGrowth(memory: SizingMemory, input: SizingInput, { waiting, sufficientSize }: Demand): Target {
  const { size, loads } = input
  const forData = sizeForData(input, 'grow')
  if (!isOverloadLasting(memory, input)) return forData
  const waitingShare = waiting.length / Math.max(1, loads.length)
  const sizeForWaiting = size + Math.ceil(size * waitingShare)
  // Clients that wait for the slowest servers spare the others, so few may wait although all are too few.
  const needed = Math.max(sufficientSize, sizeForWaiting)
  return needed > forData.needed ? { needed, reasons: [waitingNote(waiting)] } : forData
}

/** Whether the load has stayed high although the last growth and the planner have had time to relieve it. */
function isOverloadLasting({ highSinceMs, grewMs }: SizingMemory, input: SizingInput): boolean {
  const { nowMs, lastStepMs, isAwaitingServers, timeFactor = 1 } = input
  if (highSinceMs === undefined || isAwaitingServers) return false
  const startMs = Math.max(highSinceMs, grewMs ?? highSinceMs)
  const highForMs = (nowMs - startMs) / timeFactor
  if (highForMs < GROW_AFTER_MS) return false
  const isPlannerQuiet = nowMs - lastStepMs > PLANNER_QUIET_MS * timeFactor
  return isPlannerQuiet || highForMs >= PLANNER_LIMIT_MS
}

/** Keeps the size until the load has been low for long enough, and then steps down, with pauses. */
function planShrink(memory: SizingMemory, input: SizingInput, demand: Demand): Target & Pick<Sizing, 'next'> {
  const { nowMs, size, shrinkAfterMs } = input
  const { lowSinceMs, shrankMs, doublings = 0 } = memory
  const requiredLowMs = shrinkAfterMs * 2 ** doublings
  const isDue = demand.isLow && lowSinceMs !== undefined && nowMs - lowSinceMs >= requiredLowMs
  if (!isDue) return { needed: size, reasons: whyIdleServersStay(input, demand), next: size }

  const needed = demand.sufficientSize
  const reasons = [{ kind: 'idle', text: `that many would be under ${percent(busyLimits(input).shrink)} busy` }]
  const isPausing = shrankMs !== undefined && nowMs - shrankMs < SHRINK_PAUSE * shrinkAfterMs
  if (isPausing) return { needed, reasons, next: size }
  const maxStep = Math.max(1, Math.floor(size * MAX_SHRINK))
  return { needed, reasons, next: Math.max(needed, size - maxStep) }
}

function whyIdleServersStay(input: SizingInput, demand: Demand): readonly ScalingNote[] {
  const { size, min, lost, disks, isUpgradeUnfinished = false } = input
  if (demand.sufficientSize < size) return demand.isLoadKnown && isUpgradeUnfinished ? [UNFINISHED_UPGRADE] : []
  const { failed } = demand.shrinks
  if (failed !== undefined && demand.estimatedSize < size) {
    const what = failed.cause === 'load' ? 'load' : 'data'
    return [{ kind: 'failed-shrink', text: `${failed.servers} servers have proved too few for this much ${what}` }]
  }
  const isIdle = Math.max(min, Math.ceil(demand.busyServers / busyLimits(input).shrink)) + lost < size
  const needsAllDisks = serversForDisks(disks, 'shrink') + lost >= size
  return isIdle && needsAllDisks ? [DISKS_TOO_SMALL] : []
}

function waitingNote(waiting: readonly SizingLoad[]): ScalingNote {
  const meanMs = sumOf(waiting.map(({ waitMs }) => waitMs)) / waiting.length
  return { kind: 'waiting', text: `requests wait ${Math.round(meanMs)} ms on ${waiting.length} of them` }
}

/** The servers that the data needs, whatever the load. Shrinking leaves a margin, so that growth does not follow. */
function sizeForData({ min, disks, replicas, lost, size }: SizingInput, direction: 'grow' | 'shrink'): Target {
  const present = Math.max(1, size - lost)
  const bounds = [
    {
      kind: 'disks',
      needed: serversForDisks(disks, direction),
      text: `disks are ${percent(sharesOf(disks) / present)} full`,
    },
    {
      kind: 'replicas',
      needed: Math.ceil(replicas / REPLICAS_PER_SERVER[direction]),
      text: `each server has ${Math.round(replicas / present)} replicas`,
    },
  ]
  const reasons = bounds.filter(({ needed }) => needed > present).map(({ kind, text }) => ({ kind, text }))
  if (lost > 0) reasons.push({ kind: 'away', text: `${lost} of them stayed away for longer than --replace-after` })
  return { needed: Math.max(min, ...bounds.map(({ needed }) => needed)) + lost, reasons }
}
