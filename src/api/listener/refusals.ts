/** Rate-limited logging of rejected clients. */
import type { World } from '../../platform/world/index.ts'

/** Minimum interval between identical log lines. */
const REPEAT_MS = 60_000
/** Maximum distinct log lines per `REPEAT_MS`, so that clients cannot fill the disk. */
const MOST_TOLD = 64

/** Logs a rejection. `client` is an address, and `reason` a clause without a full stop. */
export type TellRefusal = (client: string, reason: string) => void

export function createRefusals({ clock, diagnostics }: Pick<World, 'clock' | 'diagnostics'>): TellRefusal {
  const toldMs = new Map<string, number>()
  return (client, reason) => {
    // Strip the ephemeral port.
    const key = `${client.replace(/:\d+$/, '')} ${reason}`
    const nowMs = clock.monotonicMs()
    for (const [old, atMs] of toldMs) if (nowMs - atMs >= REPEAT_MS) toldMs.delete(old)
    if (toldMs.has(key) || toldMs.size >= MOST_TOLD) return
    toldMs.set(key, nowMs)
    diagnostics.log('warn', 'client-refused', { client, reason })
  }
}
