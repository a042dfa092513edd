/**
 * Time slicing. A server has one thread, and long work would delay requests and heartbeats. So applying entries,
 * compaction, hashing and sending snapshots each run for one time slice per turn.
 */

export type SliceLimits = {
  /** Maximum duration of a time slice. It is checked between units of work, so each must be much shorter. */
  readonly maxMs: number
  /** Maximum units of work per time slice, needed because the simulator's clock does not advance during a turn. */
  readonly maxSteps: number
}

/** Repeats `step` until it returns true (done). Returns false if a limit was reached first. */
export function workSlice(nowMs: () => number, { maxMs, maxSteps }: SliceLimits, step: () => boolean): boolean {
  const endMs = nowMs() + maxMs
  for (let steps = 0; steps < maxSteps; steps++) {
    if (step()) return true
    if (nowMs() >= endMs) return false
  }
  return false
}
