/**
 * Redirects Node.js's clock, randomness, timers and I/O for sandboxed code only, identified by `AsyncLocalStorage`.
 * That slows every promise, so a simulation that has the thread to itself skips it. Globals are restored afterwards.
 *
 * References captured earlier (`const { now } = Date`) are not redirected.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { replaceRandom } from './random.ts'
import { replaceClocks } from './clocks.ts'
import { replaceThreadPool } from './thread-pool.ts'
import type { Guest } from './guest.ts'
import { replaceMachine } from './machine.ts'
import { hostEmbeddedServers } from './embedded-servers.ts'
import { replaceDns } from './dns.ts'
import { replaceWrites } from './stdio.ts'
import { forbidRemainingApis } from './forbidden-apis.ts'
import { createReplacer } from './monkey-patch.ts'
import { replaceNetwork } from './network.ts'
import { replaceSignatures } from './signatures.ts'
import { interceptCapturedTimers } from './captured-timers.ts'
import type { PresentClock } from './timeout.ts'
import { replaceTimers } from './timers.ts'
import { catchUncaught } from './uncaught.ts'

export interface Redirect {
  /** Runs `body` and all its asynchronous continuations as the sandboxed process `guest`. */
  enter<T>(guest: Guest, body: () => T): T
  /** Returns the sandboxed process whose code is running, or undefined outside a simulation. */
  guest(): Guest | undefined
  /** Runs `body` with the real clock, timers and so on. */
  leave<T>(body: () => T): T
}

/** Tracks which sandboxed process is running: an `AsyncLocalStorage`, or the cheaper `createThreadsGuest`. */
type GuestContext = Pick<AsyncLocalStorage<Guest | undefined>, 'getStore'> & {
  run<T>(guest: Guest | undefined, body: () => T): T
}

type Installed = { users: number; readonly redirect: Redirect; readonly restore: () => void }

/** A global through which concurrent simulations share one installation of the patches. */
const INSTALLED = 'skein.lab.redirect'
type Marked = { [INSTALLED]?: Installed }

/**
 * Patches the globals, runs `body` and restores them. `isAlone` asserts that nothing else runs in this thread
 * meanwhile.
 */
export async function redirected<T>(body: (redirect: Redirect) => Promise<T>, isAlone = false): Promise<T> {
  const marked = globalThis as Marked
  const installed = (marked[INSTALLED] ??= install(isAlone))
  installed.users++
  try {
    return await body(installed.redirect)
  } finally {
    if (--installed.users === 0) {
      installed.restore()
      delete marked[INSTALLED]
    }
  }
}

/**
 * A cheap substitute for `AsyncLocalStorage`. It holds one sandboxed process at a time, from the call of `body` until
 * its promise settles.
 */
function createThreadsGuest(): GuestContext {
  let present: Guest | undefined
  return {
    getStore: () => present,
    run(guest, body) {
      const before = present
      const goBack = (): void => void (present = before)
      present = guest
      let result: unknown
      try {
        const returned = body()
        result = returned
        return returned
      } finally {
        if (result instanceof Promise) result.then(goBack, goBack)
        else goBack()
      }
    },
  }
}

/** The clock for timers that outlive their simulation or are refreshed outside it. */
function createRealClock(): ReturnType<PresentClock> {
  const { setTimeout, clearTimeout } = globalThis
  return {
    setTimer(delayMs, callback) {
      const timer = setTimeout(callback, delayMs).unref()
      return { cancel: () => clearTimeout(timer) }
    },
  }
}

function install(isAlone: boolean): Installed {
  if (typeof performance.mark !== 'function' || typeof setImmediate !== 'function')
    throw new TypeError(
      'a simulation needs the globals of Node.js, and this test environment hides some: run the test in the one for Node.js (jest: a comment `@jest-environment node` at the top of the file)',
    )
  const context: GuestContext = isAlone ? createThreadsGuest() : new AsyncLocalStorage()
  const inside = (): Guest | undefined => context.getStore()
  const leave = <T>(body: () => T): T => context.run(undefined, body)
  const realClock = createRealClock()
  const clock = (): ReturnType<PresentClock> => inside()?.worldFor('a timer').clock ?? realClock
  // With `isAlone`, only Skein's own code runs, and it sets timers through its `World`, so none need intercepting.
  const earlier = isAlone ? undefined : interceptCapturedTimers(inside, clock)
  const replacer = createReplacer(inside)
  replaceClocks(replacer, inside)
  replaceTimers(replacer, clock, earlier)
  replaceRandom(replacer)
  replaceSignatures(replacer)
  replaceThreadPool(replacer)
  replaceNetwork(replacer)
  replaceDns(replacer)
  replaceMachine(replacer)
  replaceWrites(replacer, leave)
  forbidRemainingApis(replacer, leave)
  catchUncaught(replacer)
  hostEmbeddedServers(replacer, inside)
  replacer.publish()
  return {
    users: 0,
    redirect: { enter: (guest, body) => context.run(guest, body), guest: inside, leave },
    restore() {
      earlier?.stop()
      replacer.restore()
    },
  }
}
