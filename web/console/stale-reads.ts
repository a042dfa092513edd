/** Reads that fall back to serializable without a quorum. The view then warns of stale data and disables saving. */
import { type FailureCode, SkeinError } from '../../src/platform/base/index.ts'
import { type PollInterval, BACKOFF_FACTOR } from './poll.ts'

export const READ_MS = 2_000

/** `isSlow`: the linearizable read has timed out, which a large one also does with a quorum. */
export type Read<T> = { readonly value: T; readonly mayBeOld: boolean; readonly isSlow?: boolean }

const WITHOUT_LEADER: readonly FailureCode[] = ['no-leader', 'timed-out', 'unreachable', 'connection-lost']

/** Without a quorum reads are slow but cheap, so skip the backoff and notice recovery quickly. */
export const READ_PACE: PollInterval<Read<unknown>> = { times: ({ mayBeOld }) => (mayBeOld ? 1 : BACKOFF_FACTOR) }

export async function readWithStaleFallback<T>(ask: (serializable: boolean) => Promise<T>): Promise<Read<T>> {
  try {
    return { value: await ask(false), mayBeOld: false }
  } catch (error) {
    if (!(error instanceof SkeinError) || !WITHOUT_LEADER.includes(error.code)) throw error
    return { value: await ask(true), mayBeOld: true, isSlow: error.code === 'timed-out' }
  }
}
