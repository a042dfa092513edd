/**
 * Simulates timers set through references captured before the simulation, such as a top-level `promisify(setTimeout)`.
 * An async hook moves each such timer to the simulated clock before it fires.
 */
import { createHook } from 'node:async_hooks'
import type { Guest } from './guest.ts'
import { IMMEDIATE_MS, type PresentClock, SimulatedTimeout } from './timeout.ts'

/** Private fields of Node.js's `Timeout` objects. Other tools also rely on them. */
export type RealTimeout = {
  /** Null once the timer is cleared; undefined since Node.js 24. */
  _onTimeout: ((this: void, ...args: readonly unknown[]) => void) | null | undefined
  _idleTimeout: number
  _timerArgs?: readonly unknown[] | undefined
  readonly _repeat: number | null
  readonly unref: () => unknown
  refresh: () => unknown
}
type RealImmediate = { _onImmediate: (...args: readonly unknown[]) => void; readonly _argv?: readonly unknown[] }

/** The delay given to a real timer that was moved to the simulated clock, so that it never fires in real time. */
const NEVER_MS = 2 ** 31 - 1

/** Callbacks that stay on real time: Node.js's process-wide cache of the HTTP `Date` header. */
const OF_NODE_ITSELF: ReadonlySet<string> = new Set(['resetCache'])

export interface CapturedTimers {
  /** The prototype of real timers. */
  readonly prototype: object
  /** Moves a real timer to the simulated clock, until it is refreshed outside a simulation. */
  readonly move: (timer: RealTimeout) => void
  /** Clears the simulated timer that replaced a real one, if any. */
  readonly clear: (timer: object) => void
  readonly stop: () => void
}

/**
 * Starts moving real timers set by sandboxed code to the simulated clock. Must be called before the timer functions are
 * patched.
 */
export function interceptCapturedTimers(inside: () => Guest | undefined, clock: PresentClock): CapturedTimers {
  const { clearTimeout } = globalThis
  const clear = (timer: RealTimeout): void => clearTimeout(timer as NodeJS.Timeout & RealTimeout)
  /** Clears the real timer, but keeps its callback and arguments, because `refresh` may restart it. */
  const disarm = (timer: RealTimeout): void => {
    const { _onTimeout: run, _timerArgs: args } = timer
    clear(timer)
    timer._onTimeout = run
    timer._timerArgs = args
  }
  const standIns = new WeakMap<object, SimulatedTimeout>()
  const moved = new Set<RealTimeout>()

  const move = (timer: RealTimeout, delayMs: number): void => {
    const { _onTimeout: run, _timerArgs: args = [], _repeat: repeat } = timer
    if (!run || OF_NODE_ITSELF.has(run.name)) return
    timer._idleTimeout = NEVER_MS
    timer.unref()
    moved.add(timer)
    const act = (standIn: SimulatedTimeout): void => {
      // The timer was cleared through a captured `clearTimeout`.
      if (!timer._onTimeout) return void standIn.close()
      if (repeat === null) {
        disarm(timer)
        moved.delete(timer)
      }
      Reflect.apply(run, timer, args)
    }
    const standIn = new SimulatedTimeout({ clock, delayMs, repeats: repeat !== null, run: act })
    standIns.set(timer, standIn)
    timer.refresh = () => {
      standIn.refresh()
      return timer
    }
  }
  const moveImmediate = (immediate: RealImmediate): void => {
    const { _onImmediate: act, _argv: args = [] } = immediate
    immediate._onImmediate = () => {}
    const run = (): void => Reflect.apply(act, immediate, args)
    standIns.set(immediate, new SimulatedTimeout({ clock, delayMs: IMMEDIATE_MS, repeats: false, run }))
  }

  const hook = createHook({
    init(_id, type, _trigger, resource) {
      if (type !== 'Timeout' && type !== 'Immediate') return
      const guest = inside()
      // Code restricted to its `World` is rejected by the patched timer functions instead: throwing in an async hook
      // would kill the process.
      if (guest === undefined || guest.isStrict) return
      if (type === 'Timeout') move(resource as RealTimeout, (resource as RealTimeout)._idleTimeout)
      else moveImmediate(resource as RealImmediate)
    },
  })
  const timer = setTimeout(() => {}, NEVER_MS)
  clearTimeout(timer)
  hook.enable()
  return {
    prototype: Object.getPrototypeOf(timer) as object,
    move(one) {
      const delayMs = one._idleTimeout
      disarm(one)
      move(one, delayMs)
    },
    clear: (one) => void standIns.get(one)?.close(),
    stop() {
      hook.disable()
      for (const one of moved) clear(one)
    },
  }
}
