/**
 * Schedules probes that ask whether the servers still have this client's writes. An idle client would otherwise not
 * notice the loss of the only disk that had one.
 */
import { jitteredBackoffMs } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { isSuspect } from './lost-values.ts'
import type { OfflineState } from './state.ts'

/** Backoff between durability probes. The cap is high because a replica may be down for days. */
const PROBE_BACKOFF = { firstMs: 3_000, longestMs: 600_000 } as const

export interface DurabilityProbes {
  /** Schedules the next durability probe if any write may exist on only one server's disk, or may be lost. */
  schedule(): void
  reset(): void
  close(): void
}

export function createDurabilityProbes(state: OfflineState, probe: () => void): DurabilityProbes {
  const { clock, random } = state.environment
  let check: Timer | undefined
  let checks = 0
  return {
    schedule() {
      const isNeeded = hasWritesAtRisk(state) || Array.from(state.rejected.values()).some(isSuspect)
      if (!isNeeded) checks = 0
      if (check !== undefined || !isNeeded) return
      check = clock.setTimer(jitteredBackoffMs(PROBE_BACKOFF, checks++, random.fraction()), () => {
        check = undefined
        probe()
      })
    },
    reset() {
      check?.cancel()
      check = undefined
      checks = 0
    },
    close: () => check?.cancel(),
  }
}

/** Whether any local write may exist on only one server's disk. */
export const hasWritesAtRisk = (state: OfflineState): boolean =>
  hasUnconfirmedWrites(state) || (state.retained.size > 0 && !state.hasFailed)

/** Whether an accepted write with a known batch number has not come back in the pull stream yet. */
export function hasUnconfirmedWrites({ writes, unstored, hasFailed }: OfflineState): boolean {
  for (const { id, name, batch } of writes.values())
    if (name !== undefined && batch !== undefined && unstored.has(id) === hasFailed) return true
  return false
}
