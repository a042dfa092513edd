/** One storage for all Worlds: before Node.js 24, each that has been used slows every promise, and is never collected. */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { World } from '../index.ts'

export const asyncContext: NonNullable<World['asyncContext']> = new AsyncLocalStorage()
