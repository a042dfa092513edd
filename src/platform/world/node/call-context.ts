/** Tracks whether the running code belongs to a job, a hook, a request or a shutdown. A stop treats them differently. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import type { Callee } from '../index.ts'
import { REQUEST_CHANNEL, type Exchange } from './http-requests.ts'

/** Global, because each of an application's bundles may have a copy of this file. */
const CONTEXT: unique symbol = Symbol.for('skein.callContext')
const globals = globalThis as { [CONTEXT]?: AsyncLocalStorage<Callee> }

/** From the first call on, it covers the requests of `node:http` servers. */
export const callContext = (): AsyncLocalStorage<Callee> => (globals[CONTEXT] ??= createCallContext())

/** Undefined until a store has been opened. */
export const existingCallContext = (): AsyncLocalStorage<Callee> | undefined => globals[CONTEXT]

function createCallContext(): AsyncLocalStorage<Callee> {
  const context = new AsyncLocalStorage<Callee>()
  subscribe(REQUEST_CHANNEL, (message) => {
    const { request, response } = message as Exchange
    const callee: Callee = { type: 'request', hasResponded: () => response.writableEnded }
    context.enterWith(callee)
    // Since Node.js 24, the events of the body would lose the context.
    const emit = request.emit.bind(request)
    request.emit = (...given: Parameters<typeof emit>) => context.run(callee, () => emit(...given))
  })
  return context
}
