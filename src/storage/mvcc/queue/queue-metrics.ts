/**
 * Queue metrics: how long the next job has waited, and when repeating jobs are due. Reads only the head of each queue
 * and the schedule keys, so the cost does not depend on the backlog.
 */
import { compareBytes, concatBytes, latin1, text, utf8, type SpaceId } from '../../../platform/base/index.ts'
import { decodeScheduleRecord, jsonObjectIn, leaseName } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { prefixEndOf } from './finished-queues.ts'
import { TIME_DIGITS, type IndexedQueue } from './indexed-queue.ts'
import { QueueIndex } from './queue-index.ts'
import type { RevisionMetadata } from '../revision-metadata.ts'
import { storedKey, storedLease, storedValue } from '../version-encoding.ts'
import { versionInterval, visitLive, type VersionSource } from '../versions.ts'

export type QueueMetrics = {
  readonly name: string
  /** Cluster time at which the queue's next job became ready. Undefined if no job is waiting. */
  readonly waitsSinceMs: number | undefined
  /** The number of groups that have jobs, or starts within the window of their rate. */
  readonly groups: number
  /** The handlers that ignore their signal, and so occupy slots of their workers. */
  readonly hungHandlers: number
  /** Since when a job or a tick is due that no worker takes, unless a user has paused the queue. */
  readonly unattendedSinceMs: number | undefined
  readonly isPausedByRestore?: true | undefined
  /** The next scheduled run of each repeating job. */
  readonly ticks: readonly { readonly name: string; readonly dueMs: number }[]
}

type MeasuredStore = Pick<VersionSource, 'deadIntervals'> & { readonly revision: number }
type MetricsSource = VersionSource & { readonly space: SpaceId; readonly revision: number }

/** Maximum queues reported, and maximum repeating jobs across all queues. */
const MAX_QUEUES = 100
const MAX_TICKS = 100
/** Maximum records scanned when reading job schedules or counting workers; tombstones count too. */
const MAX_SCAN_STEPS = 1_000
/** The key ranges with the next run time of each repeating job and each stored schedule, in Unix milliseconds. */
const NEXT_TICKS = [
  { from: utf8('next/'), to: utf8('next0'), dueMsOf: (value: Uint8Array) => Number(text(value)) },
  {
    from: utf8('schedules/'),
    to: utf8('schedules0'),
    dueMsOf: (value: Uint8Array) => decodeScheduleRecord(value)?.nextMs ?? 0,
  },
] as const

/** Key range where clients register workers that have waited for a job. */
const WORKERS = { from: 'workers/', to: 'workers0' } as const

/** Returns metrics for the queues that servers index. `nowMs` is the cluster time. */
export function readQueueMetrics(
  reader: EngineReader,
  space: SpaceId,
  {
    notes,
    queues,
    revision,
    deadIntervals,
  }: MeasuredStore & { readonly notes: Pick<RevisionMetadata, 'timeOf'>; readonly queues: Pick<QueueIndex, 'busy'> },
  nowMs: number,
): readonly QueueMetrics[] {
  const source = { reader, space, revision, deadIntervals }
  const index = new QueueIndex(reader, space)
  const prefixes = reportedQueues(source, index, queues.busy.list())
  const budget = { left: MAX_SCAN_STEPS }
  let ticksLeft = MAX_TICKS
  return prefixes.map((prefix) => {
    const ticks: { name: string; dueMs: number }[] = []
    for (const range of NEXT_TICKS) {
      if (budget.left <= 0) break
      const from = concatBytes([prefix, range.from])
      visitLive(source, versionInterval(space, from, concatBytes([prefix, range.to])), revision, budget, (stored) => {
        const name = text(storedKey(stored).subarray(from.length))
        const dueMs = range.dueMsOf(storedValue(stored))
        // A name is a label, and so must not come twice.
        if (dueMs > 0 && !ticks.some((tick) => tick.name === name)) ticks.push({ name, dueMs })
        return --ticksLeft > 0
      })
    }
    const next = index.firstReady(prefix)
    const waitsSinceMs = next === undefined ? undefined : (notes.timeOf(next)?.timeMs ?? nowMs)
    const queue = index.find(prefix.subarray(0, -1))
    const groups = queue?.isControlled === true ? index.groups.totals(queue).groups : 0
    const hungHandlers = countHungHandlers(source, prefix)
    const firstMs = Math.min(waitsSinceMs ?? Infinity, firstDueMs(index, queue), ...ticks.map(({ dueMs }) => dueMs))
    const { isPaused, isPausedByRestore } = index.settings({ prefix })
    const isUnattended = firstMs <= nowMs && (isPausedByRestore ?? (!isPaused && !hasWorker(source, index, queue)))
    const unattendedSinceMs = isUnattended ? firstMs : undefined
    return {
      name: text(prefix.subarray(0, -1)),
      waitsSinceMs,
      groups,
      hungHandlers,
      unattendedSinceMs,
      ticks,
      isPausedByRestore,
    }
  })
}

