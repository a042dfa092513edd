/**
 * Runs server code in turns. Every event loop callback goes through `enter`, so exceptions reach `fail` and nothing
 * runs after the World stops. `endOfTurn` uses one immediate for all its callbacks, since the check phase follows all
 * pending I/O callbacks.
 */
import { asViolation, type Histogram, type InvariantViolation } from '../../base/index.ts'
import { createReadBudget, type ReadBudget } from './read-budget.ts'
import { time } from './time.ts'

/**
 * For this long, chained `endOfTurn` callbacks run without yielding to the event loop, because a Raft message takes
 * three of them to get from replica to peer link to socket. Then the loop runs, so that time-sliced work does not
 * starve I/O.
 */
const MAX_DRAIN_MS = 1

export interface Turns {
  readonly stopped: boolean
  readonly readBudget: ReadBudget
  /** Runs `callback(value)` in a turn, unless the world has stopped. */
  enter<T>(callback: (value: T) => void, value: T): void
  /** Runs `callback(value)` in a later turn of its own. */
  later<T>(callback: (value: T) => void, value: T): void
  readonly endOfTurn: (callback: () => void) => void
  readonly fail: (violation: InvariantViolation) => void
  /** Stops all callbacks and runs those that `onStop` registered. Further calls do nothing. */
  readonly stop: () => void
  /** Records the length of each turn from now on, in seconds. */
  measure(into: Histogram): void
  /** Registers a clean-up for `stop`. The returned function removes it again. */
  onStop(cleanUp: () => void): () => void
}

export function createTurns(onFail: (violation: InvariantViolation) => void, onTurnEnd?: () => void): Turns {
  let stopped = false
  let waiting: (() => void)[] = []
  /** True from scheduling the `endOfTurn` callbacks until none is left to run. */
  let scheduled = false
  const cleanUps = new Set<() => void>()
  let lengths: Histogram | undefined
  /** When the current turn began. Undefined between two turns and if turns are not measured. */
  let turnBegan: number | undefined

  function turnEnds(): void {
    if (!stopped) onTurnEnd?.()
    if (turnBegan === undefined) return
    lengths?.observe((time().performance.now() - turnBegan) / 1000)
    turnBegan = undefined
  }

  function stop(): void {
    if (stopped) return
    stopped = true
    waiting = []
    for (const cleanUp of cleanUps) cleanUp()
    cleanUps.clear()
  }

  function fail(violation: InvariantViolation): void {
    if (stopped) return
    stop()
    onFail(violation)
  }

  function enter<T>(callback: (value: T) => void, value: T): void {
    if (stopped) return
    if (lengths !== undefined) turnBegan ??= time().performance.now()
    try {
      callback(value)
    } catch (thrown) {
      fail(asViolation(thrown))
    }
    // If `endOfTurn` callbacks are pending, the measured turn lasts until they have run.
    if (!scheduled) turnEnds()
  }

  function drain(): void {
    const began = time().performance.now()
    for (;;) {
      const batch = waiting
      waiting = []
      for (const callback of batch) enter(callback, undefined)
      if (waiting.length === 0) {
        scheduled = false
        turnEnds()
        return
      }
      if (time().performance.now() - began < MAX_DRAIN_MS) continue
      turnEnds()
      time().setImmediate(drain)
      return
    }
  }

  return {
    get stopped() {
      return stopped
    },
    readBudget: createReadBudget(),
    enter,
    later: (callback, value) => void time().setImmediate(() => enter(callback, value)),
    endOfTurn(callback) {
      if (stopped) return
      waiting.push(callback)
      if (scheduled) return
      scheduled = true
      time().setImmediate(drain)
    },
    fail,
    stop,
    measure(into) {
      lengths = into
    },
    onStop(cleanUp) {
      cleanUps.add(cleanUp)
      return () => void cleanUps.delete(cleanUp)
    },
  }
}
