/**
 * Lab checks of packed jobs. They derive from a queue's keys what its index must have, so they are slow, and skip a queue
 * with many keys.
 */
import {
  compareBytes,
  concatBytes,
  EMPTY,
  fromLatin1,
  invariant,
  latin1,
  utf8,
  type SpaceId,
} from '../../../platform/base/index.ts'
import { escapeGroup, isSegmentName, parseBatchName, waitingJobsOf } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { LAB_CHECK_SCAN } from '../dead-intervals.ts'
import { storedKey, storedValue } from '../version-encoding.ts'
import { versionInterval, visitLive } from '../versions.ts'
import { isBackfilling, sectionKey, type IndexedQueue, type Section } from './indexed-queue.ts'
import { PACKED_MARK } from './job-priority.ts'
import { groupIn } from './job-record.ts'
import { groupsInBatch, kindIn, segmentDueItem } from './kind-index.ts'
import type { QueueIndex } from './queue-index.ts'
import { storedBatch, storedSegment } from './stored-jobs.ts'

/** Tombstones count too. */
const MAX_STEPS = 400

type CheckedQueue = {
  readonly reader: EngineReader
  readonly space: SpaceId
  readonly queues: QueueIndex
  readonly queue: IndexedQueue
}
type Keys = ReadonlyMap<string, Uint8Array>

/** Each packed job is in one place, and the index has exactly the delayed and grouped ones. */
export function checkSegmentKinds(checked: CheckedQueue): void {
  const { queues, queue } = checked
  if (!queue.seesKinds || isBackfilling(queue)) return
  const [segments, held] = [keysIn(checked, 'segments'), keysIn(checked, 'held')]
  if (segments === undefined || held === undefined) return
  const cursor = queues.live(concatBytes([queue.prefix, utf8('cursor')]))
  const seen = new Set<string>()
  const place = (id: string): void => {
    const hasKeys = (['jobs', 'later'] as const).some((one) => queues.live(sectionKey(queue.prefix, one, utf8(id))))
    invariant(!hasKeys && !seen.has(id), 'job-in-one-place', id)
    seen.add(id)
  }
  const [dueItems, waiting]: [Uint8Array[], string[]] = [[], []]
  let delayedJobs = 0
  for (const [name, stored] of segments) {
    const segment = isSegmentName(name) ? storedSegment(stored) : undefined
    const kind = segment && kindIn(queue, segment)
    if (segment === undefined || kind === undefined || kind.type === 'ready') continue
    for (const { id } of waitingJobsOf(name, segment, cursor && latin1(storedValue(cursor)))) place(id)
    if (kind.type === 'grouped') waiting.push(...kind.groups.map((group) => latin1(utf8(escapeGroup(group)))))
    if (kind.type === 'delayed') dueItems.push(segmentDueItem(kind.dueMs, utf8(name)))
    if (kind.type === 'delayed') delayedJobs += segment.jobs.length
  }
  const claimed: string[] = []
  for (const [name, stored] of held) {
    const groups = parseBatchName(name) === undefined ? [] : groupsInBatch(queue, stored)
    if (groups.length > 0) for (const { id } of storedBatch(stored)?.jobs ?? []) place(id)
    claimed.push(...groups.map((group) => latin1(utf8(group))))
  }
  invariant(queues.kinds.delayedJobs(queue) === delayedJobs, 'delayed-jobs-counted')
  const indexed = queues.page(queue, 'due', EMPTY, MAX_STEPS)
  const ofSegments = indexed.filter((item) => item.at(-1) === PACKED_MARK[0]).map((item) => latin1(item))
  const expected = dueItems.toSorted(compareBytes).map((item) => latin1(item))
  invariant(indexed.length === MAX_STEPS || ofSegments.join() === expected.join(), 'delayed-segments-indexed')
  if (queue.isControlled) checkGroups(checked, waiting, claimed)
}

/** `waiting` and `claimed` have the group of each packed job. */
function checkGroups(checked: CheckedQueue, waiting: string[], claimed: string[]): void {
  const { queues, queue } = checked
  if (waiting.length + claimed.length === 0 && queues.groups.totals(queue).groups === 0) return
  const jobs = keysIn(checked, 'jobs')
  if (jobs === undefined) return
  for (const name of jobs.keys()) {
    const id = fromLatin1(name)
    const group = groupIn(queues.live(sectionKey(queue.prefix, 'about', id)))?.group
    if (group === undefined || !queues.groups.has(queue, id)) continue
    const isClaimed = queues.live(sectionKey(queue.prefix, 'claims', id)) !== undefined
    ;(isClaimed ? claimed : waiting).push(latin1(group))
  }
  const [ready, active]: [string[], string[]] = [[], []]
  queues.groups.visitGroups(queue, (name, counts) => {
    invariant(counts.ready + counts.claimed <= MAX_STEPS * MAX_STEPS, 'groups-counted', latin1(name))
    ready.push(...Array.from({ length: counts.ready }, () => latin1(name)))
    active.push(...Array.from({ length: counts.claimed }, () => latin1(name)))
    return true
  })
  const areEqual = (a: readonly string[], b: readonly string[]): boolean => a.toSorted().join() === b.toSorted().join()
  invariant(areEqual(ready, waiting) && areEqual(active, claimed), 'groups-counted')
  invariant(queues.groups.page(queue, EMPTY, waiting.length + 1).length === waiting.length, 'grouped-jobs-indexed')
}

/** The live keys of a section, by the rest of their name. Undefined if there are too many. */
function keysIn({ reader, space, queue }: CheckedQueue, section: Section): Keys | undefined {
  const start = sectionKey(queue.prefix, section, EMPTY)
  const interval = versionInterval(space, start, concatBytes([start.subarray(0, -1), utf8('0')]))
  const keys = new Map<string, Uint8Array>()
  const add = (stored: Uint8Array): boolean =>
    keys.set(latin1(storedKey(stored).subarray(start.length)), stored).size > 0
  const scanned = { ...interval, options: LAB_CHECK_SCAN }
  const rest = visitLive({ reader }, scanned, Number.MAX_SAFE_INTEGER, { left: MAX_STEPS }, add)
  return rest === undefined ? keys : undefined
}
