/**
 * Makes `setTimeout` and its relatives use a process's simulated clock. They return the same as in Node.js: objects
 * with `ref`, `unref`, `refresh` and `close`, and promises in `timers/promises`.
 */
import { AsyncResource } from 'node:async_hooks'
import timers from 'node:timers'
import promises from 'node:timers/promises'
import { asViolation } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Guest } from './guest.ts'
import type { Replacer } from './monkey-patch.ts'
import type { RealTimeout, CapturedTimers } from './captured-timers.ts'
import { IMMEDIATE_MS, type Numbered, type PresentClock, SimulatedTimeout } from './timeout.ts'

/** As in Node.js, a timer delay that is below 1 ms, exceeds 31 bits or is not a number becomes 1 ms. */
const MIN_DELAY_MS = 1
const MAX_DELAY_MS = 2 ** 31 - 1

type Scheduled = readonly [callback: (this: unknown, ...args: readonly unknown[]) => void, ...unknown[]]
type Awaited = readonly [delay?: unknown, value?: unknown, options?: SleepOptions]

function delayOf(delay: unknown): number {
  const ms = Number(delay)
  return ms >= MIN_DELAY_MS && ms <= MAX_DELAY_MS ? ms : MIN_DELAY_MS
}

type SleepOptions = { readonly signal?: AbortSignal }

function abortError(signal: AbortSignal | undefined): Error {
  const error = new Error('The operation was aborted', { cause: signal?.reason })
  return Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' })
}

/**
 * The simulated `setTimeout` of `timers/promises`: resolves with `value` after `delayMs`, or rejects with an AbortError
 * if the signal aborts first.
 */
function sleep({ clock }: World, delayMs: number, value?: unknown, { signal }: SleepOptions = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.cancel()
      reject(abortError(signal))
    }
    const timer = clock.setTimer(delayMs, () => {
      signal?.removeEventListener('abort', abort)
      resolve(value)
    })
    if (signal?.aborted === true) abort()
    else signal?.addEventListener('abort', abort, { once: true })
  })
}

/**
 * The simulated `setInterval` of `timers/promises`: yields `value` every `delayMs` from the first `next()`. Ticks queue
 * up while the caller is busy.
 */
async function* ticks({ clock }: World, delayMs: number, value?: unknown, options?: SleepOptions): AsyncGenerator {
  const signal = options?.signal
  let due = 0
  let wake = (): void => undefined
  const onAbort = (): void => wake()
  const run = (): void => {
    due++
    wake()
  }
  const timer = new SimulatedTimeout({ clock: () => clock, delayMs, repeats: true, run })
  signal?.addEventListener('abort', onAbort, { once: true })
  try {
    for (;;) {
      if (due > 0) {
        due--
        yield value
      } else if (signal?.aborted === true) throw abortError(signal)
      else await new Promise<void>((resolve) => (wake = resolve))
    }
  } finally {
    timer.close()
    signal?.removeEventListener('abort', onAbort)
  }
}

export function replaceTimers({ replace }: Replacer, clock: PresentClock, earlier?: CapturedTimers): void {
  const numberedOf = new WeakMap<Guest, Numbered>()
  const start = (guest: Guest, name: string, delayMs: number, [callback, ...args]: Scheduled): SimulatedTimeout => {
    guest.worldFor(`${name}()`)
    const numbered = numberedOf.get(guest) ?? { last: 0, timers: new Map<number, SimulatedTimeout>() }
    numberedOf.set(guest, numbered)
    const run = (timer: SimulatedTimeout): void => callback.apply(timer, args)
    return new SimulatedTimeout({ clock, delayMs, repeats: name === 'setInterval', run, numbered })
  }
  for (const holder of [globalThis, timers]) {
    // If the callback is not a function, call the real timer function, which throws Node.js's own error.
    for (const name of ['setTimeout', 'setInterval'])
      replace(holder, name, (guest, [callback, delay, ...args]: Scheduled, { real }) =>
        typeof callback === 'function' ? start(guest, name, delayOf(delay), [callback, ...args]) : real(),
      )
    replace(holder, 'setImmediate', (guest, scheduled: Scheduled, { real }) =>
      typeof scheduled[0] === 'function' ? start(guest, 'setImmediate', IMMEDIATE_MS, scheduled) : real(),
    )
    for (const clear of ['clearTimeout', 'clearInterval', 'clearImmediate'])
      replace(holder, clear, (guest, [timer]: readonly unknown[], { real }) => {
        if (timer instanceof SimulatedTimeout) return void timer.close()
        // Look up a numeric timer id only among simulated timers: the same id could also belong to a real timer outside
        // the simulation.
        if (typeof timer === 'object') {
          if (timer !== null) earlier?.clear(timer)
          return real()
        }
        return void numberedOf.get(guest)?.timers.get(Number(timer))?.close()
      })
  }
  if (earlier !== undefined)
    replace(earlier.prototype, 'refresh', (_guest, _args, { self }) => {
      earlier.move(self as RealTimeout)
      return self
    })
  replace(promises, 'setTimeout', (guest, [delay, value, options]: Awaited) =>
    sleep(guest.worldFor('setTimeout()'), delayOf(delay), value, options),
  )
  replace(promises, 'setInterval', (guest, [delay, value, options]: Awaited) =>
    ticks(guest.worldFor('setInterval()'), delayOf(delay), value, options),
  )
  replace(promises, 'setImmediate', (guest, [value, options]: readonly [unknown, SleepOptions?]) =>
    sleep(guest.worldFor('setImmediate()'), IMMEDIATE_MS, value, options),
  )
  replace(promises.scheduler, 'wait', (guest, [delay, options]: readonly [unknown, SleepOptions?]) =>
    sleep(guest.worldFor('scheduler.wait()'), delayOf(delay), undefined, options),
  )
  replace(promises.scheduler, 'yield', (guest) => sleep(guest.worldFor('scheduler.yield()'), IMMEDIATE_MS))
  replace(AbortSignal, 'timeout', (guest, [delay]: readonly unknown[]) => {
    const aborter = new AbortController()
    const timedOut = new DOMException('The operation was aborted due to timeout', 'TimeoutError')
    const abort = AsyncResource.bind(() => aborter.abort(timedOut))
    guest.worldFor('AbortSignal.timeout()').clock.setTimer(delayOf(delay), abort)
    return aborter.signal
  })
  // If a microtask's callback throws, crash its simulated process, not the test.
  replace(globalThis, 'queueMicrotask', (guest, [callback]: Scheduled, { real }) => {
    if (typeof callback !== 'function') return real()
    const world = guest.worldFor('queueMicrotask()')
    void Promise.resolve()
      .then(() => callback())
      .catch((thrown: unknown) => world.fail(asViolation(thrown)))
    return undefined
  })
}
