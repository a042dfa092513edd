/**
 * What the BullMQ back end needs of the application's process: its clock, and the wording of the installed BullMQ's
 * errors, which applications match.
 */
import { createRequire } from 'node:module'
import { existingCallContext } from './call-context.ts'
import { intercept } from './deferred-exit.ts'

/** Marks a wrapped prototype, also for other copies of the package. */
const IS_WRAPPED: unique symbol = Symbol.for('skein.runsProcessorsAsJobs')

/** Returns undefined if the application's bundle hides the package. Read it defensively: it may be any version. */
export function requireBullmq(path: '' | '/dist/cjs/scripts'): unknown {
  try {
    return createRequire(import.meta.url)(`bullmq${path}`)
  } catch {
    return undefined
  }
}

/**
 * Makes a stop of `Skein.open` treat BullMQ's processors as jobs. BullMQ shows a back end neither its worker nor its
 * processor, so this wraps the method that its subclasses override to call one.
 */
export function runProcessorsAsJobs(): void {
  const context = existingCallContext()
  if (context === undefined) return
  const prototype = (requireBullmq('') as { Worker?: { prototype: object } } | undefined)?.Worker?.prototype
  if (prototype === undefined || IS_WRAPPED in prototype) return
  Object.defineProperty(prototype, IS_WRAPPED, { value: true })
  intercept(prototype, 'callProcessJob', (proceed) => context.run({ type: 'job' }, proceed))
}

/** The time as BullMQ sees it. Unlike a World's clock, it follows a test runner's fake timers. */
export function applicationMs(): number {
  return globalThis.Date.now()
}
