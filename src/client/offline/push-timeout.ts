/** Sends one push request (a batch of offline writes) at a time, with a timeout. */
import type { PushResponse, PushRequest, OfflineEnvironment } from './types.ts'

/** Initial push timeout, doubled on each expiry. Servers respond within 3 s, but the link may be slow. */
const PUSH_TIMEOUT_MS = 10_000
const MAX_PUSH_TIMEOUT_MS = 120_000

export interface TimedPush {
  readonly push: (request: PushRequest, done: (response: PushResponse) => void) => void
  /** Aborts the push in flight and reports it as failed. */
  readonly giveUp: () => void
  /** Why the last push failed, if it did. */
  readonly trouble: () => string | undefined
}

/** Adds a timeout to push requests. `onTimeout` gets the time at which the timed-out request started. */
export function createTimedPush(
  { clock, remote }: Pick<OfflineEnvironment, 'clock' | 'remote'>,
  onTimeout: (sinceMs: number) => void,
  onTroubleChanged: () => void,
): TimedPush {
  let trouble: string | undefined
  let timeoutMs = PUSH_TIMEOUT_MS
  let giveUp = (): void => undefined
  return {
    push(request, done) {
      const sinceMs = clock.monotonicMs()
      let stop = (): void => undefined
      let isFinished = false
      const end = (response: PushResponse): void => {
        if (isFinished) return
        isFinished = true
        timer.cancel()
        const before = trouble
        trouble = response.type === 'failed' ? response.why : undefined
        done(response)
        if (trouble !== before) onTroubleChanged()
      }
      giveUp = () => {
        if (isFinished) return
        stop()
        end({ type: 'failed', why: 'the push timed out' })
      }
      const timer = clock.setTimer(timeoutMs, () => {
        timeoutMs = Math.min(MAX_PUSH_TIMEOUT_MS, timeoutMs * 2)
        giveUp()
        onTimeout(sinceMs)
      })
      stop = remote.push(request, (response) => {
        if (response.type !== 'failed') timeoutMs = PUSH_TIMEOUT_MS
        end(response)
      })
    },
    giveUp: () => giveUp(),
    trouble: () => trouble,
  }
}
