/** Time slicing of large writes: each turn gets a budget of steps. */
import type { EngineWriter } from '../engine/index.ts'

/** The work budget and engine writer that a write gets in one turn. */
export type Slice = {
  readonly writer: EngineWriter
  /**
   * Work left in this time slice: reading a record costs 1, changing a key `CHANGE_STEPS`. May go slightly negative.
   */
  left: number
  /** The user who requested the write. Absent for unauthenticated and internal writes. */
  user?: string | undefined
}

/** Time-sliced work: each `yield` ends a slice. */
export type Work<T> = Generator<undefined, T, undefined>

/** Cost of changing one key, measured in record reads: it takes one lookup and three to six record writes. */
export const CHANGE_STEPS = 10

/** A pause costs a marker, and makes watchers read the history. A transaction of 128 plain writes never takes one. */
export const MAX_OVERRUN_STEPS: number = 256 * CHANGE_STEPS
