/**
 * Decides whose jobs a `take` may claim under a queue's limits: groups take turns, and ungrouped jobs count as one more
 * group. It only reads, so the server also uses it to decide when to wake idle workers.
 */
import { compareBytes, utf8 } from '../../../platform/base/index.ts'
import { hasLimits, QUEUE_RATE, UNGROUPED, type FlowSettings, type QueueLimits } from '../../../protocol/wire/index.ts'
import { turnAt, type Group } from './group-index.ts'
import type { IndexedQueue } from './indexed-queue.ts'
import type { QueueIndex } from './queue-index.ts'
import { expiryMs, nextStartMs, startsLeft } from './start-rate.ts'

/** The most groups that one `take` parks, and the most keys of finished groups that it deletes. */
const MAX_TIDIED = 64

export const QUEUE_RATE_NAME: Uint8Array = utf8(QUEUE_RATE)
export const UNGROUPED_NAME: Uint8Array = utf8(UNGROUPED)

export type TakePlan = {
  /** Whether no limit and no group has a say, so that the take runs as in an ordinary queue. `turns` is then empty. */
  readonly isUnconstrained: boolean
  /** One entry for each job to claim, in order: its group, or undefined for an ungrouped job. */
  readonly turns: readonly (Group | undefined)[]
  /** How many more jobs could start, at least. */
  readonly waiting: number
  /** Groups that the current limits block, but whose keys do not say so yet. */
  readonly blocked: readonly Group[]
  /** The names of the keys under `groups/` that are no longer needed. */
  readonly expired: readonly Uint8Array[]
  /** Whether another take has more to park or delete. */
  readonly hasBacklog: boolean
  /** When time alone changes this plan, in cluster time. */
  readonly nextMs: number
}

type Planning = {
  readonly queues: QueueIndex
  readonly queue: IndexedQueue
  readonly timeMs: number
}

/** A group, or the ungrouped jobs, with the number of jobs that it may start. */
type Lane = { readonly group: Group | undefined; readonly turn: Uint8Array; readonly size: number }

/** `parked` of the claims do not count for the queue's concurrency. */
export function planTake(planning: Planning, flow: FlowSettings | undefined, most: number, parked = 0): TakePlan {
  const { queues, queue, timeMs } = planning
  const { active, groups } = queues.groups.totals(queue)
  const starts = queues.groups.keyOf(queue, QUEUE_RATE_NAME)?.record?.starts ?? []
  const byRate = startsLeft(flow?.rate, starts, timeMs)
  const allowed = Math.max(0, Math.min(byRate, (flow?.concurrency ?? Infinity) - active + parked))
  const found = groups > 0 && allowed > 0 ? findLanes(planning, flow?.groups ?? {}, Math.min(most, allowed)) : NO_LANES
  const isUnconstrained = !hasLimits(flow) && found.lanes.length === 0
  const ungrouped = isUnconstrained || allowed === 0 ? [] : ungroupedLane(planning, most)
  const lanes = [...found.lanes, ...ungrouped].sort((a, b) => compareBytes(a.turn, b.turn))
  const total = lanes.reduce((sum, { size }) => sum + size, 0)
  const startable = Math.min(allowed, total)
  const turns = roundRobin(lanes, Math.min(most, startable))
  const { expired, expiresMs } = findExpired(planning, groups)
  return {
    isUnconstrained,
    turns,
    waiting: startable - turns.length,
    blocked: found.blocked,
    expired,
    hasBacklog: found.blocked.length >= MAX_TIDIED || expired.length >= MAX_TIDIED,
    nextMs: Math.min(found.nextMs, expiresMs, byRate === 0 ? nextStartMs(flow?.rate, starts) : Infinity),
  }
}

type FoundLanes = { readonly lanes: readonly Lane[]; readonly blocked: readonly Group[]; readonly nextMs: number }
const NO_LANES: FoundLanes = { lanes: [], blocked: [], nextMs: Infinity }

/** Reads one group more than `most` from each list, which tells whether jobs are left waiting. */
function findLanes({ queues, queue, timeMs }: Planning, limits: QueueLimits, most: number): FoundLanes {
  const lanes: Lane[] = []
  const blocked: Group[] = []
  const fromList: number[] = []
  const nextMs = queues.groups.visitCandidates(queue, limits, timeMs, (name, list) => {
    const group = queues.groups.group(queue, name)
    const size = Math.min(slotsLeft(group, limits), startsLeft(limits.rate, group.record?.starts ?? [], timeMs))
    if (size === 0) return blocked.push(group) < MAX_TIDIED
    lanes.push({ group, turn: group.turn, size })
    fromList[list] = (fromList[list] ?? 0) + 1
    return fromList[list] <= most
  })
  return { lanes, blocked, nextMs }
}

/** How many of a group's ready jobs its concurrency lets start. */
function slotsLeft({ counts }: Group, { concurrency = Infinity }: QueueLimits): number {
  const { ready, readyWithSlot, claimed, slots } = counts
  // After the limit was lowered, or after an undo, more jobs may have a slot than may run.
  const resuming = Math.min(readyWithSlot, Math.max(0, concurrency - claimed))
  const starting = Math.min(ready - readyWithSlot, Math.max(0, concurrency - slots))
  return resuming + starting
}

function ungroupedLane({ queues, queue }: Planning, most: number): readonly Lane[] {
  const first = queues.firstUngrouped(queue)
  if (first === undefined) return []
  let size = queues.segments(queue, most).reduce((sum, { count }) => sum + count, 0)
  queues.visit(queue, 'free', () => ++size <= most)
  return [{ group: undefined, turn: queues.groups.keyOf(queue, UNGROUPED_NAME)?.turn ?? turnAt(first, 0), size }]
}

/** `count` is at most the lanes' total size. */
function roundRobin(lanes: readonly Lane[], count: number): readonly (Group | undefined)[] {
  const turns: (Group | undefined)[] = []
  for (let round = 0; turns.length < count; round++)
    for (const { group, size } of lanes) if (round < size && turns.length < count) turns.push(group)
  return turns
}

/** Also returns when the next key expires. */
function findExpired(
  { queues, queue, timeMs }: Planning,
  groups: number,
): { readonly expired: readonly Uint8Array[]; readonly expiresMs: number } {
  const expired: Uint8Array[] = []
  let expiresMs = Infinity
  const visit = (name: Uint8Array, atMs: number): boolean => {
    if (atMs > timeMs) expiresMs = Math.min(expiresMs, atMs)
    return atMs <= timeMs && expired.push(name) < MAX_TIDIED
  }
  if (groups > 0) queues.groups.visitIdle(queue, visit)
  if (groups === expired.length && queues.groups.keyOf(queue, UNGROUPED_NAME)?.record) expired.push(UNGROUPED_NAME)
  const rate = queues.groups.keyOf(queue, QUEUE_RATE_NAME)?.record
  if (rate !== undefined) visit(QUEUE_RATE_NAME, expiryMs(rate))
  return { expired, expiresMs }
}
