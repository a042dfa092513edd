/**
 * Promotes the delayed jobs that are due, in bounded steps.
 *
 * A delayed segment counts as one job here, and is promoted whole.
 *
 * After an outage, more may be due than one step promotes. In the order of their times, an urgent job or another group's
 * would then wait behind them all. So a step takes from each lane, which is a pair of a priority and a group, and the
 * `take` claims no more jobs than every lane has had promoted. While too many lanes have due jobs, it claims none.
 */
import { latin1, sliceBytes } from '../../../platform/base/index.ts'
import { PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { hasLimits, type FlowSettings } from '../../../protocol/wire/index.ts'
import { keyFits } from '../key-layout.ts'
import { MAX_PROMOTED, MAX_TAKEN, MAX_TAKEN_BYTES } from '../limits.ts'
import { storedValue } from '../version-encoding.ts'
import { promoteSegment, segmentOfDueItem } from './delayed-segments.ts'
import { TIME_DIGITS, type IndexedQueue } from './indexed-queue.ts'
import { dueItem } from './lane-index.ts'
import { keyOf, live, type TakeContext } from './queue-keys.ts'

/** Retry delay for a delayed job whose id is in use by another job. */
const ID_CONFLICT_DELAY_MS = 1_000

export type Promotion = {
  /** How many jobs a `take` may claim without passing over a due one. Infinite if none is left. */
  readonly mostClaims: number
  readonly hasMoved: boolean
  /** The time of the first delayed job before this step, or 0 if there was none. */
  readonly firstMs: number
}

/**
 * The entries of the first due segments, if a `take` may read them in place of a promotion: no job with keys is due that
 * should go first, and no limit has a say. They have as many jobs as it can claim, or are all that are due.
 */
export function findDueSegments(
  taking: TakeContext,
  flow: FlowSettings | undefined,
  mostJobs: number,
): readonly Uint8Array[] {
  const { write, queues, queue, timeMs } = taking
  if (queues.kinds.delayedJobs(queue) === 0 || queue.countFrom !== undefined) return []
  if (hasLimits(flow) || (queue.isControlled && queues.groups.totals(queue).groups > 0)) return []
  const items: Uint8Array[] = []
  let [jobs, sizeBytes, isDirect] = [0, 0, true]
  queues.visit(queue, 'due', (item) => {
    if (Number(latin1(item, TIME_DIGITS)) > timeMs) return false
    const due = segmentOfDueItem(taking, item)
    isDirect = due !== undefined && !write.hasMade(due.stored) && sizeBytes < MAX_TAKEN_BYTES
    jobs += due?.segment.jobs.length ?? 0
    sizeBytes += due?.stored.length ?? 0
    items.push(item)
    // One more than it promotes or claims shows that jobs are left.
    return isDirect && (items.length <= MAX_TAKEN || jobs <= mostJobs)
  })
  return isDirect && items.length > 0 && queues.lanes.dueLanes(queue, timeMs, 1).length === 0 ? items : []
}

export function promoteDueJobs(taking: TakeContext): Promotion {
  const { isCounted } = taking.queue
  const { items, firstMs } = findDueJobs(taking, isCounted ? MAX_TAKEN + 1 : MAX_TAKEN)
  const result = { firstMs, hasMoved: items.length > 0 }
  if (items.length <= MAX_TAKEN) {
    const isComplete = promoteRounds(taking, [items]) === 1
    return { ...result, mostClaims: isComplete || !isCounted ? Infinity : 0 }
  }
  const { mostClaims, mayBeDone } = promoteBacklog(taking, items)
  return { ...result, mostClaims: mayBeDone && findDueJobs(taking, 1).items.length === 0 ? Infinity : mostClaims }
}

/** `first` are the first due jobs by time, of which there are more than a `take` claims. */
function promoteBacklog(
  taking: TakeContext,
  first: readonly Uint8Array[],
): { readonly mostClaims: number; readonly mayBeDone: boolean } {
  const { queues, queue, timeMs } = taking
  if (queue.countFrom !== undefined) {
    promoteRounds(taking, [findDueJobs(taking, MAX_PROMOTED).items])
    return { mostClaims: 0, mayBeDone: true }
  }
  const lanes = queues.lanes.dueLanes(queue, timeMs, MAX_PROMOTED + 1)
  if (lanes.length <= 1) return { mostClaims: promoteRounds(taking, roundsOf([first])), mayBeDone: false }
  // Of too many lanes, the short ones run dry first, so that no long one delays the claims.
  const isEveryLane = lanes.length <= MAX_PROMOTED
  const most = isEveryLane ? MAX_TAKEN : 1
  const jobs = lanes.slice(0, MAX_PROMOTED).map((lane) => queues.lanes.dueJobs(queue, lane, timeMs, most))
  const completed = promoteRounds(taking, roundsOf(jobs))
  return { mostClaims: isEveryLane ? completed : 0, mayBeDone: true }
}

/** Each round has the next due job of every lane. */
function roundsOf(lanes: readonly (readonly Uint8Array[])[]): readonly (readonly Uint8Array[])[] {
  const rounds: (readonly Uint8Array[])[] = []
  for (let count = 0; rounds.length < MAX_TAKEN;) {
    const round = lanes.flatMap((lane) => lane.slice(rounds.length, rounds.length + 1))
    count += round.length
    if (count > MAX_PROMOTED) break
    rounds.push(round)
  }
  return rounds
}

/** Returns how many rounds it has completed within the limit on bytes. */
function promoteRounds(taking: TakeContext, rounds: readonly (readonly Uint8Array[])[]): number {
  let movedBytes = 0
  for (const [i, round] of rounds.entries())
    for (const item of round) {
      if (movedBytes >= MAX_TAKEN_BYTES) return i
      const segment = segmentOfDueItem(taking, item)
      movedBytes += segment === undefined ? makeReady(taking, item) : promoteSegment(taking, segment)
    }
  return rounds.length
}

/** Up to `most` delayed jobs whose time has come, as `TIME-ID`, and the time of the first delayed job, or 0. */
export function findDueJobs(
  { queues, queue, timeMs }: TakeContext,
  most: number,
): {
  readonly items: readonly Uint8Array[]
  readonly firstMs: number
} {
  const items: Uint8Array[] = []
  let firstMs = 0
  queues.visit(queue, 'due', (item) => {
    const atMs = Number(latin1(item, TIME_DIGITS))
    if (firstMs === 0) firstMs = atMs
    if (atMs <= timeMs) items.push(item)
    return atMs <= timeMs && items.length < most
  })
  return { items, firstMs }
}

const dueKey = (queue: IndexedQueue, atMs: number, id: Uint8Array): Uint8Array => keyOf(queue, 'due', dueItem(atMs, id))

/** Promotes a delayed job to ready and returns its stored size. */
function makeReady({ write, queue, timeMs }: TakeContext, item: Uint8Array): number {
  const id = sliceBytes(item, TIME_DIGITS + 1)
  const [due, later, jobs] = [keyOf(queue, 'due', item), keyOf(queue, 'later', id), keyOf(queue, 'jobs', id)]
  if ([due, later, jobs].some((key) => !keyFits(key) || write.hasChanged(key))) return 0
  const waiting = live(write, later)
  if (waiting !== undefined && live(write, jobs) !== undefined) {
    // A ready job already has the same id, so postpone the delayed one.
    const again = dueKey(queue, timeMs + ID_CONFLICT_DELAY_MS, id)
    if (write.hasChanged(again)) return 0
    write.put({ ...PUT_DEFAULTS, key: again })
  } else if (waiting !== undefined) {
    write.put({ ...PUT_DEFAULTS, key: jobs, value: storedValue(waiting) })
    write.deleteKeys([later])
  }
  write.deleteKeys([due])
  return waiting?.length ?? 0
}

/** Moves a job back to the delayed list, due at `atMs`. */
export function postpone({ write, queue }: TakeContext, id: Uint8Array, job: Uint8Array, atMs: number): void {
  const [due, later, jobs] = [dueKey(queue, atMs, id), keyOf(queue, 'later', id), keyOf(queue, 'jobs', id)]
  if ([due, later, jobs].some((key) => !keyFits(key) || write.hasChanged(key))) return
  write.put({ ...PUT_DEFAULTS, key: later, value: storedValue(job) })
  write.put({ ...PUT_DEFAULTS, key: due })
  write.deleteKeys([jobs])
}
