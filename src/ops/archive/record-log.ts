/**
 * The owner's end of the chain of records, and its fence. Only one writer can create each number, so the owner
 * meets every record of another server. `succession.ts` says what follows from it.
 */
import { invariant } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { NO_CONTENT, REQUEST_BYTES, type Head, type NewRecord, type ServerArchive } from './server-archive.ts'
import type { StoredRecord } from './server-archive.ts'
import { LEASE_MS, recordTypeOf, type Succession } from './succession.ts'
import { sleep, stopwatch, Wakeup } from './waits.ts'

/** How often an idle owner looks for a request. That costs $0.42 a month on AWS. */
export const POLL_MS = 2_500
/** How often a busy one looks for a request that it has to append itself. */
const RELAY_POLL_MS = 1_000

export type RecordContent = Omit<NewRecord, 'type' | 'writer'>

export type RecordLogHost = {
  readonly world: World
  readonly archive: ServerArchive
  readonly id: string
  /** After a longer silence, a successor may have pruned the record that would reveal it. */
  readonly maxSilenceMs: number
  readonly succession: () => Succession
  /** Runs before the answer. Throws if the owner is displaced, as by `undefined`: a chain that is not its own. */
  readonly onForeign: (record: StoredRecord | undefined) => Promise<void>
  readonly onWritten: () => void
  readonly onConfirmed: () => void
}

export class RecordLog {
  readonly #host: RecordLogHost
  readonly #wakeup: Wakeup
  #head: Head
  /** The time since the start of the last request that found no other writer. */
  #unconfirmedMs: () => number
  #queue: Promise<unknown> = Promise.resolve()
  #lastRelayed: string | undefined

  constructor(host: RecordLogHost, head: Head, sinceHeadMs: () => number) {
    this.#host = host
    this.#wakeup = new Wakeup(host.world)
    this.#head = head
    this.#unconfirmedMs = sinceHeadMs
  }

  get head(): Head {
    return this.#head
  }

  /** For this long no other server can claim the archive. */
  leaseMs(): number {
    return this.#head.state.isAlone ? LEASE_MS - this.#unconfirmedMs() : Infinity
  }

  /** `contentAt` gets the record's number and the head before it. It is called again if a request takes that number. */
  async append(contentAt: (number: number, head: Head) => RecordContent): Promise<Head> {
    return this.#exclusively(async () => this.#append(contentAt))
  }

  /** Throws if another owner has written a later record, even if the next one is gone. */
  async requireLast(): Promise<void> {
    return this.#exclusively(async () => this.#requireLast())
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
      const succession = this.#host.succession()
      const isAwaited = succession.type === 'draining' && succession.isAwaited
      const next = isAwaited ? undefined : await this.#host.archive.poll(this.#head.number + 1)
      if (next === undefined && !isAwaited) return this.#confirm(elapsedMs)
      if (next !== undefined) await this.#onForeign(next)
      await this.#append((_, { state }) => ({ ...NO_CONTENT, state }))
    })
  }

  /** Waits a while. If the owner has been busy in it, appends the request of a server that cannot get a number. */
  async relay(): Promise<void> {
    const { world, archive, id } = this.#host
    const { number } = this.#head
    await sleep(world, RELAY_POLL_MS)
    if (this.#head.number - number <= 2 || !this.#head.state.isAlone || archive.files.of.isSingleWriter) return
    const { owner, requester } = (await archive.leftRequest()) ?? {}
    if (owner !== id || requester === undefined || requester === this.#lastRelayed) return
    await this.#exclusively(async () => {
      const { state } = this.#head
      if (state.isClosed || requester === this.#lastRelayed) return
      const request = { ...NO_CONTENT, type: 'request', writer: requester, state } as const
      await this.#onForeign(await archive.append(this.#head, request))
      await this.#append((_, head) => ({ ...NO_CONTENT, state: head.state }))
    })
    await archive.removeRequest()
  }

  async #exclusively<T>(action: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(action)
    this.#queue = result.catch(() => undefined)
    return result
  }

  async #append(contentAt: (number: number, head: Head) => RecordContent): Promise<Head> {
    const { world, archive, id, succession } = this.#host
    for (;;) {
      invariant(!this.#head.state.isClosed, 'closed-archive-is-final')
      const content = contentAt(this.#head.number + 1, this.#head)
      invariant(content.state.owner === id, 'owner-appends', content.state.owner)
      invariant(content.state.revision >= this.#head.state.revision, 'archived-revision-rises')
      const replayBytes = content.state.replayBytes + REQUEST_BYTES
      const type = recordTypeOf(succession())
      const elapsedMs = stopwatch(world)
      const record = { ...content, type, writer: id, state: { ...content.state, replayBytes } } as const
      const winner = await archive.append(this.#head, record)
      if (winner.writer !== id) {
        await this.#onForeign(winner)
        continue
      }
      this.#head = { number: winner.number, checksum: winner.checksum, state: winner.state }
      this.#host.onWritten()
      await this.#confirm(elapsedMs)
      return this.#head
    }
  }

  async #onForeign(record: StoredRecord): Promise<void> {
    const { type, writer, number, checksum, previous } = record
    invariant(number === this.#head.number + 1, 'owner-reads-next-record', () => `${number}, ${this.#head.number}`)
    if (type === 'filler') {
      // The record behind it continues the one before it.
      this.#head = { ...this.#head, number }
      return
    }
    await this.#host.onForeign(previous === this.#head.checksum ? record : undefined)
    this.#head = { ...this.#head, number, checksum }
    this.#lastRelayed = writer
  }

  async #confirm(elapsedMs: () => number): Promise<void> {
    const { maxSilenceMs, onConfirmed } = this.#host
    if (this.#unconfirmedMs() > maxSilenceMs) await this.#requireLast()
    this.#unconfirmedMs = elapsedMs
    onConfirmed()
  }

  async #requireLast(): Promise<void> {
    const { archive, id, onForeign } = this.#host
    const [later] = await archive.list('log', this.#head.number + 1, 1)
    if (later === undefined) return
    // The first later record may be a stalled candidate's stray request, which still names this owner.
    const last = await archive.head(await archive.images())
    if (last?.state.owner !== id) await onForeign(undefined)
  }
}

export const ADOPT_HINT: string =
  'To restore the archive, start on an empty directory. If this directory is the one that counts, stop both servers, and run `skein backup adopt TARGET --data DIR`. A copy needs a target of its own.'
