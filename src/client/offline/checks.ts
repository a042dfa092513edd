/**
 * Schedules probes that ask whether the servers still have this client's writes. An idle client would otherwise not
 * notice the loss of the only disk that had one.
 */
import { growingPauseMs } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { DeviceState } from './state.ts'

/** Backoff between durability probes. The cap is high because a replica may be down for days. */
const PAUSES = { firstMs: 3_000, longestMs: 600_000 } as const

export interface Checks {
  /** Schedules the next probe if any write is at risk. */
  later(): void
  /** Resets the probe backoff. */
  soon(): void
  close(): void
}

export function createChecks(state: DeviceState, ask: () => void): Checks {
  const { clock, random } = state.surroundings
  let check: Timer | undefined
  let checks = 0
  return {
    later() {
      if (!isAnyInDanger(state)) checks = 0
      if (check !== undefined || !isAnyInDanger(state)) return
      check = clock.setTimer(growingPauseMs(PAUSES, checks++, random.fraction()), () => {
        check = undefined
        ask()
      })
    },
    soon() {
      check?.cancel()
      check = undefined
      checks = 0
    },
    close: () => check?.cancel(),
  }
}

/** Whether any local write may exist on only one server's disk. */
export const isAnyInDanger = (state: DeviceState): boolean =>
  isAnyMissing(state) || (state.kept.size > 0 && !state.hasFailed)

/** Whether an accepted write with a known batch number has not come back in the pull stream yet. */
export function isAnyMissing({ writes, unstored, hasFailed }: DeviceState): boolean {
  for (const { id, name, batch } of writes.values())
    if (name !== undefined && batch !== undefined && unstored.has(id) === hasFailed) return true
  return false
}
