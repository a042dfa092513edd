/**
 * Tracks which indexed queues have jobs, schedules or workers, so that metrics find them without reading every finished
 * queue again. It is a cache, and no part of the replicated state.
 */
import { compareBytes, EMPTY, latin1 } from '../../../platform/base/index.ts'
import type { CountIndex } from './count-index.ts'
import type { IndexedQueue } from './indexed-queue.ts'
import type { KindIndex } from './kind-index.ts'

/** The most queues that are tracked, and that one call searches. */
const MAX_TRACKED = 2_000

type QueueSource = {
  readonly visitQueues: (from: Uint8Array, visit: (queue: IndexedQueue) => boolean) => void
  readonly firstReady: (prefix: Uint8Array) => number | undefined
  readonly counts: Pick<CountIndex, 'totals'>
  readonly kinds: Pick<KindIndex, 'delayedJobs'>
}

export class BusyQueues {
  readonly #source: QueueSource
  /** By prefix. Together with the queues from `#searchFrom` on, these include all busy ones, unless `#isIncomplete`. */
  readonly #candidates = new Map<string, IndexedQueue>()
  #searchFrom: Uint8Array | undefined = EMPTY
  #isIncomplete = false
  #last: IndexedQueue | undefined

  constructor(source: QueueSource) {
    this.#source = source
  }

  onChanged(queue: IndexedQueue): void {
    if (queue === this.#last) return
    this.#last = queue
    if (this.#candidates.size < MAX_TRACKED) this.#candidates.set(latin1(queue.prefix), queue)
    else this.#isIncomplete = true
  }

  /** The most urgent first, and otherwise by name. */
  list(): readonly IndexedQueue[] {
    this.#searchSome()
    this.#last = undefined
    const busy: { readonly queue: IndexedQueue; readonly urgency: number }[] = []
    for (const [name, queue] of this.#candidates) {
      const urgency = this.#urgencyOf(queue)
      if (urgency > 0) busy.push({ queue, urgency })
      else this.#candidates.delete(name)
    }
    busy.sort((a, b) => b.urgency - a.urgency || compareBytes(a.queue.prefix, b.queue.prefix))
    return busy.map(({ queue }) => queue)
  }

  /** 2 if jobs wait, 1 if the queue has other jobs, schedules or workers, and otherwise 0. */
  #urgencyOf(queue: IndexedQueue): number {
    if (!queue.isCounted) return this.#source.firstReady(queue.prefix) === undefined ? 0 : 2
    const { jobs, claims, segments, held, dead, others } = this.#source.counts.totals(queue)
    if (jobs > claims || segments > this.#source.kinds.delayedJobs(queue)) return 2
    return jobs + segments + held + dead + others > 0 ? 1 : 0
  }

  #searchSome(): void {
    if (this.#candidates.size >= MAX_TRACKED) return
    if (this.#searchFrom === undefined && !this.#isIncomplete) return
    if (this.#searchFrom === undefined) this.#isIncomplete = false
    const from = this.#searchFrom ?? EMPTY
    this.#searchFrom = undefined
    let left = MAX_TRACKED
    this.#source.visitQueues(from, (queue) => {
      if (left-- === 0) this.#searchFrom = queue.prefix
      else if (this.#urgencyOf(queue) > 0) this.onChanged(queue)
      return this.#searchFrom === undefined
    })
  }
}
