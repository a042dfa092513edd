/**
 * Routes uncaught errors from `process.nextTick` and unhandled rejections to the simulated process, so they crash it
 * and not the test. The simulator itself catches exceptions within a turn.
 */
import process from 'node:process'
import type { Replacer } from './monkey-patch.ts'

type Ticking = readonly [callback: (...args: readonly unknown[]) => void, ...unknown[]]

export function catchUncaught({ replace }: Replacer): void {
  const nextTick = process.nextTick.bind(process)
  replace(process, 'nextTick', (guest, [callback, ...args]: Ticking, { real }) => {
    if (typeof callback !== 'function') return real()
    return nextTick(() => {
      try {
        callback(...args)
      } catch (thrown) {
        guest.fail(thrown)
      }
    })
  })
  // Intercept `unhandledRejection`, or the test runner would fail the test.
  replace(process, 'emit', (guest, [event, reason]: readonly unknown[], { real }) => {
    if (event !== 'unhandledRejection') return real()
    guest.fail(reason)
    return true
  })
}
