/**
 * Decides how many servers the cluster needs, as a pure function of what the leader observes over time.
 *
 * CPU time alone misleads, because servers batch: one that is 90 % busy may take ten times its load. So the cluster
 * grows only while requests wait, and shrinks by CPU time, which overestimates what fewer servers would need.
 */
import type { ScalingAdvice, ScalingNote } from '../../protocol/wire/index.ts'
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
  /** Shortens the periods of growth in the simulator. Default: 1. */
  readonly timeFactor?: number
}

/** What the leader remembers between observations. A new leader starts afresh, which only delays. */
export type SizingMemory = ShrinkMemory & {
  readonly size?: number
  readonly grewMs?: number | undefined
  readonly shrankMs?: number | undefined
  readonly highSinceMs?: number | undefined
  readonly lowSinceMs?: number | undefined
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
/** Mean busy shares above which the cluster may grow, and up to which it may shrink. */
const BUSY = { grow: 0.6, shrink: 0.5 } as const
const REPLICAS_PER_SERVER = { grow: 100, shrink: 80 } as const
const MAX_SHRINK = 0.25
/** The pause between two steps down, as a share of `shrinkAfterMs`: two minutes by default. */
const SHRINK_PAUSE = 2 / 15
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
const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, one) => sum + one, 0)

export function planSize(before: SizingMemory, input: SizingInput): Sizing {
  const { nowMs, size, loads, unreported, lost, shrinkAfterMs, timeFactor = 1 } = input
  const busy = sumOf(loads.map(({ busyShare }) => busyShare))
  const waiting = loads.filter(isWaiting)
  const isKnown = loads.length > 0 && loads.length >= MIN_REPORTED * (loads.length + unreported)
  const isHigh = isKnown && waiting.length > 0 && busy > BUSY.grow * loads.length
  const floor = floorOf(input, 'grow')
  const { attempt, failed } = shrinksAfter(before, input, busy)
  const estimate = Math.max(floorOf(input, 'shrink').needed, Math.ceil(busy / BUSY.shrink) + lost)
  const enough = Math.max(estimate, failed === undefined ? 0 : Math.min(size, failed.servers + 1 + lost))
  const isLow = isKnown && unreported === 0 && !input.isFragile && enough < size
  const resized = afterResize(before, input)
  // Removing servers itself causes gaps in the reports. They pause a shrink, but do not restart its long wait.
  const isShrinking = enough < size && (resized.shrankMs ?? -Infinity) > (before.lowSinceMs ?? Infinity)
  const memory: SizingMemory = {
    ...resized,
    attempt,
    failed,
    highSinceMs: isHigh ? (before.highSinceMs ?? nowMs) : undefined,
    lowSinceMs: isLow || isShrinking ? (before.lowSinceMs ?? nowMs) : undefined,
  }
  const least = Math.max(floor.needed, Math.min(size, Math.ceil(busy / BUSY.grow) + lost))
  const since = (atMs: number | undefined, otherwise: number): number => (atMs === undefined ? otherwise : nowMs - atMs)

  const highMs = Math.min(since(memory.highSinceMs, 0), since(memory.grewMs, Infinity)) / timeFactor
  const isPlannerDone = nowMs - input.lastStepMs > PLANNER_QUIET_MS * timeFactor || highMs >= PLANNER_LIMIT_MS
  const isOverloaded = highMs >= GROW_AFTER_MS && isPlannerDone && !input.isAwaitingServers
  // Clients that wait for the slowest servers spare the others, so few may wait although all are too few.
  const grown = Math.max(enough, size + Math.ceil(size * (waiting.length / Math.max(1, loads.length))))
  const growth = isOverloaded && grown > floor.needed ? { needed: grown, reasons: [waitingNote(waiting)] } : floor
  if (growth.needed > size) return { ...growth, next: growth.needed, least: size, memory }

  const lowMs = since(memory.lowSinceMs, -1)
  if (!isLow || lowMs < shrinkAfterMs * 2 ** (memory.doublings ?? 0)) {
    if (isKnown && enough < size && input.isUpgradeUnfinished === true)
      return { needed: size, reasons: [UNFINISHED_UPGRADE], next: size, least, memory }
    const reasons = enough < size ? [] : whyIdleServersStay(input, busy, estimate < size ? failed : undefined)
    return { needed: size, reasons, next: size, least, memory }
  }
  const isPausing = since(memory.shrankMs, Infinity) < SHRINK_PAUSE * shrinkAfterMs
  const next = isPausing ? size : Math.max(enough, size - Math.max(1, Math.floor(size * MAX_SHRINK)))
  const text = `that many would be under ${percent(BUSY.shrink)} busy`
  return { needed: enough, reasons: [{ kind: 'idle', text }], next, least, memory }
}

function shrinksAfter(before: ShrinkMemory, input: SizingInput, busy: number): ShrinkMemory {
  const { nowMs, size, lost, draining, disks, unreported, timeFactor = 1 } = input
  // A missing report would look like less load and less data.
  if (unreported > 0) return before
  const limits = { busyLimit: BUSY.grow, probationMs: PROBATION_MS * timeFactor }
  return observeShrink(before, { nowMs, present: size - lost, draining, busy, disks, ...limits })
}

function whyIdleServersStay(input: SizingInput, busy: number, failed: ShrinkMemory['failed']): readonly ScalingNote[] {
  const { size, min, lost, disks } = input
  if (failed !== undefined) {
    const what = failed.cause === 'load' ? 'load' : 'data'
    return [{ kind: 'failed-shrink', text: `${failed.servers} servers have proved too few for this much ${what}` }]
  }
  const isIdle = Math.max(min, Math.ceil(busy / BUSY.shrink)) + lost < size
  return isIdle && serversForDisks(disks, 'shrink') + lost >= size ? [DISKS_TOO_SMALL] : []
}

/** Notes a change of size. Growth by load soon after a shrink doubles the wait before the next, until a quiet day. */
function afterResize(before: SizingMemory, { nowMs, size }: SizingInput): SizingMemory {
  const { size: last = size, grewMs, shrankMs, highSinceMs, doublings = 0 } = before
  if (size < last) return { ...before, size, shrankMs: nowMs }
  if (size === last) return { ...before, size, doublings: nowMs - (grewMs ?? nowMs) > DAY_MS ? 0 : doublings }
  const wasHasty =
    highSinceMs !== undefined && shrankMs !== undefined && shrankMs > (grewMs ?? -1) && nowMs - shrankMs < HOUR_MS
  return { ...before, size, grewMs: nowMs, doublings: Math.min(MAX_DOUBLINGS, doublings + Number(wasHasty)) }
}

function waitingNote(waiting: readonly SizingLoad[]): ScalingNote {
  const meanMs = sumOf(waiting.map(({ waitMs }) => waitMs)) / waiting.length
  return { kind: 'waiting', text: `requests wait ${Math.round(meanMs)} ms on ${waiting.length} of them` }
}

/** The servers that the data needs, whatever the load. Shrinking leaves a margin, so that growth does not follow. */
function floorOf(
  { min, disks, replicas, lost, size }: SizingInput,
  direction: 'grow' | 'shrink',
): Pick<Sizing, 'needed' | 'reasons'> {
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
