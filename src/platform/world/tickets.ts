/**
 * The state of an output gate, in memory that other threads read. Each WAL write that a server runs ahead of gets the next
 * ticket, which is released once that write is durable. At most one ticket is held.
 */
import { invariant } from '../base/index.ts'
import type { SharedMemory } from './shared-memory.ts'

/** `isAwaited` is set while another thread must be woken by the release. */
export const TICKET_CELL = { newest: 0, released: 1, isAwaited: 2 } as const

export class Tickets {
  static readonly SIZE_BYTES: number = 3 * Int32Array.BYTES_PER_ELEMENT
  readonly cells: Int32Array
  readonly #memory: SharedMemory

  constructor(memory: SharedMemory, buffer: ArrayBufferLike = memory.allocate(Tickets.SIZE_BYTES)) {
    this.#memory = memory
    this.cells = new Int32Array(buffer)
  }

  /** Whatever the server produces now may depend on the write with this ticket. */
  newest(): number {
    return this.#memory.load(this.cells, TICKET_CELL.newest)
  }

  /** Tickets wrap around, so only the one after the last released counts as held. */
  isHeld(ticket: number): boolean {
    return ticket === ((this.#memory.load(this.cells, TICKET_CELL.released) + 1) | 0)
  }

  issue(): number {
    const ticket = (this.newest() + 1) | 0
    invariant(this.isHeld(ticket), 'one-ticket-at-a-time')
    this.#memory.store(this.cells, TICKET_CELL.newest, ticket)
    return ticket
  }

  /** The WAL's thread may have done so already. */
  release(): void {
    this.#memory.store(this.cells, TICKET_CELL.released, this.newest())
  }
}
