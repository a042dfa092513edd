/** Handles the stop signals of long-running foreground commands. */
import { OUTLIVES_TERMINAL } from './nohup.ts'

const PARENT_CHECK_MS = 200

export interface StopSignals {
  /** Resolves with the reason for the first stop request, such as `SIGINT`. */
  readonly requested: Promise<string>
  /** Requests a stop without a signal, which resolves `asked` with `why`. */
  request(reason: string): void
  release(): void
}

/** SIGHUP (terminal closed) stops the command too, except under nohup. */
export const STOP_SIGNALS: readonly NodeJS.Signals[] = OUTLIVES_TERMINAL
  ? ['SIGTERM', 'SIGINT']
  : ['SIGTERM', 'SIGINT', 'SIGHUP']

/**
 * Listens for stop signals. Under npm it also stops when the parent exits, because npm and its shell do not forward
 * every signal, and an orphaned cluster would keep its ports.
 */
export function listenForStop(): StopSignals {
  let request: (reason: string) => void = () => undefined
  const requested = new Promise<string>((resolve) => {
    request = resolve
  })
  for (const signal of STOP_SIGNALS) process.on(signal, request)
  const parent = process.ppid
  const watch =
    process.env['npm_lifecycle_event'] === undefined
      ? undefined
      : setInterval(() => {
          if (process.ppid !== parent) request('the parent exited')
        }, PARENT_CHECK_MS)
  watch?.unref()
  return {
    requested,
    request: (reason) => request(reason),
    release() {
      clearInterval(watch)
      for (const signal of STOP_SIGNALS) process.off(signal, request)
    },
  }
}
