/** Time slicing of large writes: each turn gets a budget of steps. */
import type { EngineWriter } from '../engine/index.ts'

/** The work budget and engine writer that a write gets in one turn. */
export type Slice = {
  /** Writes into the engine batch of this turn. */
  readonly writer: EngineWriter
  /** Remaining budget: reading a record costs one step, changing a key `CHANGE_STEPS`. May go slightly negative. */
  left: number
  /** The user who requested the write. Absent for unauthenticated and internal writes. */
  user?: string | undefined
}

/** Time-sliced work: each `yield` ends a slice. */
export type Work<T> = Generator<undefined, T, undefined>

/** A change is one lookup and three to six written records, which takes about as long as reading this many records. */
export const CHANGE_STEPS = 10
