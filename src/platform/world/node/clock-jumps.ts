/** Detects wall clock steps, as sudden changes in its offset from the monotonic clock. */
import { time } from './time.ts'

/** Smaller changes are not steps: NTP slews the clock gradually. */
const JUMP_MS = 250
/** If more time than this passes between reading one clock and the other, the two readings cannot be compared. */
const READING_MS = 10

type Clocks = { readonly [Name in 'Date' | 'performance']: { now(): number } }

/** Returns a function that yields the wall clock step in ms since its last call, or 0. */
export function createClockJumps(clocks: () => Clocks = time): () => number {
  let knownOffsetMs: number | undefined
  return () => {
    const now = clocks()
    const beforeMs = now.performance.now()
    const offsetMs = now.Date.now() - beforeMs
    // On a busy machine the process can be held up between the two readings, which looks like a jump. A real jump is
    // still seen by the next call.
    if (now.performance.now() - beforeMs > READING_MS) return 0
    knownOffsetMs ??= offsetMs
    const jumpMs = offsetMs - knownOffsetMs
    if (Math.abs(jumpMs) <= JUMP_MS) return 0
    knownOffsetMs = offsetMs
    return jumpMs
  }
}
