/** Keeps the host thread's copy of a server's status fresh. Only a turn can change it, so an idle server needs no timer. */
import type { Clock } from '../../../platform/world/index.ts'

/** How old the host's copy may be. */
const MAX_AGE_MS = 100
/** With more turns than this within `MAX_AGE_MS`, one timer costs less than a comparison after each. */
const MAX_COMPARISONS = 10

export type StatusReporter = {
  readonly onTurnEnd: () => void
  /** Sends the status now, if it has changed. */
  readonly flush: () => void
}

/** The host must have the current status already. */
export function createStatusReporter<Status extends object>(
  clock: Pick<Clock, 'monotonicMs' | 'setTimer'>,
  status: () => Status,
  send: (status: Status) => void,
): StatusReporter {
  const serialize = (value: Status): string => Object.values(value).join(' ')
  let lastSent = serialize(status())
  let isScheduled = false
  let window = { untilMs: 0, comparisons: 0 }

  function flush(): void {
    const current = status()
    const serialized = serialize(current)
    if (serialized === lastSent) return
    lastSent = serialized
    send(current)
  }

  function mayHaveChanged(): boolean {
    const nowMs = clock.monotonicMs()
    if (nowMs >= window.untilMs) window = { untilMs: nowMs + MAX_AGE_MS, comparisons: 0 }
    return ++window.comparisons > MAX_COMPARISONS || serialize(status()) !== lastSent
  }

  function onTurnEnd(): void {
    if (isScheduled || !mayHaveChanged()) return
    isScheduled = true
    clock.setTimer(MAX_AGE_MS, () => {
      isScheduled = false
      flush()
    })
  }
  return { onTurnEnd, flush }
}
