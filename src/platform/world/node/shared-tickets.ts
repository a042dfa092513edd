/** Tickets for which a thread can wait. `write-slot.ts` has the release by the WAL's thread. */
import { TICKET_CELL, Tickets } from '../index.ts'
import { nodeSharedMemory } from './shared-memory.ts'
import { waitAsync } from './wait-async.ts'

export class SharedTickets extends Tickets {
  constructor(buffer?: ArrayBufferLike) {
    super(nodeSharedMemory, buffer)
  }

  override release(): void {
    super.release()
    if (Atomics.exchange(this.cells, TICKET_CELL.isAwaited, 0) === 1) this.wakeAll()
  }

  /** Has the release of `ticket` wake the waiting threads. False if it is released, and so may not wake them. */
  wakeOnRelease(ticket: number): boolean {
    if (!this.isHeld(ticket)) return false
    // Set the flag before looking again, or a release in between would go unnoticed.
    Atomics.store(this.cells, TICKET_CELL.isAwaited, 1)
    return this.isHeld(ticket)
  }

  wakeAll(): void {
    Atomics.notify(this.cells, TICKET_CELL.released)
  }

  /** Calls `look`, and returns the wait for a release that it has not seen. */
  lookAndWait(look: () => void): ReturnType<typeof waitAsync> {
    const seen = Atomics.load(this.cells, TICKET_CELL.released)
    look()
    return waitAsync(this.cells, TICKET_CELL.released, seen)
  }
}
