/**
 * The waiting jobs of a batched queue. The jobs of one `enqueue` share a key, their segment. Taking some of them only
 * moves the queue's cursor, and the segment is deleted with its last job (protocol/wire/packed-jobs.ts).
 */
import { compareBytes, EMPTY, err, failure, latin1, ok, text, utf8, type Result } from '../../../platform/base/index.ts'
import { ENQUEUE_RESPONSE, PUT_DEFAULTS, type EnqueueRequest } from '../../../protocol/etcd/index.ts'
import type { PackedJob, Segment } from '../../../protocol/wire/index.ts'
import {
  decodeSegment,
  encodeSegment,
  firstWaiting,
  isSegmentName,
  locateJob,
  packedId,
  segmentName,
} from '../../../protocol/wire/index.ts'
import { MAX_PACKED_COUNTED } from '../limits.ts'
import { packedOrder, type QueueIndex, type WaitingSegment } from './queue-index.ts'
import { changedTwice, cursorKey, keyOf, live, queueNamed, type Queue, type QueueWrite } from './queue-keys.ts'
import type { Work } from '../time-slice.ts'
import { storedKey, storedLayout, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'

/** Appends jobs to a queue. If it is not batched, as a producer may learn late, each job gets its own key. */
export function enqueue(write: Write, queues: QueueIndex, request: EnqueueRequest, timeMs: number): Result<Uint8Array> {
  const { jobs } = request
  const queue = queueNamed(request.queue)
  // An index from before the feature level would miss the segment, and with it the idle workers.
  const isBatched = queues.settings(queue).isBatched && queues.find(request.queue)?.seesPacked !== false
  const name = segmentName(write.next.main, write.next.sub, timeMs)
  const positions = Uint8Array.from(jobs, (_job, i) => i)
  const pairs = isBatched
    ? [{ key: keyOf(queue, 'segments', name), value: encodeSegment({ timeMs, positions, jobs }) }]
    : jobs.map((value, i) => ({ key: keyOf(queue, 'jobs', packedId(name, i, timeMs)), value }))
  for (const pair of pairs) {
    if (live(write, pair.key) !== undefined)
      return err(failure('already-exists', `cannot enqueue: the key ${text(pair.key)} exists`))
    const put = write.put({ ...PUT_DEFAULTS, ...pair })
    if (!put.ok) return put
  }
  return write.response(ENQUEUE_RESPONSE.encode({ firstId: packedId(name, 0, timeMs), isBatched }))
}

/** A segment that is being read. `next` is an index into its jobs, which was `first` before this write. */
type OpenSegment = {
  readonly name: string
  readonly key: Uint8Array
  readonly segment: Segment
  readonly revision: number
  readonly first: number
  next: number
}

/** Reads a queue's waiting packed jobs in order. `commit` then removes those that were read. */
export class SegmentReader {
  readonly #write: Write
  readonly #queue: Queue
  readonly #unread: WaitingSegment[]
  readonly #opened: OpenSegment[] = []
  readonly #cursor: string | undefined
  /** A key changes once per revision, so jobs that need a second change are left for the next transaction. */
  #isBlocked = false

  constructor({ write, queues, queue }: QueueWrite, mostJobs: number = MAX_PACKED_COUNTED) {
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
    return this.#unread.reduce((sum, { count }) => sum + count, open ? open.segment.jobs.length - open.next : 0)
  }

  /** Returns the next job, if there is one and it sorts before the index entry `before`. */
  next(before?: Uint8Array): PackedJob | undefined {
    const open = this.#current()
    if (open === undefined) return undefined
    const id = idAt(open, open.next)
    if (before !== undefined && compareBytes(packedOrder(utf8(id), open.revision), before) > 0) return undefined
    return { id, value: open.segment.jobs[open.next++] as Uint8Array, revision: open.revision }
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
      if (this.#isBlocked) return undefined
      this.#unread.shift()
      const segment = stored && decodeSegment(storedValue(stored))
      if (stored === undefined || segment === undefined) continue
      const first = firstWaiting(name, segment, this.#cursor)
      this.#opened.push({ name, key, segment, revision: storedLayout(stored).createRevision, first, next: first })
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

/** Removes a waiting job from its segment. Returns false if it is not there. */
export function cancelPacked(write: Write, queue: Queue, id: string): Result<boolean> {
  const { segment: name = '', position = 0 } = locateJob(id) ?? {}
  const key = keyOf(queue, 'segments', name)
  const stored = live(write, key)
  const segment = stored && decodeSegment(storedValue(stored))
  if (segment === undefined) return ok(false)
  const cursor = cursorOf(live(write, cursorKey(queue)))
  const first = firstWaiting(name, segment, cursor)
  const index = segment.positions.indexOf(position)
  if (index < first || idAt({ name, segment }, index) !== id) return ok(false)
  if (write.hasMade(stored) || write.hasChanged(cursorKey(queue))) return err(changedTwice(key))
  if (segment.jobs.length - first > 1) {
    const isKept = (_item: unknown, i: number): boolean => i !== index
    const [positions, jobs] = [segment.positions.filter(isKept), segment.jobs.filter(isKept)]
    write.put({ ...PUT_DEFAULTS, key, value: encodeSegment({ ...segment, positions, jobs }) })
    return ok(true)
  }
  write.deleteKeys([key])
  if (cursor?.startsWith(name) === true) write.deleteKeys([cursorKey(queue)])
  return ok(true)
}

/** Counts the waiting packed jobs, or those whose id sorts before `before`. Reads the state before this write. */
export function* countWaiting(write: Write, queue: Queue, before: string | undefined): Work<Result<number>> {
  const from = keyOf(queue, 'segments', EMPTY)
  const cursor = cursorOf(write.earlier(cursorKey(queue)))
  const last = before === undefined ? undefined : locateJob(before)
  let count = 0
  const problem = yield* write.visitEarlier(from, keyOf(queue, 'segments', before ?? ':'), (stored) => {
    const name = latin1(storedKey(stored).subarray(from.length))
    const segment = isSegmentName(name) ? decodeSegment(storedValue(stored)) : undefined
    if (segment === undefined) return true
    const end = name === last?.segment ? firstWaiting(name, segment, before) : segment.jobs.length
    count += Math.max(0, end - firstWaiting(name, segment, cursor))
    return true
  })
  return problem === undefined ? ok(count) : err(problem)
}
