/** The simulated counterpart of Node.js's `Timeout` object. */
import { AsyncResource } from 'node:async_hooks'
import type { Clock, Timer } from '../../platform/world/index.ts'

/** How long a macrotask takes. If it took no time, a program that polls with `setImmediate` would stop the clock. */
export const IMMEDIATE_MS = 0.001

/** A process's timers by numeric id, for `clearTimeout(id)`. */
export type Numbered = { last: number; readonly timers: Map<number, SimulatedTimeout> }

/** Returns the simulated clock of the currently running sandboxed process. */
export type PresentClock = () => Pick<Clock, 'setTimer'>

type Timeout = {
  readonly clock: PresentClock
  readonly delayMs: number
  readonly repeats: boolean
  readonly run: (timer: SimulatedTimeout) => void
  readonly numbered?: Numbered
}

/** The objects that `setTimeout`, `setInterval` and `setImmediate` return inside a simulation. */
export class SimulatedTimeout {
  readonly #what: Timeout
  #clock: Pick<Clock, 'setTimer'>
  /**
   * Runs the callback in the asynchronous context in which the timer was set, so that the program's own
   * `AsyncLocalStorage` works.
   */
  #scope = new AsyncResource('SIMULATED')
  #number: number | undefined
  #timer: Timer | undefined
  #isClosed = false
  #referenced = true

  constructor(what: Timeout) {
    this.#what = what
    this.#clock = what.clock()
    this.refresh()
  }

  /** Starts the timer again. Does nothing after `close`, as in Node.js. */
  refresh(): this {
    this.#timer?.cancel()
    if (this.#isClosed) return this
    const { clock, delayMs, repeats, run } = this.#what
    const present = clock()
    if (present !== this.#clock) {
      // A library kept this timer from an earlier simulation, so move it to the current clock and async context.
      this.#clock = present
      this.#scope = new AsyncResource('SIMULATED')
    }
    this.#timer = present.setTimer(delayMs, () => {
      this.#timer = undefined
      if (repeats) this.refresh()
      this.#scope.runInAsyncScope(run, undefined, this)
    })
    return this
  }

  close(): this {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#number !== undefined) this.#what.numbered?.timers.delete(this.#number)
    return this
  }

  /**
   * Returns the timer's numeric id. Programs use it as a map key, or because they are written against browser types.
   */
  [Symbol.toPrimitive](): number {
    const { numbered } = this.#what
    if (numbered === undefined) return Number.NaN
    this.#number ??= ++numbered.last
    if (!this.#isClosed) numbered.timers.set(this.#number, this)
    return this.#number
  }

  /** Affects only `hasRef`: a simulation finishes when its scenario does, even if timers are pending. */
  ref(): this {
    this.#referenced = true
    return this
  }

  unref(): this {
    this.#referenced = false
    return this
  }

  hasRef(): boolean {
    return this.#referenced
  }

  [Symbol.dispose](): void {
    this.close()
  }
}
