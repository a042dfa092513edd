/** One storage for all Worlds: before Node.js 24, each that has been used slows every promise, and is never collected. */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import type { AsyncContext } from '../index.ts'

const storage = new AsyncLocalStorage()

export const asyncContext: AsyncContext = {
  run: (value, body) => storage.run(value, body),
  getStore: () => storage.getStore(),
  capture() {
    const captured = new AsyncResource('Skein')
    // Before Node.js 24, `enterWith` changes the current resource, so each call needs its own.
    return (body) => captured.runInAsyncScope(() => new AsyncResource('Skein').runInAsyncScope(body))
  },
}
