/**
 * Delays the wake-ups of a queue's idle workers while jobs arrive one by one in quick succession, so that one take and one
 * completion serve several. It is the leader's half of client/queue/dispatch/push-stream.ts, for workers in any process.
 */

/** How many wake-ups in a row make a stream, if the workers have waited at most `MAX_GAP_MS` for each. */
const MIN_WAKES = 3
/** Without a new job for this long, the stream has ended. */
const MAX_GAP_MS = 4
/** The limits of one wait, as in the client. */
export const MAX_GATHERED_JOBS = 14
const MAX_WAIT_MS = 8
/** A wait that gathers fewer jobs was in vain, as when the producer awaits each job's result. */
const MIN_GATHERED_JOBS = 3
/** How long after such a wait no other begins. */
const BACKOFF_MS = 1_000

type State =
  | { readonly type: 'counting'; readonly wakes: number; readonly idleMs: number }
  | { readonly type: 'gathering'; readonly jobs: number; readonly sinceMs: number; readonly arrivedMs: number }
  | { readonly type: 'backing-off'; readonly untilMs: number }

/** One for each queue. Its times are monotonic. */
export class WakePacer {
  #state: State = { type: 'counting', wakes: 0, idleMs: Number.NEGATIVE_INFINITY }

  isGathering(): boolean {
    return this.#state.type === 'gathering'
  }

  /** Whether `delayMs` needs the number of jobs up to `MAX_GATHERED_JOBS`, and not only one for each worker. */
  isStreaming(): boolean {
    return this.isGathering() || (this.#state.type === 'counting' && this.#state.wakes >= MIN_WAKES)
  }

  /** Call it when a worker begins to wait, and no other does. */
  onIdle(nowMs: number): void {
    if (this.#state.type === 'counting') this.#state = { ...this.#state, idleMs: nowMs }
  }

  /** How long to let `jobs` wait for which no worker was woken yet. With 0, the caller wakes workers for them. */
  delayMs(jobs: number, nowMs: number): number {
    const state = (this.#state = next(this.#state, jobs, nowMs))
    if (state.type !== 'gathering') return 0
    return Math.min(state.sinceMs + MAX_WAIT_MS, state.arrivedMs + MAX_GAP_MS) - nowMs
  }
}

function next(state: State, jobs: number, nowMs: number): State {
  switch (state.type) {
    case 'counting': {
      if (jobs === 0) return state
      const wakes = nowMs - state.idleMs <= MAX_GAP_MS ? state.wakes + 1 : 1
      if (wakes <= MIN_WAKES || jobs >= MIN_GATHERED_JOBS) return { type: 'counting', wakes, idleMs: nowMs }
      return { type: 'gathering', jobs, sinceMs: nowMs, arrivedMs: nowMs }
    }
    case 'gathering': {
      const streaming = { type: 'counting', wakes: MIN_WAKES, idleMs: nowMs } as const
      // A busy worker has taken them.
      if (jobs === 0) return streaming
      const arrivedMs = jobs > state.jobs ? nowMs : state.arrivedMs
      const isOver = nowMs >= Math.min(state.sinceMs + MAX_WAIT_MS, arrivedMs + MAX_GAP_MS)
      if (!isOver && jobs < MAX_GATHERED_JOBS) return { ...state, jobs, arrivedMs }
      return jobs >= MIN_GATHERED_JOBS ? streaming : { type: 'backing-off', untilMs: nowMs + BACKOFF_MS }
    }
    case 'backing-off':
      return nowMs < state.untilMs ? state : { type: 'counting', wakes: 0, idleMs: nowMs }
    default:
      return state satisfies never
  }
}
