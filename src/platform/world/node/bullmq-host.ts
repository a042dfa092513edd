/**
 * What the BullMQ back end needs of the application's process: its clock, and the wording of the installed BullMQ's
 * errors, which applications match.
 */
import { createRequire } from 'node:module'

/** Returns undefined if the application's bundle hides the package. Read it defensively: it may be any version. */
export function requireBullmq(path: '' | '/dist/cjs/scripts'): unknown {
  try {
    return createRequire(import.meta.url)(`bullmq${path}`)
  } catch {
    return undefined
  }
}

/** The time as BullMQ sees it. Unlike a World's clock, it follows a test runner's fake timers. */
export function applicationMs(): number {
  return globalThis.Date.now()
}
