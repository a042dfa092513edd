/** Reports problems of an embedded server or client to the application when no call can return them. */
import process from 'node:process'
import type { Warn } from '../../base/index.ts'

/** Emits a process warning of type `SkeinWarning`. */
export const warn: Warn = (code, message) => process.emitWarning(message, { type: 'SkeinWarning', code })

/**
 * Wraps the application's handler for a server or client stopping. Its exceptions become uncaught exceptions, not
 * warnings: Skein has already stopped, and the program may want to crash and be restarted.
 */
export function guardExitHandler<Reason>(handler: (what: Reason) => void): (what: Reason) => void {
  return (what) => {
    try {
      handler(what)
    } catch (error) {
      queueMicrotask(() => {
        throw error
      })
    }
  }
}
