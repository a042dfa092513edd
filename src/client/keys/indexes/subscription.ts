/** One caller's end of a live query. It holds only the newest page, so a slow reader costs no memory. */
import { callback, equalBytes, handleRejection, messageOf } from '../../../platform/base/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { withHeartbeatClock } from '../../event-stream.ts'
import type { Following, FollowOptions } from '../../following.ts'
import type { IndexResult } from './index-requests.ts'
import type { LiveQueries, LiveSpec } from './live-queries.ts'
import type { Page } from './types.ts'

type State = { readonly type: 'open' | 'closed' } | { readonly type: 'failed'; readonly error: unknown }

const NO_PAGE: Page<never> = { entries: [], next: undefined, revision: 0 }
const DONE = { done: true, value: undefined } as const

export function subscribe<T>(
  live: LiveQueries,
  spec: LiveSpec,
  pageOf: (result: IndexResult) => Page<T>,
  options: FollowOptions & Pick<CallOptions, 'signal'>,
): Following<Page<T>> {
  const { world, signals, closed, warn } = live.host
  const report = options.onError && callback(warn, 'the function onError', options.onError)
  const iterators = new Set<object>()
  const waiters: (() => void)[] = []
  const cleanups: (() => void)[] = []
  let state: State = { type: 'open' }
  let current: Page<T> = NO_PAGE

  const changed = async (): Promise<void> => new Promise((resolve) => void waiters.push(resolve))
  const notify = (): void => waiters.splice(0).forEach((wake) => wake())
  const throwIfFailed = (): void => {
    if (state.type === 'failed') throw state.error
  }
  const onError = (error: unknown): void => {
    if (state.type !== 'open') return
    state = { type: 'failed', error }
    close()
    // Later, or a listener that subscribes again would join the query that is failing, without end.
    if (report !== undefined) void Promise.resolve(error).then(report)
    else if (iterators.size === 0) warn?.('live-query-failed', `a live query has stopped: ${messageOf(error)}`)
  }
  const onResult = (result: IndexResult): void => {
    try {
      const page = pageOf(result)
      if (state.type !== 'open' || (current !== NO_PAGE && isSamePage(current, page))) return
      current = page
      notify()
    } catch (error) {
      onError(error)
    }
  }
  const iterate = (): AsyncIterator<Page<T>> => {
    let yielded: Page<T> = NO_PAGE
    const isOpen = (): boolean => state.type === 'open' && iterators.has(iterator)
    const hasNews = (): boolean => current !== yielded && (yielded === NO_PAGE || !isSamePage(yielded, current))
    const iterator: AsyncIterator<Page<T>> = {
      async next() {
        while (isOpen() && !hasNews()) await changed()
        throwIfFailed()
        return isOpen() ? { done: false, value: (yielded = current) } : DONE
      },
      async return() {
        if (iterators.delete(iterator) && iterators.size === 0) close()
        return DONE
      },
    }
    iterators.add(iterator)
    return iterator
  }
  // Through the method, which a hot reload's tracking replaces.
  const close = (): void => following.close()
  const following: Following<Page<T>> = {
    get current() {
      return current
    },
    ready: changed().then(throwIfFailed),
    close() {
      if (state.type === 'open') state = { type: 'closed' }
      for (const cleanup of cleanups.splice(0)) cleanup()
      notify()
    },
    [Symbol.asyncDispose]: async () => close(),
    [Symbol.asyncIterator]: iterate,
  }
  handleRejection(following.ready)
  if (closed.aborted || options.signal?.aborted === true) void Promise.resolve().then(close)
  else
    cleanups.push(signals.on(closed, close), signals.on(options.signal, close), live.add(spec, { onResult, onError }))
  return withHeartbeatClock(following, world.clock)
}

function isSamePage<T>(a: Page<T>, b: Page<T>): boolean {
  if (a.next !== b.next || a.count !== b.count || a.entries.length !== b.entries.length) return false
  return a.entries.every(({ keyBytes, bytes }, i) => {
    const other = b.entries[i]
    return other !== undefined && equalBytes(keyBytes, other.keyBytes) && equalBytes(bytes, other.bytes)
  })
}
