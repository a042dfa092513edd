/** Rate-limited logging of rejected clients. */
import type { World } from '../../platform/world/index.ts'

/** Minimum interval between identical log lines. */
const REPEAT_MS = 60_000
/** Maximum distinct log lines per `REPEAT_MS`, so that clients cannot fill the disk. */
const MAX_LOGGED = 64

/** Logs that a client was rejected. `client` is its address, and `reason` a clause without a full stop. */
export type LogRejection = (client: string, reason: string) => void

export function createRejectionLog({ clock, diagnostics }: Pick<World, 'clock' | 'diagnostics'>): LogRejection {
  const loggedMs = new Map<string, number>()
  return (client, reason) => {
    // Deduplicate log lines by client host and reason, ignoring the client's ephemeral port.
    const key = `${client.replace(/:\d+$/, '')} ${reason}`
    const nowMs = clock.monotonicMs()
    for (const [old, atMs] of loggedMs) if (nowMs - atMs >= REPEAT_MS) loggedMs.delete(old)
    if (loggedMs.has(key) || loggedMs.size >= MAX_LOGGED) return
    loggedMs.set(key, nowMs)
    diagnostics.log('warn', 'client-refused', { client, reason })
  }
}
