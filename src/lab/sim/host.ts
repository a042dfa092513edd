/**
 * One incarnation of a simulated process. All its code runs through `enter`, each call being an event-loop turn
 * followed by its `endOfTurn` callbacks. An exception kills the process and is reported.
 */
import type { InvariantViolation, Writable } from '../../platform/base/index.ts'
import type { Origin } from '../../platform/world/index.ts'
import { asViolation, invariant, withLabChecks } from '../../platform/base/index.ts'
import type { SimCpu } from './cpu.ts'
import type { Scheduler } from './scheduler.ts'
import type { Trace, Traced } from './trace.ts'

/** Limit on rounds of `endOfTurn` callbacks in one turn; more count as an infinite loop. */
const MAX_ROUNDS = 10_000

/** The state that all parts of the simulated world share. */
export interface SimCore {
  readonly scheduler: Scheduler
  readonly trace: Trace
  readonly labChecks: boolean
  /** Allocates a buffer for bytes received from the simulated network. */
  readonly makeBytes: (sizeBytes: number) => Uint8Array
  /**
   * Called before a turn of a process whose code may await. Simulated time must not pass before its continuations have
   * run.
   */
  mayAwait(): void
  /** Whether the process's machine responds at all, if only with a reset. */
  isReachable(process: Traced): boolean
}

export interface SimHost {
  readonly process: Traced
  readonly alive: boolean
  readonly origin: Origin
  /** Runs `callback` as an event-loop turn of the process: at once, or as soon as it is neither paused nor busy. */
  enter<T>(callback: (value: T) => void, value: T): void
  readonly pace: SimCpu
  readonly endOfTurn: (callback: () => void) => void
  readonly fail: (violation: InvariantViolation) => void
  /** Kills this incarnation of the process. No further callbacks are delivered to it. */
  die(): void
}

export type HostOptions = {
  /** True if the process uses no promises, so the simulator need not yield for its continuations. */
  readonly callbacksOnly: boolean
  readonly origin: Origin
  readonly onFail: (violation: InvariantViolation) => void
  /** Optional wrapper around each event-loop turn of the process. It must call `turn`. */
  readonly within: ((turn: () => void) => void) | undefined
}

export function createHost(
  core: SimCore,
  process: Traced,
  pace: SimCpu,
  { callbacksOnly, origin, onFail, within }: HostOptions,
): SimHost {
  let depth = 0
  let waiting: (() => void)[] = []
  let scheduled = false

  function fail(violation: InvariantViolation): void {
    if (!host.alive) return
    host.alive = false
    waiting = []
    onFail(violation)
  }

  function guarded<T>(callback: (value: T) => void, value: T): void {
    try {
      if (core.labChecks) withLabChecks(() => callback(value))
      else callback(value)
    } catch (thrown) {
      fail(asViolation(thrown))
    }
  }

  function drain(): void {
    for (let round = 0; waiting.length > 0; round++) {
      if (round === MAX_ROUNDS) {
        guarded(() => invariant(false, 'turn-ends', `${MAX_ROUNDS} rounds of endOfTurn`), undefined)
        return
      }
      const batch = waiting
      waiting = []
      for (const callback of batch) if (host.alive) guarded(callback, undefined)
    }
  }

  function turn<T>(callback: (value: T) => void, value: T): void {
    depth++
    pace.began()
    guarded(callback, value)
    if (depth === 1) drain()
    depth--
    pace.ended()
  }

  function enter<T>(callback: (value: T) => void, value: T): void {
    if (!host.alive) return
    if (depth === 0 && pace.isHeld()) {
      pace.wait(() => enter(callback, value))
      return
    }
    if (!callbacksOnly) core.mayAwait()
    if (within === undefined) turn(callback, value)
    else within(() => turn(callback, value))
  }

  const host: Writable<SimHost> = {
    process,
    origin,
    alive: true,
    enter,
    pace,
    endOfTurn(callback) {
      if (!host.alive) return
      waiting.push(callback)
      // If called outside a turn, as by a scenario, schedule an empty turn to run the callback.
      if (depth > 0 || scheduled) return
      scheduled = true
      core.scheduler.at(core.scheduler.nowMs, () => {
        scheduled = false
        if (!host.alive) return
        core.trace.add('turn', process, 0, 0, 0)
        enter(() => {}, undefined)
      })
    },
    fail,
    die() {
      host.alive = false
      waiting = []
    },
  }
  return host
}
