/**
 * What a server's thread publishes beside its shared memtables: a few words under a sequence lock, and for each bucket
 * of keys the serial number of the last memtable that has written to it.
 *
 * Words that are published behind the output gate carry its ticket. Until that is released, a reader gets the words that
 * they have replaced. Those stay valid within their epoch, because a memtable only grows.
 */
import { Tickets, type SharedMemory } from '../../platform/world/index.ts'
import { BUCKETS } from './shared-memtable.ts'

/** All that another thread needs to read a shared part. It survives structured cloning. */
export type SharedLocation = {
  readonly header: ArrayBufferLike
  /** A memtable is in the one at its serial number's parity. */
  readonly tables: readonly [ArrayBufferLike, ArrayBufferLike]
  readonly path: string
  readonly slot: number
  /** The memory of the output gate's tickets, if the server has a gate. */
  readonly tickets?: ArrayBufferLike | undefined
}

/** How many numbers the owner of a shared part may publish. */
const OWNER_NUMBERS = 6

/** `oldest` and `fresh` are serial numbers of memtables, and equal unless one is frozen. */
export const WORD = { epoch: 0, isComplete: 1, oldest: 2, fresh: 3, frozenEnd: 4, freshEnd: 5 } as const
const OWNER = 6
const WORDS = OWNER + 2 * OWNER_NUMBERS
/** Where the words from before `TICKET` begin. */
const EARLIER = WORDS
const TICKET = 2 * WORDS
const SEQUENCE = TICKET + 1
const IS_ENDED = TICKET + 2
const STAMPS = TICKET + 3

/** A reader never waits longer for a writer, which may be descheduled. */
const MAX_SPINS = 200

export class SharedHeader {
  static readonly SIZE_BYTES: number = (STAMPS + BUCKETS) * 4
  /** This thread's copy of the published words. */
  readonly words: Int32Array = new Int32Array(WORDS)
  readonly owner: Float64Array = new Float64Array(this.words.buffer, OWNER * 4)
  readonly stamps: Int32Array
  readonly #memory: SharedMemory
  readonly #shared: Int32Array
  /** That of the copy. It is odd while the writer changes the words. */
  #sequence: number | undefined
  /** Set if the copy has the earlier words, because this ticket was held. */
  #heldTicket: number | undefined
  readonly #tickets: Tickets | undefined

  constructor(memory: SharedMemory, { header: buffer, tickets }: Pick<SharedLocation, 'header' | 'tickets'>) {
    this.#memory = memory
    this.#tickets = tickets && new Tickets(memory, tickets)
    this.#shared = new Int32Array(buffer, 0, STAMPS)
    this.stamps = new Int32Array(buffer, STAMPS * 4)
  }

  /** Publishes the copy. */
  store(): void {
    const [shared, words] = [this.#shared, this.words]
    let isLocked = false
    for (let i = 0; i < WORDS; i++) {
      if (shared[i] === words[i]) continue
      if (!isLocked) this.#lock()
      isLocked = true
      this.#memory.store(shared, i, words[i] as number)
    }
    if (isLocked) this.#memory.add(shared, SEQUENCE, 1)
  }

  /** The first change under a new ticket keeps the present words, whose ticket is released. */
  #lock(): void {
    const shared = this.#shared
    const ticket = this.#tickets?.newest() ?? 0
    this.#memory.add(shared, SEQUENCE, 1)
    if (shared[TICKET] === ticket) return
    for (let i = 0; i < WORDS; i++) this.#memory.store(shared, EARLIER + i, shared[i] as number)
    this.#memory.store(shared, TICKET, ticket)
  }

  /** Updates the copy. After `busy` it is garbage. */
  load(): 'unchanged' | 'changed' | 'busy' {
    const [shared, words] = [this.#shared, this.words]
    const isReleased = this.#heldTicket !== undefined && this.#tickets?.isHeld(this.#heldTicket) !== true
    if (this.#memory.load(shared, SEQUENCE) === this.#sequence && !isReleased) return 'unchanged'
    this.#sequence = undefined
    for (let spins = 0; spins < MAX_SPINS; spins++) {
      const sequence = this.#memory.load(shared, SEQUENCE)
      if ((sequence & 1) === 1) continue
      const ticket = this.#memory.load(shared, TICKET)
      this.#heldTicket = this.#tickets?.isHeld(ticket) === true ? ticket : undefined
      const first = this.#heldTicket === undefined ? 0 : EARLIER
      for (let i = 0; i < WORDS; i++) words[i] = this.#memory.load(shared, first + i)
      if (this.#memory.load(shared, SEQUENCE) !== sequence) continue
      this.#sequence = sequence
      return 'changed'
    }
    return 'busy'
  }

  isEpochCurrent(): boolean {
    return this.#memory.load(this.#shared, WORD.epoch) === this.words[WORD.epoch]
  }

  end(): void {
    this.#memory.store(this.#shared, IS_ENDED, 1)
  }

  hasEnded(): boolean {
    return this.#memory.load(this.#shared, IS_ENDED) === 1
  }
}

/** For a thread that fails, and so cannot close its engine. */
export const endSharing = (memory: SharedMemory, location: SharedLocation): void =>
  new SharedHeader(memory, location).end()
