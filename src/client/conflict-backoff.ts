/** Jittered backoff for retrying a compare-and-swap after a conflict. */
import type { World } from '../platform/world/index.ts'

/** The maximum backoff grows linearly, by this much per attempt. */
const PAUSE_MS = 4

/** Full jitter, so that conflicting clients do not collide again. */
export function createConflictBackoff({
  clock,
  random,
}: Pick<World, 'clock' | 'random'>): (attempt: number) => Promise<void> {
  return async (attempt) =>
    new Promise((resolve) => void clock.setTimer(PAUSE_MS * attempt * random.fraction(), resolve))
}
