/** Searches the history for the revision from which a check succeeds. Without I/O of its own. */
import { invariant } from '../../../platform/base/index.ts'

/** `unknown`: the revision is compacted, or the check has thrown there. */
export type PastVerdict = 'succeeded' | 'failed' | 'unknown'

export type SearchBounds = {
  /** The earliest revision of interest. */
  readonly floor: number
  /** The check is taken to fail before this revision. */
  readonly created: number
  /** The last change of a key that it has read, which is usually the event. */
  readonly newest: number
  /** It is known to succeed at this revision. */
  readonly succeeded: number
}

/**
 * Undefined if the check already succeeds at the floor, or as early as the history tells. It takes at most one run for a new
 * key, two for a change that is the last of its key, and otherwise a binary search.
 */
export async function firstSuccess(
  { floor, created, newest, succeeded }: SearchBounds,
  verdictAt: (revision: number) => Promise<PastVerdict>,
): Promise<number | undefined> {
  if (succeeded <= floor) return undefined
  let high = succeeded
  let low = Math.min(high, Math.max(floor, created)) - 1
  let isFailureKnown = created > floor
  const guesses = [newest - 1, newest, low + 1]
  while (high - low > 1) {
    const revision = guesses.shift() ?? Math.floor((low + high) / 2)
    if (revision <= low || revision >= high) continue
    const verdict = await verdictAt(revision)
    if (verdict === 'succeeded') high = revision
    else [low, isFailureKnown] = [revision, verdict === 'failed']
  }
  invariant(high >= floor && high <= succeeded, 'event-is-within-bounds')
  return isFailureKnown ? high : undefined
}
