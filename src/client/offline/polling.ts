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
    pull({ keep, seen }, heard, ended) {
      const known = new Map(seen.map(({ run, number }) => [run, number]))
      let stop = (): void => undefined
      const ask = (): void => {
        const so = { keep, seen: Array.from(known, ([run, number]) => ({ run, number })) }
        stop = remote.pull(
          so,
          (news) => {
            if (news.reset) known.clear()
            for (const { run, number } of news.seen) known.set(run, number)
            if (news.whole) {
              stop()
              const timer = clock.setTimer(POLL_INTERVAL_MS, ask)
              stop = () => timer.cancel()
            }
            heard(news)
          },
          ended,
        )
      }
      ask()
      return () => stop()
    },
  }
}
