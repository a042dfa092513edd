/** Retries failed background work of the WAL by a timer, because an idle WAL has no next batch to do so. */
import { ok, type Result } from '../../platform/base/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'

const RETRY_MS = 1_000

export interface Retry {
  /** Reports an attempt, and after a failure schedules the next. Only the first failure in a row is logged. */
  settle(result: Result<unknown>): void
  /** Ends a failure whose work is no longer needed. */
  clear(): void
  isWaiting(): boolean
  close(): void
}

type RetryHooks = {
  readonly run: () => void
  readonly log: (message: string) => void
  readonly report: (result: Result<unknown>) => void
}

export function createRetry({ clock }: Pick<World, 'clock'>, { run, log, report }: RetryHooks): Retry {
  let timer: Timer | undefined
  let isFailing = false
  let isClosed = false
  const settle: Retry['settle'] = (result) => {
    if (!result.ok && !isFailing) log(result.error.message)
    isFailing = !result.ok
    report(result)
    if (result.ok || isClosed) return
    timer ??= clock.setTimer(RETRY_MS, () => {
      timer = undefined
      run()
    })
  }
  return {
    settle,
    clear: () => (isFailing ? settle(ok()) : undefined),
    isWaiting: () => timer !== undefined,
    close() {
      isClosed = true
      timer?.cancel()
    },
  }
}
