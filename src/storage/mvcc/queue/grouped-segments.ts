/** Takes jobs out of grouped segments. They leave in any order, so no cursor can tell which are gone. */
import { invariant, memoize } from '../../../platform/base/index.ts'
import { PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { encodeSegment, filterSegment, locateJob, recordAt } from '../../../protocol/wire/index.ts'
import type { PackedJob, Segment } from '../../../protocol/wire/index.ts'
import { storedLayout } from '../version-encoding.ts'
import { slottedRecord } from './job-record.ts'
import { keyOf, live, type QueueWrite } from './queue-keys.ts'
import { storedSegment } from './stored-jobs.ts'

type OpenGrouped = {
  readonly key: Uint8Array
  readonly segment: Segment
  readonly revision: number
  /** Indexes into the segment's jobs. */
  readonly taken: Set<number>
}

/** Reads the jobs whose turn it is. `commit` then removes them from their segments. */
export class GroupedReader {
  readonly #context: QueueWrite
  readonly #opened = new Map<string, OpenGrouped>()
  readonly #start: (record: Uint8Array) => Uint8Array

  constructor(context: QueueWrite) {
    this.#context = context
    // The jobs of a group share a record in their segment, and so in their batch.
    this.#start = memoize((record: Uint8Array) => slottedRecord(record, context.queues.defaults(context.queue)))
  }

  /** Takes a job that the index has. Undefined if this transaction has changed its segment, which it may do only once. */
  take(id: string): PackedJob | undefined {
    const { segment: name = '', position = 0 } = locateJob(id) ?? {}
    const open = this.#opened.get(name) ?? this.#open(name)
    if (open === undefined) return undefined
    const { segment, revision, taken } = open
    const index = segment.positions.indexOf(position)
    const [value, record] = [segment.jobs[index], recordAt(segment.records, index)]
    invariant(value !== undefined && record !== undefined && !taken.has(index), 'indexed-job-exists', id)
    taken.add(index)
    return { id, value, revision, record: this.#start(record) }
  }

  commit(): void {
    const { write } = this.#context
    for (const { key, segment, taken } of this.#opened.values()) {
      if (taken.size === segment.jobs.length) write.deleteKeys([key])
      else write.put({ ...PUT_DEFAULTS, key, value: encodeSegment(filterSegment(segment, (i) => !taken.has(i))) })
    }
  }

  #open(name: string): OpenGrouped | undefined {
    const { write, queue } = this.#context
    const key = keyOf(queue, 'segments', name)
    const stored = live(write, key)
    const segment = storedSegment(stored)
    invariant(stored !== undefined && segment !== undefined, 'indexed-job-exists', name)
    if (write.hasMade(stored)) return undefined
    const open = { key, segment, revision: storedLayout(stored).createRevision, taken: new Set<number>() }
    this.#opened.set(name, open)
    return open
  }
}
