/**
 * The part of the queue index for dead and retained jobs, by finish time. It is a function of `why/ID` and `done/ID`, so
 * it also has the jobs of older workers, and a restore by value keeps its order.
 */
import { concatBytes, latin1, readU53, writeU53, type SpaceId } from '../../../platform/base/index.ts'
import { isJobMetadata, jsonObjectIn } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { IndexLists } from './index-lists.ts'
import type { IndexedQueue } from './indexed-queue.ts'
import { READY_BYTES, readyKey } from '../key-layout.ts'
import { storedValue } from '../version-encoding.ts'

/** The numbers are stored in engine keys, and continue those of `queue-index.ts` and `group-index.ts`. */
const LIST = { why: 19, done: 20 } as const
export type FinishedSection = keyof typeof LIST

const TIME_BYTES = 8
/** The time of a record that is damaged, or an application's. It never expires. */
const UNKNOWN_MS = Number.MAX_SAFE_INTEGER
/** The start of a `done/` record, as client/queue/completed-jobs.ts writes it. */
const DONE_TIME = /^\{"doneMs":(\d{1,15}),/
const DONE_HEAD_BYTES = 26

type FinishedJob = { readonly id: Uint8Array; readonly position: Uint8Array }

const jobAt = (position: Uint8Array): FinishedJob => ({ id: position.subarray(TIME_BYTES), position })

export class FinishedIndex {
  readonly #space: SpaceId
  readonly #lists: IndexLists

  constructor(reader: EngineReader, space: SpaceId) {
    this.#space = space
    this.#lists = new IndexLists(reader)
  }

  /** Follows a change of a record's live version. */
  follow(
    writer: EngineWriter,
    {
      queue,
      section,
      id,
    }: { readonly queue: IndexedQueue; readonly section: FinishedSection; readonly id: Uint8Array },
    from: Uint8Array | undefined,
    to: Uint8Array | undefined,
  ): void {
    const keyOf = (stored: Uint8Array): Uint8Array => {
      const key = readyKey(this.#space, queue.number, LIST[section], TIME_BYTES + id.length)
      writeU53(key, READY_BYTES, finishedMs(section, storedValue(stored)))
      key.set(id, READY_BYTES + TIME_BYTES)
      return key
    }
    if (from !== undefined) writer.remove(keyOf(from))
    if (to !== undefined) this.#lists.put(writer, keyOf(to), READY_BYTES)
  }

  /** Visits the dead jobs, oldest first, until `visit` returns false. */
  visitDead(queue: IndexedQueue, visit: (id: Uint8Array, failedMs: number) => boolean): void {
    this.#lists.visit(this.#list(queue, 'why'), (key) =>
      visit(key.subarray(READY_BYTES + TIME_BYTES), readU53(key, READY_BYTES)),
    )
  }

  /** The `most` newest jobs before the position `before`, or of all if that is empty. */
  newest(queue: IndexedQueue, section: FinishedSection, before: Uint8Array, most: number): readonly FinishedJob[] {
    return this.#lists.pageBefore(this.#list(queue, section), before, most).map(jobAt)
  }

  /** The `most` oldest dead jobs after the position `after`. */
  oldestDead(queue: IndexedQueue, after: Uint8Array, most: number): readonly FinishedJob[] {
    const from = after.length === 0 ? after : concatBytes([after, Uint8Array.of(0)])
    return this.#lists.page(this.#list(queue, 'why'), from, most).map(jobAt)
  }

  #list({ number }: IndexedQueue, section: FinishedSection): Uint8Array {
    return readyKey(this.#space, number, LIST[section], 0)
  }
}

function finishedMs(section: FinishedSection, value: Uint8Array): number {
  if (section === 'done') return Number(DONE_TIME.exec(latin1(value.subarray(0, DONE_HEAD_BYTES)))?.[1] ?? UNKNOWN_MS)
  const fields = jsonObjectIn(value)
  const failedMs = isJobMetadata(fields) ? fields['failedMs'] : undefined
  return typeof failedMs === 'number' && failedMs >= 0 && failedMs < UNKNOWN_MS ? Math.ceil(failedMs) : UNKNOWN_MS
}
