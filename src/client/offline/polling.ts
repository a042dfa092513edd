/**
 * Polls instead of holding a pull stream open. HTTP/1.1 allows a browser six connections per server, so tabs that
 * cannot share one stream would use them all, and a seventh tab would not load.
 */
import type { World } from '../../platform/world/index.ts'
import type { Remote } from './types.ts'

const POLL_INTERVAL_MS = 2_000

export function withPolling(remote: Remote, clock: Pick<World['clock'], 'setTimer'>): Remote {
  return {
    push: (request, done) => remote.push(request, done),
    pull({ keep, seen }, onUpdate, ended) {
      const known = new Map(seen.map(({ run: actorId, number }) => [actorId, number]))
      let stop = (): void => undefined
      const poll = (): void => {
        const so = { keep, seen: Array.from(known, ([actorId, number]) => ({ run: actorId, number })) }
        stop = remote.pull(
          so,
          (update) => {
            if (update.reset) known.clear()
            for (const { run: actorId, number } of update.seen) known.set(actorId, number)
            if (update.whole) {
              stop()
              const timer = clock.setTimer(POLL_INTERVAL_MS, poll)
              stop = () => timer.cancel()
            }
            onUpdate(update)
          },
          ended,
        )
      }
      poll()
      return () => stop()
    },
  }
}
