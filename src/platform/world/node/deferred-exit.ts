/**
 * Defers the exit with which an application ends its own shutdown, until the stores have stopped. Such a call returns.
 * Any other exit takes effect at once: the statements after it were never meant to run, and a crash loses no write.
 */
import net from 'node:net'
import { constants } from 'node:os'
import process from 'node:process'
import { isEndOfStream } from '../index.ts'
import { callContext } from './call-context.ts'

export type ExitCode = Parameters<typeof process.exit>[0]
type Method = (this: unknown, ...given: unknown[]) => unknown

/** Those of an orderly shutdown. */
const CLEAN_CODES: readonly number[] = [0, 128 + constants.signals.SIGINT, 128 + constants.signals.SIGTERM]

function mayDefer(code: unknown): boolean {
  const callee = callContext().getStore()
  if (callee !== undefined) return callee.type === 'shutdown'
  // A main loop may await the signal, or a flag that its handler sets.
  return CLEAN_CODES.includes(Number(code ?? process.exitCode ?? 0))
}

/** Calls `onExit` in place of each deferred exit, until the result is called. */
export function deferExit(onExit: (code: ExitCode) => void): () => void {
  // The original `process.exit`, which a module may have imported, emits `exit` and then calls `reallyExit`.
  let original: 'idle' | 'deferred' | 'crashing' = 'idle'
  const restores = [
    intercept(process, 'exit', (proceed, [code]) => (mayDefer(code) ? onExit(code as ExitCode) : proceed())),
    intercept(process, 'emit', (proceed, [event, value]) => {
      if (event === 'exit' && original === 'idle' && mayDefer(value)) {
        original = 'deferred'
        return true
      }
      const isHandled = proceed()
      if (event === 'uncaughtException' && isHandled === false) original = 'crashing'
      return isHandled
    }),
    ignoreEndsOfStreams(),
    intercept(process, 'reallyExit', (proceed, [code]) => {
      if (original !== 'deferred') return proceed()
      original = 'idle'
      // While this is set, Node.js drops the callbacks of `nextTick`.
      Reflect.set(process, '_exiting', false)
      return onExit(code as ExitCode)
    }),
    // The callback would inherit the context of the last request, or of the hook that has closed the server.
    intercept(net.Server.prototype, 'emit', (proceed, [event]) =>
      event === 'close' ? callContext().run({ type: 'shutdown' }, proceed) : proceed(),
    ),
  ]
  return () => restores.toReversed().forEach((restore) => restore())
}

/** Until the result is called, code that does not catch the end of its stream does not cut off the running jobs. */
export const ignoreEndsOfStreams = (): (() => void) =>
  intercept(process, 'emit', (proceed, [event, value]) =>
    (event === 'unhandledRejection' || event === 'uncaughtException') && isEndOfStream(value) ? true : proceed(),
  )

/** Wraps a method until the result is called. A wrapper that was imported or wrapped meanwhile then only passes calls on. */
export function intercept(
  target: object,
  name: string,
  around: (proceed: () => unknown, given: readonly unknown[]) => unknown,
): () => void {
  const method = Reflect.get(target, name) as Method | undefined
  if (method === undefined) return () => undefined
  const isOwn = Object.hasOwn(target, name)
  let isActive = true
  const wrapper: Method = function (...given) {
    const proceed = (): unknown => Reflect.apply(method, this, given)
    return isActive ? around(proceed, given) : proceed()
  }
  Reflect.set(target, name, wrapper)
  return () => {
    isActive = false
    if (Reflect.get(target, name) !== wrapper) return
    if (isOwn) Reflect.set(target, name, method)
    else Reflect.deleteProperty(target, name)
  }
}
