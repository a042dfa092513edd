/**
 * Requests that reach a new part of a wide space before it has its keys. A client comes as soon as the earlier part
 * says that it has given the keys away, and the new part opens some milliseconds later. A refusal would make the client
 * pause for longer than that, so its requests wait here.
 */
import type { Replica } from '../../../replication/replica/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/**
 * After this time a request is refused, and its client decides where to ask next. It is less than clients wait for
 * an answer.
 */
const PATIENCE_MS = 500
/** If so many requests wait, the next ones are refused at once. */
const MOST_WAITING = 4_000

export interface EarlyRequests {
  /** Calls back at once if the part is open, and otherwise as soon as it is, or after PATIENCE_MS. */
  whenOpen(callback: () => void): void
  /** Calls back for all that wait. */
  close(): void
}

export function createEarlyRequests(
  { clock }: Pick<World, 'clock'>,
  part: Pick<Replica, 'cuts' | 'onCuts'>,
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
  const stopListening = part.onCuts(() => {
    if (part.cuts.receiving === undefined) release()
  })

  return {
    whenOpen(callback) {
      if (part.cuts.receiving === undefined || waiting.length >= MOST_WAITING) return callback()
      waiting.push(callback)
      timer ??= clock.setTimer(PATIENCE_MS, release)
    },
    close() {
      stopListening()
      release()
    },
  }
}
