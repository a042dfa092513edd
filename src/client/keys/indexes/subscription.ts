/** One caller's end of a live query. It holds only the newest page, so a slow reader costs no memory. */
import { callback, handleRejection } from '../../../platform/base/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { withHeartbeatClock, withSharedJson } from '../../base/event-stream.ts'
import { Lifetime, type FollowedSource, type Freshness } from '../../base/following-lifetime.ts'
import type { Following, FollowOptions } from '../../base/following.ts'
import type { LiveQueries } from './live-queries.ts'
import { isSamePage, type SpecSource } from './shared-query.ts'
import type { Page } from './types.ts'

type SubscriptionOptions = FollowOptions & Pick<CallOptions, 'signal'>

type State =
  | { readonly type: 'loading' | 'live'; readonly unsubscribe: () => void }
  | { readonly type: 'paused' | 'closed' }
  | { readonly type: 'failed'; readonly error: unknown }

const NO_PAGE: Page<never> = { entries: [], next: undefined, revision: 0 }
const DONE = { done: true, value: undefined } as const

const wakeAll = (waiters: (() => void)[]): void => waiters.splice(0).forEach((wake) => wake())

export function subscribe<T>(live: LiveQueries, spec: SpecSource<T>, options: SubscriptionOptions): Following<Page<T>> {
  return subscribeAs(live, spec, options, (page) =>
    withSharedJson<Page<T>>({ ...page, entries: [...page.entries] }, page),
  )
}

/** `present` makes the subscriber's own value of a shared page. */
export function subscribeAs<T, Shown>(
  live: LiveQueries,
  spec: SpecSource<T>,
  options: SubscriptionOptions,
  present: (page: Page<T>) => Shown,
): Following<Shown> {
  return withHeartbeatClock(new Subscription(live, spec, options, present).lifetime.open(), live.host.world.clock)
}

class Subscription<T, Shown> implements FollowedSource<Shown> {
  readonly lifetime: Lifetime<Shown>
  readonly pausesWithLoops = true
  readonly #live: LiveQueries
  readonly #spec: SpecSource<T>
  readonly #present: (page: Page<T>) => Shown
  readonly #signal: AbortSignal | undefined
  readonly #report: ((error: unknown) => void) | undefined
  /** Each with what wakes its pending calls of `next`. */
  readonly #iterators = new Map<object, (() => void)[]>()
  #settleReady = (): void => undefined
  #state: State = { type: 'paused' }
  #ready: Promise<void> = Promise.resolve()
  /** As all subscribers share it, and with this one's own list, which a program may sort. */
  #shared: Page<T> = NO_PAGE
  #own: Shown | undefined
  #pageCount = 0

  constructor(
    live: LiveQueries,
    spec: SpecSource<T>,
    { onError, signal }: SubscriptionOptions,
    present: (page: Page<T>) => Shown,
  ) {
    this.lifetime = new Lifetime(this, live.host)
    this.#live = live
    this.#spec = spec
    this.#present = present
    this.#signal = signal
    this.#report = onError && callback(live.host.warn, 'the function onError', onError)
  }

  resume(): void {
    const { signals, closed } = this.#live.host
    const close = (): void => this.lifetime.close()
    this.#ready = new Promise<void>((resolve) => void (this.#settleReady = resolve)).then(() => this.#throwIfFailed())
    handleRejection(this.#ready)
    if (closed.aborted || this.#signal?.aborted === true) return close()
    const subscriber = { onPage: (page: Page<T>) => this.#onPage(page), onError: (why: unknown) => this.#onError(why) }
    const cleanups = [
      signals.on(closed, close),
      signals.on(this.#signal, close),
      this.#live.add(this.#spec, subscriber),
    ]
    this.#state = { type: 'loading', unsubscribe: () => cleanups.forEach((cleanup) => cleanup()) }
  }

  pause(): void {
    this.#end({ type: 'paused' })
  }

  close(): void {
    if (this.#state.type !== 'failed') this.#end({ type: 'closed' })
  }

  freshness(): Freshness {
    const state = this.#state
    if (state.type === 'failed') return state
    if (state.type === 'closed') return { type: 'closed' }
    return { type: state.type === 'live' || this.#pageCount === 0 ? 'fresh' : 'behind' }
  }

  current(): Shown {
    this.#own ??= this.#present(this.#shared)
    return this.#own
  }

  ready(): Promise<void> {
    return this.#ready
  }

  iterate(): AsyncIterator<Shown> {
    let yielded: { readonly page: Page<T>; readonly number: number } | undefined
    const waiters: (() => void)[] = []
    const changed = async (): Promise<void> => new Promise((resolve) => void waiters.push(resolve))
    const isOpen = (): boolean => 'unsubscribe' in this.#state && this.#iterators.has(iterator)
    const hasNews = (): boolean => {
      if (this.#state.type !== 'live' || yielded?.number === this.#pageCount) return false
      // Successive pages differ. Only a reader that has skipped one can meet its last again.
      return yielded === undefined || yielded.number + 1 === this.#pageCount || !isSamePage(yielded.page, this.#shared)
    }
    const iterator: AsyncIterator<Shown> = {
      next: async () => {
        while (isOpen() && !hasNews()) await changed()
        this.#throwIfFailed()
        if (!isOpen()) return DONE
        yielded = { page: this.#shared, number: this.#pageCount }
        return { done: false, value: this.current() }
      },
      return: async () => {
        this.#iterators.delete(iterator)
        wakeAll(waiters)
        return DONE
      },
    }
    this.#iterators.set(iterator, waiters)
    return iterator
  }

  #onPage(page: Page<T>): void {
    if (!('unsubscribe' in this.#state)) return
    this.#state = { ...this.#state, type: 'live' }
    this.#shared = page
    this.#own = undefined
    this.#pageCount++
    this.#notify()
  }

  #onError(error: unknown): void {
    if (!('unsubscribe' in this.#state)) return
    this.#end({ type: 'failed', error })
    this.lifetime.close()
    // Later, or a listener that subscribes again would join the query that is failing, without end.
    if (this.#report !== undefined) void Promise.resolve(error).then(this.#report)
  }

  #end(next: State): void {
    const previous = this.#state
    this.#state = next
    if ('unsubscribe' in previous) previous.unsubscribe()
    this.#notify()
  }

  #notify(): void {
    this.#settleReady()
    for (const waiters of this.#iterators.values()) wakeAll(waiters)
  }

  #throwIfFailed(): void {
    if (this.#state.type === 'failed') throw this.#state.error
  }
}
