/** Exponential backoff between the offline client's retries of a push or pull. */
import { jitteredBackoffMs } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { OfflineEnvironment } from './types.ts'

const BACKOFF = { firstMs: 200, longestMs: 30_000 } as const

export interface RetryBackoff {
  readonly isWaiting: () => boolean
  readonly begin: (onElapsed: () => void, longestMs?: number) => void
  readonly end: () => void
  readonly reset: () => void
}

export function createBackoff({ clock, random }: Pick<OfflineEnvironment, 'clock' | 'random'>): RetryBackoff {
  let timer: Timer | undefined
  let failures = 0
  return {
    isWaiting: () => timer !== undefined,
    begin(onElapsed, longestMs = BACKOFF.longestMs) {
      timer = clock.setTimer(jitteredBackoffMs({ ...BACKOFF, longestMs }, failures++, random.fraction()), () => {
        timer = undefined
        onElapsed()
      })
    },
    end() {
      timer?.cancel()
      timer = undefined
    },
    reset: () => void (failures = 0),
  }
}
