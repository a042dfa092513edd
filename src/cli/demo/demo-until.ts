/** A polling helper for the demos. */
import { SkeinError } from '../../platform/base/index.ts'
import { pause } from '../cluster/wait-for-leader.ts'
import { expect } from './demo-failover.ts'

const LIMIT_MS = 30_000
const POLL_MS = 50

/** Polls `look` until it returns a value, and retries on any `SkeinError`. */
export async function until<T>(description: string, poll: () => Promise<T | false | undefined>): Promise<T> {
  const deadlineMs = performance.now() + LIMIT_MS
  let reason = ''
  for (;;) {
    try {
      const found = await poll()
      if (found !== false && found !== undefined) return found
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      reason = ` (${error.message})`
    }
    expect(
      performance.now() < deadlineMs,
      `after ${LIMIT_MS / 1000} s it is still not true that ${description}${reason}`,
    )
    await pause(POLL_MS)
  }
}
