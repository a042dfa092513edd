/** Retries the calls that faults have failed, and waits for states that they delay. */
import { SkeinError } from '../../../platform/base/index.ts'
import type { Stage } from '../../run-case.ts'
import { isUnknownOutcome } from '../scenario-template.ts'

const PAUSE_MS = 100
/** Time limit after the end of all faults. */
const LIMIT_MS = 60_000

export const isTransient = (error: SkeinError): boolean => error.retryable || isUnknownOutcome(error)

export const hasCode = (error: unknown, ...codes: readonly SkeinError['code'][]): error is SkeinError =>
  error instanceof SkeinError && codes.includes(error.code)

/** A rejection handler that ignores one error code. */
export const unless =
  (code: SkeinError['code']) =>
  (error: unknown): undefined => {
    if (!hasCode(error, code)) throw error
    return undefined
  }

/** Repeats an idempotent call while it fails with a transient error. */
export async function insist<T>({ simulation, workloadEndMs }: Stage, call: () => Promise<T>): Promise<T> {
  const endMs = Math.max(simulation.nowMs, workloadEndMs) + LIMIT_MS
  for (;;) {
    try {
      return await call()
    } catch (error) {
      const isRetried = error instanceof SkeinError && isTransient(error)
      if (!isRetried || simulation.nowMs >= endMs) throw error
    }
    await simulation.sleep(PAUSE_MS)
  }
}

/** Polls until `isMet`, through faults. Returns false if that does not happen within the time limit. */
export async function eventually(stage: Stage, isMet: () => boolean | Promise<boolean>): Promise<boolean> {
  const { simulation, workloadEndMs } = stage
  const endMs = Math.max(simulation.nowMs, workloadEndMs) + LIMIT_MS
  for (; simulation.nowMs < endMs; await simulation.sleep(PAUSE_MS))
    if (await insist(stage, async () => isMet())) return true
  return false
}
