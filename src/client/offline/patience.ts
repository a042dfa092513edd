/** Sends one push at a time, with a timeout. */
import type { PushAnswer, PushRequest, Surroundings } from './types.ts'

/** Initial push timeout, doubled on each expiry. Servers respond within 3 s, but the link may be slow. */
const PATIENCE_MS = 10_000
const LONGEST_PATIENCE_MS = 120_000

export interface Patience {
  readonly push: (request: PushRequest, done: (answer: PushAnswer) => void) => void
  /** Aborts the push in flight and reports it as failed. */
  readonly giveUp: () => void
}

/** `doubt` is called on a timeout, with the time at which the request started. */
export function createPatience(
  { clock, remote }: Pick<Surroundings, 'clock' | 'remote'>,
  doubt: (sinceMs: number) => void,
): Patience {
  let patienceMs = PATIENCE_MS
  let giveUp = (): void => undefined
  return {
    push(request, done) {
      const sinceMs = clock.monotonicMs()
      let stop = (): void => undefined
      let isOver = false
      const end = (answer: PushAnswer): void => {
        if (isOver) return
        isOver = true
        timer.cancel()
        done(answer)
      }
      giveUp = () => {
        if (isOver) return
        stop()
        end({ type: 'failed', why: 'there was no answer' })
      }
      const timer = clock.setTimer(patienceMs, () => {
        patienceMs = Math.min(LONGEST_PATIENCE_MS, patienceMs * 2)
        giveUp()
        doubt(sinceMs)
      })
      stop = remote.push(request, (answer) => {
        if (answer.type !== 'failed') patienceMs = PATIENCE_MS
        end(answer)
      })
    },
    giveUp: () => giveUp(),
  }
}
