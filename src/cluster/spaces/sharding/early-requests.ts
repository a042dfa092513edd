/**
 * Holds requests that reach a child shard before it opens. The parent redirects clients a few milliseconds earlier, and
 * a rejection would cost them a longer backoff.
 */
import type { Replica } from '../../../replication/replica/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/**
 * Maximum time that a request waits for the child shard to open, below the client's timeout. It is then rejected and
 * the client reroutes.
 */
const MAX_HOLD_MS = 500
/** Maximum requests waiting for the child shard to open. Further ones are rejected at once. */
const MAX_WAITING = 4_000

export interface EarlyRequests {
  /** Calls back once the shard is open, or after `MAX_HOLD_MS`. */
  whenOpen(callback: () => void): void
  /** Releases all held requests. */
  close(): void
}

export function createEarlyRequests(
  { clock }: Pick<World, 'clock'>,
  shard: Pick<Replica, 'splits' | 'onSplits'>,
): EarlyRequests {
  let waiting: (() => void)[] = []
  let timer: Timer | undefined

  const release = (): void => {
    timer?.cancel()
    timer = undefined
    const released = waiting
    waiting = []
    for (const callback of released) callback()
  }
  const stopListening = shard.onSplits(() => {
    if (shard.splits.receiving === undefined) release()
  })

  return {
    whenOpen(callback) {
      if (shard.splits.receiving === undefined || waiting.length >= MAX_WAITING) return callback()
      waiting.push(callback)
      timer ??= clock.setTimer(MAX_HOLD_MS, release)
    },
    close() {
      stopListening()
      release()
    },
  }
}
