/** Delayed segments: their promotion, and how their jobs appear among the delayed ones that have keys. */
import { compareBytes, EMPTY, invariant, latin1, memoize, utf8 } from '../../../platform/base/index.ts'
import { encodeKeyValue, PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import {
  encodeSegment,
  filterSegment,
  isSegmentName,
  packedId,
  recordAt,
  tableOf,
  type PackedJob,
  type Segment,
} from '../../../protocol/wire/index.ts'
import { MAX_TAKEN } from '../limits.ts'
import { storedLayout } from '../version-encoding.ts'
import type { Write } from '../write.ts'
import { TIME_DIGITS } from './indexed-queue.ts'
import { PACKED_MARK, packedOrder } from './job-priority.ts'
import { dueRecord } from './job-record.ts'
import { kindIn, segmentDueItem } from './kind-index.ts'
import { dueItem } from './lane-index.ts'
import { keyOf, live, type QueueWrite } from './queue-keys.ts'
import { storedSegment } from './stored-jobs.ts'

export type DelayedSegment = {
  readonly name: string
  readonly key: Uint8Array
  readonly stored: Uint8Array
  readonly segment: Segment
  readonly dueMs: number
}

/** The segment for which this entry of the delayed jobs stands. Undefined if it is a job's `TIME-ID`. */
export function segmentOfDueItem({ write, queue }: QueueWrite, item: Uint8Array): DelayedSegment | undefined {
  if (!queue.seesKinds || item.at(-1) !== PACKED_MARK[0]) return undefined
  const name = latin1(item, item.length - 1, TIME_DIGITS + 1)
  const key = keyOf(queue, 'segments', name)
  const stored = isSegmentName(name) ? live(write, key) : undefined
  const segment = storedSegment(stored)
  const kind = segment && kindIn(queue, segment)
  if (stored === undefined || segment === undefined || kind?.type !== 'delayed') return undefined
  const { dueMs } = kind
  return compareBytes(segmentDueItem(dueMs, utf8(name)), item) === 0 ? { name, key, stored, segment, dueMs } : undefined
}

/** The jobs of a delayed segment as ready ones. */
export function withoutDelay(segment: Segment): Segment {
  const rewritten = memoize((record: Uint8Array) => ({ record: dueRecord(record) }))
  const records = segment.jobs.map((_job, i) => {
    const record = recordAt(segment.records, i)
    return record && rewritten(record).record
  })
  return { ...segment, records: tableOf(records) }
}

/** Makes a delayed segment ready, at the back of the queue. Returns its stored size. */
export function promoteSegment({ write }: QueueWrite, { key, stored, segment }: DelayedSegment): number {
  if (write.hasMade(stored)) return 0
  putPromoted(write, key, withoutDelay(segment))
  return stored.length
}

function putPromoted(write: Write, key: Uint8Array, segment: Segment): void {
  const { main: readyRevision, sub: readySub } = write.next
  write.put({ ...PUT_DEFAULTS, key, value: encodeSegment({ ...segment, readyRevision, readySub }) })
}

/**
 * Reads the jobs of due segments, as if those had been promoted. A key changes once per revision, so a `take` that has
 * promoted a segment could not claim from it. `commit` then promotes what is left.
 */
export class DueReader {
  readonly #context: QueueWrite
  /** The entries of the segments that are not open yet. */
  readonly #unread: Uint8Array[]
  readonly #opened: (DelayedSegment & { next: number })[] = []
  /** The sub revision at which they would have been promoted. */
  readonly #sub: number

  constructor(context: QueueWrite, items: readonly Uint8Array[]) {
    this.#context = context
    this.#unread = [...items]
    this.#sub = context.write.next.sub
  }

  /** The number of jobs not read yet, at least. */
  get waiting(): number {
    const open = this.#opened.at(-1)
    return this.#unread.length + (open === undefined ? 0 : open.segment.jobs.length - open.next)
  }

  /** Returns the next job without reading it, if there is one and it sorts before the index entry `before`. */
  peek(before?: Uint8Array): PackedJob | undefined {
    const open = this.#current()
    if (open === undefined) return undefined
    const { name, segment, next } = open
    const id = packedId(name, segment.positions[next] as number, segment.timeMs)
    const { main: revision } = this.#context.write.next
    if (before !== undefined && compareBytes(packedOrder(utf8(id), revision, this.#sub), before) > 0) return undefined
    return { id, value: segment.jobs[next] as Uint8Array, revision, record: recordAt(segment.records, next) }
  }

  advance(): void {
    const open = this.#opened.at(-1)
    invariant(open !== undefined && open.next < open.segment.jobs.length, 'packed-job-peeked')
    open.next++
  }

  commit(): void {
    const { write } = this.#context
    for (const { key, segment, next } of this.#opened)
      if (next === segment.jobs.length) write.deleteKeys([key])
      else
        putPromoted(
          write,
          key,
          filterSegment(segment, (i) => i >= next),
        )
    // As many take their place in the queue as jobs with keys would.
    for (const item of this.#unread.slice(0, Math.max(0, MAX_TAKEN - this.#opened.length)))
      promoteSegment(this.#context, segmentOfDueItem(this.#context, item) as DelayedSegment)
  }

  #current(): (DelayedSegment & { next: number }) | undefined {
    const open = this.#opened.at(-1)
    if (open !== undefined && open.next < open.segment.jobs.length) return open
    const item = this.#unread.shift()
    if (item === undefined) return undefined
    const due = segmentOfDueItem(this.#context, item) as DelayedSegment
    this.#opened.push({ ...due, segment: withoutDelay(due.segment), next: 0 })
    return this.#opened.at(-1)
  }
}

/** The keys under `due/` that a delayed segment's jobs would have on their own, each with its `TIME-ID`. */
export function dueEntriesOf(
  { queue }: QueueWrite,
  { name, stored, segment, dueMs }: DelayedSegment,
): readonly { readonly item: Uint8Array; readonly encode: () => Uint8Array }[] {
  const { createRevision } = storedLayout(stored)
  const fields = { value: EMPTY, createRevision, modRevision: createRevision, version: 1, lease: 0n }
  return Array.from(segment.positions, (position) => {
    const item = dueItem(dueMs, utf8(packedId(name, position, segment.timeMs)))
    return { item, encode: () => encodeKeyValue({ key: keyOf(queue, 'due', item), ...fields }) }
  })
}
