/** Orders one client's changes of a job, a schedule or the settings, so that they do not conflict with each other. */
import { SkeinError } from '../../platform/base/index.ts'
import { isTxnRejection } from '../keys/coalescing.ts'
import type { CallOptions } from '../rpc/index.ts'
import { createScope, type ClientEnvironment } from '../base/wait-scope.ts'

/** Resolves with the result of `write`, or of a later call's that has made it unnecessary. */
export type LatestWins<T> = (
  name: string,
  write: () => Promise<T>,
  options: OverwriteOptions,
) => Promise<LatestOutcome<T>>

/** A write with `isAlwaysSent` keeps its turn, but neither replaces another nor is replaced. */
type OverwriteOptions = CallOptions & { readonly isAlwaysSent?: boolean }

/** `isFirst` is false if the call counts as following another, with which it shared the `result`. */
type LatestOutcome<T> = { readonly result: T; readonly isFirst: boolean }

type Overwrite<T> = {
  readonly write: () => Promise<T>
  readonly isAlwaysSent: boolean
  readonly onStarted: () => void
  readonly resolve: (outcome: LatestOutcome<T>) => void
  readonly reject: (error: unknown) => void
}

/**
 * Orders a client's writes that each overwrite the same thing. One is under way at a time, and of those that wait for it
 * only the latest is sent. So a burst costs two writes, and its last call wins.
 */
export function createLatestWins<T>(world: ClientEnvironment): LatestWins<T> {
  const waiting = new Map<string, Set<Overwrite<T>>>()

  const drain = async (name: string, calls: Set<Overwrite<T>>): Promise<void> => {
    while (calls.size > 0) {
      const started = takeNext(calls)
      for (const { onStarted } of started) onStarted()
      await writeLatest(started)
    }
    waiting.delete(name)
  }

  return async (name, write, { isAlwaysSent = false, ...options }) =>
    new Promise((resolve, reject) => {
      const calls = waiting.get(name)
      if (calls === undefined) {
        const first = new Set([{ write, isAlwaysSent, onStarted: () => undefined, resolve, reject }])
        waiting.set(name, first)
        return void drain(name, first)
      }
      const scope = createScope(world, `waiting for an earlier change of ${name}`, options)
      const giveUp = (): void => {
        calls.delete(call)
        call.onStarted()
        reject(scope.signal.reason)
      }
      const unsubscribe = world.signals.on(scope.signal, giveUp)
      const onStarted = (): void => {
        unsubscribe()
        scope.end()
      }
      const call: Overwrite<T> = { write, isAlwaysSent, onStarted, resolve, reject }
      calls.add(call)
      return scope.signal.aborted ? giveUp() : undefined
    })
}

/** Removes the first calls, for which one write is enough. */
function takeNext<T>(calls: Set<Overwrite<T>>): Overwrite<T>[] {
  const next: Overwrite<T>[] = []
  for (const call of calls) {
    if (call.isAlwaysSent && next.length > 0) break
    next.push(call)
    calls.delete(call)
    if (call.isAlwaysSent) break
  }
  return next
}

/** A write that is rejected for its own value or options overwrites nothing, so the one before it is sent instead. */
async function writeLatest<T>(calls: Overwrite<T>[]): Promise<void> {
  for (let latest = calls.at(-1); latest !== undefined; latest = calls.at(-1)) {
    try {
      const result = await latest.write()
      return calls.forEach(({ resolve }, i) => resolve({ result, isFirst: i === 0 }))
    } catch (error) {
      const isOwn = isTxnRejection(error) || (error instanceof SkeinError && error.code === 'cancelled')
      for (const { reject } of calls.splice(isOwn ? -1 : 0)) reject(error)
    }
  }
  return undefined
}
