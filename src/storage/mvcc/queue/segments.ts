/**
 * Waiting packed jobs. The jobs of one `enqueue` share a key, their segment. Taking some of them only
 * moves the queue's cursor, and the segment is deleted with its last job (protocol/wire/packed-jobs.ts). Delayed and
 * grouped segments are written and cancelled here too, but read in `delayed-segments.ts` and `grouped-segments.ts`.
 */
import {
  compareBytes,
  EMPTY,
  err,
  failure,
  invariant,
  latin1,
  ok,
  text,
  utf8,
  type Result,
} from '../../../platform/base/index.ts'
import { PUT_DEFAULTS, type EnqueueRequest, type EnqueueResponse } from '../../../protocol/etcd/index.ts'
import type { PackedJob, Segment } from '../../../protocol/wire/index.ts'
import {
  encodeSegment,
  filterSegment,
  firstWaiting,
  isSegmentName,
  kindOf,
  locateJob,
  MAX_SEGMENT_JOBS,
  packedId,
  recordAt,
  segmentName,
  waitingJobsOf,
} from '../../../protocol/wire/index.ts'
import { MAX_PACKED_COUNTED } from '../limits.ts'
import { withoutDelay, type DueReader } from './delayed-segments.ts'
import { packedOrder } from './job-priority.ts'
import { kindIn, placeOfSegment, type SegmentPlace } from './kind-index.ts'
import { dueItem } from './lane-index.ts'
import type { WaitingSegment } from './indexed-queue.ts'
import {
  changedTwice,
  cursorKey,
  keyOf,
  live,
  unpackJob,
  type PackedWrite,
  type Queue,
  type QueueWrite,
} from './queue-keys.ts'
import { storedSegment } from './stored-jobs.ts'
import type { Work } from '../time-slice.ts'
import { storedKey, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'

/** Appends jobs to a queue. If it is not packed, as a producer may learn late, each job gets its own keys. */
export function enqueue(
  { write, queues, queue, withRecords }: PackedWrite,
  request: EnqueueRequest,
  clusterMs: number,
): Result<EnqueueResponse> {
  const timeMs = clusterMs > 0 ? clusterMs : (request.timeMs ?? 0)
  const indexed = queues.find(request.queue)
  const settings = queues.settings(queue)
  const isAutomatic = withRecords && settings.batchedBy === 'servers'
  // An index from before the feature level would miss the segment, and with it the idle workers.
  const hasOptions = request.records !== undefined
  const isIndexed = isAutomatic || hasOptions ? indexed?.isCounted === true : indexed?.seesPacked !== false
  const isPacked = settings.isBatched && isIndexed
  const name = segmentName(write.next.main, write.next.sub, timeMs)
  const positions = Uint8Array.from(request.jobs, (_job, i) => i)
  const given = { timeMs, positions, jobs: request.jobs, records: request.records }
  const kind = kindOf(given)
  const isDue = kind.type === 'delayed' && kind.dueMs <= clusterMs
  const segment = isDue ? withoutDelay(given) : given
  const dueMs = kind.type === 'delayed' && !isDue ? kind.dueMs : undefined
  // A user with a role for a part of the queue could not promote a packed job.
  const allowsKind =
    kind.type === 'ready' || (indexed?.seesKinds === true && !queues.packing.hasNarrowUser(queue.prefix))
  const pairs =
    isPacked && allowsKind
      ? [{ key: keyOf(queue, 'segments', name), value: encodeSegment(segment) }]
      : waitingJobsOf(name, segment, undefined).flatMap((job) => ownKeysOf(queue, job, dueMs))
  for (const pair of pairs) {
    if (live(write, pair.key) !== undefined)
      return err(failure('already-exists', `cannot enqueue: the key ${text(pair.key)} exists`))
    const put = write.put({ ...PUT_DEFAULTS, ...pair })
    if (!put.ok) return put
  }
  if (isPacked && indexed !== undefined && hasOptions)
    queues.packing.noteOptions(write.writer, indexed, write.next.main)
  // An older producer that hears of a batched queue refuses calls that an ordinary one allows.
  const form = { isBatched: isPacked && !isAutomatic, isAutomatic: isPacked && isAutomatic }
  return ok({ firstId: packedId(name, 0, timeMs), ...form })
}

/** The keys of a job that has not been claimed. The metadata goes first, so that the job is indexed once. */
export function ownKeysOf(
  queue: Queue,
  { id, value, record }: Omit<PackedJob, 'revision'>,
  dueMs: number | undefined,
): readonly { readonly key: Uint8Array; readonly value: Uint8Array }[] {
  const about = record === undefined ? [] : [{ key: keyOf(queue, 'about', id), value: record }]
  if (dueMs === undefined) return [...about, { key: keyOf(queue, 'jobs', id), value }]
  const due = { key: keyOf(queue, 'due', dueItem(dueMs, utf8(id))), value: EMPTY }
  return [...about, { key: keyOf(queue, 'later', id), value }, due]
}

/** A segment that is being read. `next` is an index into its jobs, which was `first` before this write. */
type OpenSegment = {
  readonly name: string
  readonly key: Uint8Array
  readonly segment: Segment
  readonly first: number
  next: number
} & SegmentPlace

/** Reads a queue's waiting packed jobs in order. `commit` then removes those that were read. */
export class SegmentReader {
  readonly #write: Write
  readonly #queue: QueueWrite['queue']
  readonly #unread: WaitingSegment[]
  readonly #opened: OpenSegment[] = []
  readonly #cursor: string | undefined
  /** Its jobs follow those of the ready segments. */
  readonly #due: DueReader | undefined
  /** A key changes once per revision, so jobs that need a second change are left for the next transaction. */
  #isBlocked = false
  /** The sort key of the segment that has blocked this reader. */
  #blockedAt: Uint8Array | undefined

  constructor({ write, queues, queue }: QueueWrite, mostJobs: number = MAX_PACKED_COUNTED, due?: DueReader) {
    this.#due = due
    this.#write = write
    this.#queue = queue
    this.#unread = [...queues.segments(queue, mostJobs)]
    if (this.#unread.length === 0) return
    const stored = write.newest(cursorKey(queue))
    this.#isBlocked = write.hasMade(stored)
    this.#cursor = cursorOf(live(write, cursorKey(queue)))
  }

  /** The number of jobs not read yet, counted up to a limit. */
  get waiting(): number {
    const open = this.#opened.at(-1)
    const ready = this.#unread.reduce((sum, { count }) => sum + count, open ? open.segment.jobs.length - open.next : 0)
    return ready + (this.#due?.waiting ?? 0)
  }

  /** Whether no segment is partly read, so that `commit` needs no cursor. */
  get isBetweenSegments(): boolean {
    const open = this.#opened.at(-1)
    return open === undefined || open.next >= open.segment.jobs.length
  }

  /** Returns the next job without reading it, if there is one and it sorts before the index entry `before`. */
  peek(before?: Uint8Array): PackedJob | undefined {
    const open = this.#current()
    if (open === undefined) return this.#isBlocked ? undefined : this.#due?.peek(before)
    const id = idAt(open, open.next)
    if (before !== undefined && compareBytes(packedOrder(utf8(id), open.revision, open.sub), before) > 0)
      return undefined
    const record = this.#queue.isCounted ? recordAt(open.segment.records, open.next) : undefined
    return { id, value: open.segment.jobs[open.next] as Uint8Array, revision: open.revision, record }
  }

  /** Whether the job with this index entry would overtake a segment that this transaction has promoted or written. */
  isBlockedBefore(order: Uint8Array): boolean {
    return this.#queue.seesKinds && this.#blockedAt !== undefined && compareBytes(this.#blockedAt, order) < 0
  }

  /** Reads the job that `peek` has returned. */
  advance(): void {
    if (this.#due !== undefined && this.isBetweenSegments) return this.#due.advance()
    const open = this.#opened.at(-1)
    invariant(open !== undefined && open.next < open.segment.jobs.length, 'packed-job-peeked')
    return void open.next++
  }

  commit(): void {
    const write = this.#write
    const key = cursorKey(this.#queue)
    let cursor: string | undefined
    let isMoved = false
    for (const open of this.#opened) {
      const isEmpty = open.next === open.segment.jobs.length
      if (isEmpty) write.deleteKeys([open.key])
      else if (open.next > open.first) cursor = idAt(open, open.next)
      isMoved ||= isEmpty
    }
    if (cursor !== undefined) write.put({ ...PUT_DEFAULTS, key, value: utf8(cursor) })
    else if (isMoved && this.#cursor !== undefined) write.deleteKeys([key])
    this.#due?.commit()
  }

  #current(): OpenSegment | undefined {
    for (;;) {
      const open = this.#opened.at(-1)
      if (open !== undefined && open.next < open.segment.jobs.length) return open
      const name = this.#unread[0]?.name
      if (name === undefined || this.#isBlocked) return undefined
      const key = keyOf(this.#queue, 'segments', name)
      const stored = live(this.#write, key)
      this.#isBlocked = this.#write.hasMade(stored)
      const place = stored && placeOfSegment(this.#queue, stored)
      if (this.#isBlocked) return void (this.#blockedAt = place && packedOrder(utf8(name), place.revision, place.sub))
      this.#unread.shift()
      const segment = storedSegment(stored)
      if (place === undefined || segment === undefined) continue
      // Only a client's own write can point the cursor at a segment of another kind.
      if (kindIn(this.#queue, segment).type !== 'ready') continue
      const first = firstWaiting(name, segment, this.#cursor)
      this.#opened.push({ name, key, segment, ...place, first, next: first })
    }
  }
}

function idAt({ name, segment }: Pick<OpenSegment, 'name' | 'segment'>, index: number): string {
  return packedId(name, segment.positions[index] as number, segment.timeMs)
}

/** The job id in a stored cursor. Undefined if there is none, or the key has another value. */
function cursorOf(stored: Uint8Array | undefined): string | undefined {
  const id = stored && latin1(storedValue(stored))
  return id !== undefined && locateJob(id) !== undefined ? id : undefined
}

/** Finds a waiting job. `first` is the index of its segment's first waiting job. */
function findWaiting(
  write: Write,
  queue: Queue,
  id: string,
): (Pick<OpenSegment, 'name' | 'key' | 'segment' | 'first'> & { readonly index: number }) | undefined {
  const { segment: name = '', position = 0 } = locateJob(id) ?? {}
  const key = keyOf(queue, 'segments', name)
  const segment = storedSegment(live(write, key))
  if (segment === undefined) return undefined
  const first = firstWaiting(name, segment, cursorOf(live(write, cursorKey(queue))))
  const index = segment.positions.indexOf(position)
  return index < first || idAt({ name, segment }, index) !== id ? undefined : { name, key, segment, first, index }
}

export const isInSegment = (write: Write, queue: Queue, id: string): boolean =>
  findWaiting(write, queue, id) !== undefined

/** Whether an application has a value of its own in the cursor's key. */
export function hasForeignCursor(write: Write, queue: Queue): boolean {
  const stored = live(write, cursorKey(queue))
  return stored !== undefined && cursorOf(stored) === undefined
}

/** How many jobs of the cursor's segment were taken. */
export function takenFromSegment(write: Write, queue: Queue): number {
  const cursor = cursorOf(live(write, cursorKey(queue)))
  const name = cursor && locateJob(cursor)?.segment
  const segment = name === undefined ? undefined : storedSegment(live(write, keyOf(queue, 'segments', name)))
  return name === undefined || segment === undefined ? 0 : firstWaiting(name, segment, cursor)
}

/** Removes a waiting job from its segment. Returns false if it is not there. */
export function cancelPacked({ write, queues, queue, withRecords }: PackedWrite, id: string): Result<boolean> {
  const found = findWaiting(write, queue, id)
  if (found === undefined) return ok(false)
  const { name, key, segment, first, index } = found
  const cursor = cursorOf(live(write, cursorKey(queue)))
  if (write.hasChanged(key) || write.hasChanged(cursorKey(queue))) return err(changedTwice(key))
  if (segment.jobs.length - first > 1) {
    // Older servers drop the fields that they do not know.
    const { readyRevision: _revision, readySub: _sub, ...unpromoted } = segment
    const known = queues.find(queue.prefix.subarray(0, -1))?.seesKinds === true ? segment : unpromoted
    const rest = filterSegment(withRecords ? known : { ...known, records: undefined }, (i) => i !== index)
    write.put({ ...PUT_DEFAULTS, key, value: encodeSegment(rest) })
    return ok(true)
  }
  write.deleteKeys([key])
  if (cursor?.startsWith(name) === true) write.deleteKeys([cursorKey(queue)])
  return ok(true)
}

/** Gives a job of a delayed segment its own keys. Returns false if it is not in one. */
export function extractDelayed(context: PackedWrite, id: string): Result<boolean> {
  const found = findWaiting(context.write, context.queue, id)
  const kind = found && kindOf(found.segment)
  if (found === undefined || kind?.type !== 'delayed') return ok(false)
  const removed = cancelPacked(context, id)
  const { segment, index } = found
  const job = { id, value: segment.jobs[index] as Uint8Array, record: recordAt(segment.records, index) }
  if (removed.ok) unpackDelayed(context, job, kind.dueMs)
  return removed
}

/** Gives a few hundred jobs of delayed and grouped segments their own keys, and returns their number. */
export function unpackOtherKinds(context: QueueWrite): number {
  const { write, queues, queue } = context
  let count = 0
  for (const name of (['grouped', 'delayed'] as const).flatMap((one) =>
    queues.kinds.names(queue, one, MAX_SEGMENT_JOBS),
  )) {
    if (count >= MAX_SEGMENT_JOBS) break
    const key = keyOf(queue, 'segments', name)
    const stored = live(write, key)
    const segment = storedSegment(stored)
    invariant(stored !== undefined && segment !== undefined, 'indexed-key-exists', name)
    count += segment.jobs.length
    if (write.hasMade(stored)) continue
    const [kind, { revision }] = [kindIn(queue, segment), placeOfSegment(queue, stored)]
    write.deleteKeys([key])
    for (const job of waitingJobsOf(name, segment, undefined))
      if (kind.type === 'delayed') unpackDelayed(context, job, kind.dueMs)
      else unpackJob(write, queue, { ...job, revision })
  }
  return count
}

/** As in `unpackJob`, a job that a producer has pushed with this id makes the packed one a duplicate. */
function unpackDelayed(
  { write, queue }: Pick<PackedWrite, 'write' | 'queue'>,
  job: Omit<PackedJob, 'revision'>,
  dueMs: number,
): void {
  if ((['jobs', 'later'] as const).some((section) => live(write, keyOf(queue, section, job.id)) !== undefined)) return
  for (const pair of ownKeysOf(queue, job, dueMs)) write.put({ ...PUT_DEFAULTS, ...pair })
}

/** Counts the waiting packed jobs, or those whose id sorts before `before`. Reads the state before this write. */
export function* countWaiting(
  write: Write,
  queue: Queue,
  before: string | undefined,
): Work<Result<{ readonly waiting: number; readonly delayed: number }>> {
  const from = keyOf(queue, 'segments', EMPTY)
  const cursor = cursorOf(write.earlier(cursorKey(queue)))
  const last = before === undefined ? undefined : locateJob(before)
  let [count, delayed] = [0, 0]
  const problem = yield* write.visitEarlier(from, keyOf(queue, 'segments', before ?? ':'), (stored) => {
    const name = latin1(storedKey(stored).subarray(from.length))
    const segment = isSegmentName(name) ? storedSegment(stored) : undefined
    if (segment === undefined) return true
    if (kindOf(segment).type === 'delayed') return ((delayed += segment.jobs.length), true)
    const end = name === last?.segment ? firstWaiting(name, segment, before) : segment.jobs.length
    count += Math.max(0, end - firstWaiting(name, segment, cursor))
    return true
  })
  return problem === undefined ? ok({ waiting: count, delayed }) : err(problem)
}
