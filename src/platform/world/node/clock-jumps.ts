/** Detects wall clock steps, as sudden changes in its offset from the monotonic clock. */
import { time } from './time.ts'

/** Smaller changes of the wall clock's offset do not count as clock steps: NTP slews the clock gradually. */
const JUMP_MS = 250
/** Readings of the wall clock and the monotonic clock taken further apart than this cannot be compared. */
const READING_MS = 10

type Clocks = { readonly [Name in 'Date' | 'performance']: { now(): number } }

/** Returns a function that yields the wall clock step in ms since its last call, or 0. */
export function createClockJumps(clocks: () => Clocks = time): () => number {
  let lastOffsetMs: number | undefined
  return () => {
    const now = clocks()
    const beforeMs = now.performance.now()
    const offsetMs = now.Date.now() - beforeMs
    // The process can be descheduled between reading the two clocks, which looks like a clock step. A real step is
    // still seen by the next call.
    if (now.performance.now() - beforeMs > READING_MS) return 0
    lastOffsetMs ??= offsetMs
    const jumpMs = offsetMs - lastOffsetMs
    if (Math.abs(jumpMs) <= JUMP_MS) return 0
    lastOffsetMs = offsetMs
    return jumpMs
  }
}
