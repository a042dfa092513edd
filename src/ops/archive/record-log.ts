/**
 * The owner's end of the chain of records, and its fence. Only one writer can create each number. A server with an empty
 * directory appends a request, and claims the archive if no answer follows within `REQUEST_WAIT_MS`.
 */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { NO_CONTENT, REQUEST_BYTES, type Head, type NewRecord, type ServerArchive } from './server-archive.ts'
import type { StoredRecord } from './server-archive.ts'
import { stopwatch, Wakeup } from './waits.ts'

/** How often an idle owner looks for a request. That costs $0.42 a month on AWS. */
export const POLL_MS = 2_500
/** No other server can claim the archive for this long after the owner has found the next number free. */
export const LEASE_MS = 5_000
export const REQUEST_WAIT_MS = 7_000

export type RecordContent = Omit<NewRecord, 'type' | 'writer'>

export type RecordLogHost = {
  readonly world: World
  readonly archive: ServerArchive
  readonly id: string
  /** After a longer silence, a successor may have pruned the record that would reveal it. */
  readonly maxSilenceMs: number
  /** Whether the owner is stopping, so that a requester should wait. */
  readonly isLeaving: () => boolean
  /** Runs before the request is answered. */
  readonly onRequest: (requester: string) => Promise<void>
  readonly onConfirmed: () => void
  readonly onDisplaced: (reason: Failure) => void
}

export class RecordLog {
  readonly #host: RecordLogHost
  readonly #wakeup: Wakeup
  #head: Head
  /** The time since the start of the last request that found no other writer. */
  #unconfirmedMs: () => number
  #queue: Promise<unknown> = Promise.resolve()
  #isAwaited = false

  constructor(host: RecordLogHost, head: Head, sinceHeadMs: () => number) {
    this.#host = host
    this.#wakeup = new Wakeup(host.world)
    this.#head = head
    this.#unconfirmedMs = sinceHeadMs
  }

  get head(): Head {
    return this.#head
  }

  get hasLease(): boolean {
    return !this.#head.state.isAlone || this.#unconfirmedMs() < LEASE_MS
  }

  /** `contentAt` gets the record's number and the head before it. It is called again if a request takes that number. */
  async append(contentAt: (number: number, head: Head) => RecordContent): Promise<Head> {
    return this.#exclusively(async () => this.#append(contentAt))
  }

  /** Ends the wait of `poll`. */
  wake(): void {
    this.#wakeup.notify()
  }

  /** Waits until the owner has been silent for too long, then looks for a request. Only a single server gets any. */
  async poll(): Promise<void> {
    await this.#wakeup.wait(this.#head.state.isAlone ? POLL_MS - this.#unconfirmedMs() : POLL_MS)
    await this.#exclusively(async () => {
      const { isAlone, isClosed } = this.#head.state
      // A timer may fire a little early.
      if (!isAlone || isClosed || this.#unconfirmedMs() < POLL_MS - 1) return
      const elapsedMs = stopwatch(this.#host.world)
      const next = this.#isAwaited ? undefined : await this.#host.archive.record(this.#head.number + 1, true)
      if (next === undefined && !this.#isAwaited) return this.#confirm(elapsedMs)
      if (next !== undefined) await this.#onForeign(next)
      await this.#append((_, { state }) => ({ ...NO_CONTENT, state }))
    })
  }

  async #exclusively<T>(action: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(action)
    this.#queue = result.catch(() => undefined)
    return result
  }

  async #append(contentAt: (number: number, head: Head) => RecordContent): Promise<Head> {
    const { world, archive, id, isLeaving } = this.#host
    for (;;) {
      const content = contentAt(this.#head.number + 1, this.#head)
      const replayBytes = content.state.replayBytes + REQUEST_BYTES
      const type = isLeaving() ? 'leaving' : 'data'
      const elapsedMs = stopwatch(world)
      const record = { ...content, type, writer: id, state: { ...content.state, replayBytes } } as const
      const winner = await archive.append(this.#head, record)
      if (winner.writer !== id) {
        await this.#onForeign(winner)
        continue
      }
      this.#head = { number: winner.number, checksum: winner.checksum, state: winner.state }
      await this.#confirm(elapsedMs)
      return this.#head
    }
  }

  async #onForeign({ type, writer, number, checksum, previous, state }: StoredRecord): Promise<void> {
    if (type === 'filler') {
      // The record behind it continues the one before it.
      this.#head = { ...this.#head, number }
      return
    }
    if (type !== 'request' || state.owner !== this.#host.id || previous !== this.#head.checksum) this.#displace()
    this.#head = { ...this.#head, number, checksum }
    await this.#host.onRequest(writer)
    // The requester takes silence for this server's death, so it gets a record at each poll.
    this.#isAwaited = this.#host.isLeaving()
  }

  async #confirm(elapsedMs: () => number): Promise<void> {
    const { archive, id, maxSilenceMs, onConfirmed } = this.#host
    if (this.#unconfirmedMs() > maxSilenceMs) {
      const [later] = await archive.list('log', this.#head.number + 1, 1)
      if (later !== undefined && (await archive.record(later.label))?.state.owner !== id) this.#displace()
    }
    this.#unconfirmedMs = elapsedMs
    onConfirmed()
  }

  #displace(): never {
    const reason = {
      ...failure(
        'wrong-instance',
        `another server has taken over the archive in ${this.#host.archive.files.of.location}`,
      ),
      hint: ADOPT_HINT,
    }
    this.#host.onDisplaced(reason)
    throw new SkeinError(reason)
  }
}

export const ADOPT_HINT: string =
  'To restore the archive, start on an empty directory. If this directory is the one that counts, stop both servers, and run `skein backup adopt TARGET --data DIR`. A copy needs a target of its own.'
