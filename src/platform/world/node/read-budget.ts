/**
 * Keeps bulk transfers from starving small requests. Node.js reads up to 2 MB per connection before moving on, which
 * delays other calls by many milliseconds. So large reads share a byte budget per event loop iteration.
 */
import { time } from './time.ts'

/** Byte budget per event loop iteration: one or two milliseconds of object upload processing. */
const BUDGET_BYTES = 262_144
/** Smaller reads are cheap and exempt from the budget. With TLS, bulk data arrives in records of exactly this size. */
const LARGE_BYTES = 16_384

export interface ReadBudget {
  /** Charges a read to the budget. If this returns false, hold the data until `proceed` is called. */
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
      // After an immediate, the event loop polls all connections before the budget is used again.
      if (takenBytes === 0) time().setImmediate(next)
      takenBytes += sizeBytes
      return true
    },
  }
}
