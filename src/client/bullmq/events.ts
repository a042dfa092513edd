/**
 * The event stream, as a watch on the keys that carry each transaction's events. An event's id is its revision and its
 * position in that revision. The stream is as long as the store's history.
 */
import { EMPTY, refuse, text, type SkeinError } from '../../platform/base/index.ts'
import { PACKED_ACTION } from '../../protocol/etcd/index.ts'
import { expected, type Watch, type WatchBatch } from '../index.ts'
import type { BoundQueue } from './session.ts'
import { hasCode, type QueueEvent } from './transaction.ts'

/** An id, and the names and values of the event's fields in turn. */
type StreamEntry = [id: string, fields: string[]]
type Position = { readonly revision: number; readonly index: number }
type Tail = {
  readonly watch: Watch
  readonly batches: AsyncIterator<WatchBatch>
  next?: Promise<IteratorResult<WatchBatch>> | undefined
  /** Whether `next` has settled. */
  isReady?: boolean
  /** Ends the pause of the current read. */
  wake?: () => void
}

/** Subscribes once. A `Promise.race` in each read would stay in memory for as long as the queue is quiet. */
function nextBatch(tail: Tail): Promise<IteratorResult<WatchBatch>> {
  const onSettled = (): void => {
    tail.isReady = true
    tail.wake?.()
  }
  const next = tail.batches.next()
  tail.isReady = false
  void next.then(onSettled, onSettled)
  return next
}

export class EventReader {
  readonly #bound: BoundQueue
  readonly #closed = new AbortController()
  #start: Promise<number> | undefined
  #tail: Tail | undefined
  /** The last event that was read. */
  #position: Position | undefined
  /** The cluster time when it was read, or when this reader began. */
  #receivedMs = 0

  constructor(bound: BoundQueue) {
    this.#bound = bound
  }

  /** Fixes the start of the stream for a reader of new events only. Resolves with the current revision. */
  async start(): Promise<number> {
    const { session, queue } = this.#bound
    this.#start ??= session.client.range({ key: queue.settings(), countOnly: true }).then(
      ({ header }) => header?.revision ?? 0,
      (error: unknown) => {
        this.#start = undefined
        throw error
      },
    )
    return this.#start
  }

  /** Resolves with the next events, or none after the timeout. Only the first call's `id` counts: BullMQ reads on. */
  async read(id: string, timeoutMs: number): Promise<StreamEntry[]> {
    const { session, queue } = this.#bound
    const position = (this.#position ??= await this.#positionOf(id))
    if (this.#closed.signal.aborted) return []
    this.#receivedMs ||= session.internals.time.clusterMs()
    if (this.#tail === undefined) {
      const watch = session.client.watch({
        prefix: queue.own('events'),
        startRevision: Math.max(1, position.revision),
        noDelete: true,
      })
      this.#tail = { watch, batches: watch[Symbol.asyncIterator]() }
    }
    const tail = this.#tail
    const over = new AbortController()
    try {
      const next = (tail.next ??= nextBatch(tail))
      tail.wake = () => over.abort()
      if (timeoutMs > 0 && tail.isReady !== true) await session.pause(timeoutMs, over.signal)
      if (timeoutMs > 0 && tail.isReady !== true && !session.internals.closed.aborted) return []
      const result = await next
      tail.next = undefined
      if (result.done !== true) return this.#entriesOf(result.value, position)
      if (!this.#closed.signal.aborted) refuse('cancelled', 'the Skein client of these queue events is closed')
      return []
    } catch (error) {
      this.#tail = undefined
      if (this.#closed.signal.aborted) return []
      if (hasCode(error, 'wrong-cluster')) {
        this.#position = { revision: await this.#firstUnseenRevision(), index: -1 }
        return []
      }
      if (!hasCode(error, 'compacted')) throw error
      // As with a trimmed stream, the reader continues with the oldest event that is left.
      this.#position = { revision: Number((error as SkeinError).details?.['compactRevision']), index: -1 }
      return []
    }
  }

  close(): void {
    this.#closed.abort()
    this.#tail?.watch.close()
  }

  /** A restored cluster has a part of the old history, and may reuse the later revisions. Only their times tell. */
  async #firstUnseenRevision(): Promise<number> {
    const { session, queue } = this.#bound
    const { oldestRevision, newestRevision } = await session.client.historyBounds()
    let [from, to] = [oldestRevision, newestRevision + 1]
    while (from < to) {
      const middle = Math.floor((from + to) / 2)
      const query = { list: 0, after: EMPTY, limit: 0, revisions: [middle] }
      const packed = { queue: queue.nameBytes(), action: PACKED_ACTION.times, batch: '', ids: [], query }
      const { responses } = await session.client.txn({
        compare: [],
        success: [{ type: 'packed', packed }],
        failure: [],
      })
      // The newest revisions are not dated yet.
      const writtenMs = expected(responses[0], 'packed').packed.page?.timesMs[0] || Infinity
      if (writtenMs > this.#receivedMs) to = middle
      else from = middle + 1
    }
    return from
  }

  async #positionOf(id: string): Promise<Position> {
    const current = await this.start()
    if (id === '$') return { revision: current + 1, index: -1 }
    const [, revision, index = '0'] = /^(\d+)(?:-(\d+))?$/.exec(id) ?? []
    if (revision === undefined || Number(revision) > current)
      refuse(
        'invalid-request',
        `lastEventId ${id} is not the id of an event on this cluster`,
        "Ids are revisions, not times. '0' replays the history.",
      )
    return { revision: Number(revision), index: Number(index) }
  }

  #entriesOf({ events: changes }: WatchBatch, after: Position): StreamEntry[] {
    const entries: StreamEntry[] = []
    this.#receivedMs = this.#bound.session.internals.time.clusterMs()
    let position: Position = { revision: 0, index: 0 }
    for (const { kv } of changes)
      for (const event of JSON.parse(text(kv.value)) as readonly QueueEvent[]) {
        const revision = kv.modRevision
        position = { revision, index: revision === position.revision ? position.index + 1 : 0 }
        if (revision === after.revision && position.index <= after.index) continue
        entries.push([`${revision}-${position.index}`, Object.entries(event).flat().map(String)])
        this.#position = position
      }
    return entries
  }
}
