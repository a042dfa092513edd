/**
 * Captures Node.js's real clocks and timers at load time, because a test runner's fake timers would hang connections.
 *
 * A simulation can override them through the global named `OVERRIDE_KEY`. It is global because an application's bundle may
 * contain a second copy of this file.
 */
import { performance } from 'node:perf_hooks'
import timers from 'node:timers'

type Time = {
  readonly setTimeout: (callback: () => void, delayMs: number) => NodeJS.Timeout
  readonly clearTimeout: (timeout: NodeJS.Timeout | undefined) => void
  readonly setInterval: (callback: () => void, delayMs: number) => NodeJS.Timeout
  readonly clearInterval: (interval: NodeJS.Timeout | undefined) => void
  readonly setImmediate: (callback: () => void) => NodeJS.Immediate
  readonly clearImmediate: (immediate: NodeJS.Immediate | undefined) => void
  readonly performance: { now(): number }
  readonly Date: { now(): number }
}

const OVERRIDE_KEY = 'skein.time'

// Timer functions come from `node:timers`, because jest may have replaced the global ones before it loads any module.
const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } = timers
const CAPTURED: Time = {
  setTimeout,
  clearTimeout,
  setInterval,
  clearInterval,
  setImmediate,
  clearImmediate,
  performance: { now: performance.now.bind(performance) },
  Date: { now: Date.now.bind(Date) },
}

/** Returns the clocks and timers to use. Do not cache the result: a simulation may override them at any time. */
export function time(): Time {
  return (globalThis as { readonly [OVERRIDE_KEY]?: Time })[OVERRIDE_KEY] ?? CAPTURED
}
