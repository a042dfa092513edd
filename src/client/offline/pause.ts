/** Exponential backoff between retries. */
import { growingPauseMs } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { Surroundings } from './types.ts'

const PAUSES = { firstMs: 200, longestMs: 30_000 } as const

export interface Pause {
  readonly isOn: () => boolean
  readonly begin: (over: () => void, longestMs?: number) => void
  readonly end: () => void
  /** Resets the backoff. */
  readonly shorten: () => void
}

export function createPause({ clock, random }: Pick<Surroundings, 'clock' | 'random'>): Pause {
  let timer: Timer | undefined
  let failures = 0
  return {
    isOn: () => timer !== undefined,
    begin(over, longestMs = PAUSES.longestMs) {
      timer = clock.setTimer(growingPauseMs({ ...PAUSES, longestMs }, failures++, random.fraction()), () => {
        timer = undefined
        over()
      })
    },
    end() {
      timer?.cancel()
      timer = undefined
    },
    shorten: () => void (failures = 0),
  }
}
