/**
 * Keeps bulk transfers from starving small requests. Node.js reads up to 2 MB per connection before moving on, which
 * delays other calls by many milliseconds. So large reads share a byte budget per event loop iteration.
 */
import { time } from './time.ts'

/** Bytes of bulk socket reads allowed per event loop iteration: one or two milliseconds of object upload processing. */
const BUDGET_BYTES = 262_144
/**
 * Smaller socket reads are exempt from the per-iteration read budget. With TLS, bulk data arrives in records of this
 * size.
 */
const LARGE_BYTES = 16_384

export interface ReadBudget {
  /** Charges a socket read to this event loop iteration's budget. On false, hold the data until `proceed` is called. */
  take(sizeBytes: number, proceed: () => void): boolean
}

export function createReadBudget(): ReadBudget {
  let takenBytes = 0
  let waiting: (() => void)[] = []
  const next = (): void => {
    const now = waiting
    takenBytes = 0
    waiting = []
    for (const proceed of now) proceed()
  }
  return {
    take(sizeBytes, proceed) {
      if (sizeBytes < LARGE_BYTES) return true
      if (takenBytes >= BUDGET_BYTES) {
        waiting.push(proceed)
        return false
      }
      // Refill the read budget in `setImmediate`, so that the event loop polls all connections before it is spent
      // again.
      if (takenBytes === 0) time().setImmediate(next)
      takenBytes += sizeBytes
      return true
    },
  }
}