/** Busy queues come first. Idle ones fill the rest, so that their series continue, unless they have no key left. */
function reportedQueues(
  source: MetricsSource,
  index: QueueIndex,
  busy: readonly IndexedQueue[],
): readonly Uint8Array[] {
  const prefixes = new Map(busy.slice(0, MAX_QUEUES).map(({ number, prefix }) => [number, prefix]))
  let left = MAX_QUEUES
  index.visitQueues(new Uint8Array(0), (queue) => {
    if (prefixes.size === MAX_QUEUES) return false
    if (prefixes.has(queue.number) || !queue.isCounted || mayHaveKeys(source, queue))
      prefixes.set(queue.number, queue.prefix)
    return --left > 0
  })
  return Array.from(prefixes.values()).sort(compareBytes)
}

function mayHaveKeys(source: MetricsSource, queue: IndexedQueue): boolean {
  let isFound = false
  const interval = versionInterval(source.space, queue.prefix, prefixEndOf(queue))
  const rest = visitLive(source, interval, source.revision, { left: MAX_SCAN_STEPS }, () => !(isFound = true))
  return isFound || rest !== undefined
}

/** The size of each dead-letter queue that is not empty, by its queue's name. */
export function countDeadJobs({ busy, counts }: Pick<QueueIndex, 'busy' | 'counts'>): ReadonlyMap<string, number> {
  const sizes = busy.list().map((queue) => [text(queue.prefix.subarray(0, -1)), counts.totals(queue).dead] as const)
  return new Map(sizes.filter(([, dead]) => dead > 0).slice(0, MAX_QUEUES))
}

/** Only a worker's `take` makes a due job ready. */
function firstDueMs(index: QueueIndex, queue: IndexedQueue | undefined): number {
  const [first] = queue === undefined ? [] : index.page(queue, 'due', new Uint8Array(0), 1)
  return first === undefined ? Infinity : Number(latin1(first, TIME_DIGITS))
}

/** Whether a worker waits or has a job. True also if that would cost too much to find out. */
function hasWorker(source: MetricsSource, index: QueueIndex, queue: IndexedQueue | undefined): boolean {
  if (queue === undefined) return true
  const { space, revision } = source
  let isFound = false
  const onKey = (): boolean => !(isFound = true)
  const budget = { left: MAX_SCAN_STEPS }
  const visit = (section: string, onStored: Parameters<typeof visitLive>[4]): void => {
    const [from, to] = [utf8(`${section}/`), utf8(`${section}0`)]
    const interval = versionInterval(space, concatBytes([queue.prefix, from]), concatBytes([queue.prefix, to]))
    visitLive(source, interval, revision, budget, onStored)
  }
  // A rate-limited BullMQ worker has no claim. BullMQ gives the names of event listeners this suffix.
  visit('bullmq/clients', (stored) => text(storedValue(stored)).endsWith(':qe') || onKey())
  if (queue.isCounted && queue.countFrom === undefined) {
    const { claims, held } = index.counts.totals(queue)
    index.counts.visit(queue, 'workers', new Uint8Array(0), onKey)
    return isFound || claims + held > 0
  }
  for (const section of ['workers', 'claims', 'held']) visit(section, onKey)
  return isFound || budget.left <= 0
}

/** Adds up what workers publish as `hung/LEASE` (client/queue/worker/hung-handlers.ts). */
function countHungHandlers(source: MetricsSource, prefix: Uint8Array): number {
  const { space, revision } = source
  const [from, to] = [concatBytes([prefix, utf8('hung/')]), concatBytes([prefix, utf8('hung0')])]
  let count = 0
  visitLive(source, versionInterval(space, from, to), revision, { left: MAX_SCAN_STEPS }, (stored) => {
    const isOfWorker = text(storedKey(stored).subarray(from.length)) === leaseName(storedLease(stored))
    const hung = isOfWorker ? jsonObjectIn(storedValue(stored))?.['hung'] : undefined
    if (typeof hung === 'number' && Number.isSafeInteger(hung) && hung > 0) count += hung
    return true
  })
  return count
}

/** Counts the clients whose workers recently waited for a job from this queue, up to a thousand. */
export function countWorkers(
  reader: EngineReader,
  space: SpaceId,
  { revision, deadIntervals }: MeasuredStore,
  queue: string,
): number {
  let count = 0
  const interval = versionInterval(space, utf8(`${queue}/${WORKERS.from}`), utf8(`${queue}/${WORKERS.to}`))
  visitLive({ reader, deadIntervals }, interval, revision, { left: MAX_SCAN_STEPS }, () => ++count > 0)
  return count
}
