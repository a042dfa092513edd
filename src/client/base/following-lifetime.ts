/**
 * Decides for how long a followed value is kept up to date. One may be made for a single response, or be shared by the
 * whole application. So a reader that leaves never closes it: without readers it pauses, and the next reader resumes it.
 */
import { refuse, type Warn } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Following } from './following.ts'

/** `behind` lasts from a pause until the next state. The iterators may not have met the error of `failed` yet. */
export type Freshness =
  | { readonly type: 'fresh' | 'behind' | 'closed' }
  | { readonly type: 'failed'; readonly error: unknown }

/** What a followed key and a live query implement. */
export type FollowedSource<T> = {
  /** Starts or resumes the updates of `current`. */
  resume(): void
  pause(): void
  /** Also ends the iterators. */
  close(): void
  freshness(): Freshness
  current(): T
  /** Resolves with the first state since the last `resume`. */
  ready(): Promise<void>
  iterate(): AsyncIterator<T>
  /** Whether the updates pause when the last loop leaves. */
  readonly pausesWithLoops: boolean
}

/** The ways in which `Skein.open` ends a followed value. */
export type FollowingControls = {
  /** For a stop: ends the loops and streams. Draining requests and jobs may still read `current`, so its updates continue. */
  readonly endLoops: () => void
  readonly close: () => void
  /** For a hot reload: closes it, but keeps `current`, since an exception in a leftover timer would end the dev server. */
  readonly freeze: () => void
}

/** Registers a followed value for as long as its updates run. Returns the function that unregisters it. */
export type ActivityTracker = (controls: FollowingControls) => () => void

/** Global symbols, because the caller may belong to another copy of the package. */
export const HOLD_FOR_STREAM: unique symbol = Symbol.for('skein.holdForStream')
export const TRACK_ACTIVITY: unique symbol = Symbol.for('skein.trackActivity')

export type SharedFollowing = {
  /** Counts an event stream as a reader, until the result is called. */
  readonly [HOLD_FOR_STREAM]?: () => () => void
  readonly [TRACK_ACTIVITY]?: (tracker: ActivityTracker) => void
}

type FollowingPhase = 'active' | 'paused' | 'closed' | 'frozen'

export type LifetimeHost = { readonly warn: Warn | undefined; readonly world: Pick<World, 'whenUnreachable'> }

const DONE = { done: true, value: undefined } as const

export class Lifetime<T> {
  readonly #source: FollowedSource<T>
  readonly #host: LifetimeHost
  #phase: FollowingPhase = 'active'
  #readers = 0
  readonly #iterators = new Set<AsyncIterator<T>>()
  #takesLoops = true
  /** Whether the program has used `current` or `ready`, and so may rely on them after the last stream. */
  #isUsedAsCache = false
  #hasFinalizer = false
  #tracker: ActivityTracker | undefined
  #untrack: (() => void) | undefined

  constructor(source: FollowedSource<T>, host: LifetimeHost) {
    this.#source = source
    this.#host = host
  }

  /** Starts the updates. The result is the program's only reference to them, and this object keeps none to it. */
  open(): Following<T> {
    this.#source.resume()
    return facadeOf(this)
  }

  current(): T {
    this.#useAsCache()
    if (this.#phase !== 'frozen') assertFresh(this.#source.freshness())
    return this.#source.current()
  }

  ready(): Promise<void> {
    this.#useAsCache()
    return this.#source.ready()
  }

  iterate(): AsyncIterator<T> {
    if (!this.#takesLoops) return { next: async () => DONE }
    const leave = this.#enter()
    const iterator = this.#source.iterate()
    this.#iterators.add(iterator)
    return {
      next: async () =>
        iterator.next().catch((error: unknown) => {
          this.#iterators.delete(iterator)
          throw error
        }),
      return: async () => {
        this.#iterators.delete(iterator)
        const returned = iterator.return?.()
        if (leave() && this.#source.pausesWithLoops && this.#takesLoops) this.#pause()
        return returned ?? DONE
      },
    }
  }

  holdForStream(following: object): () => void {
    const leave = this.#enter()
    return () => {
      if (!leave()) return
      if (!this.#isUsedAsCache) return this.#pause()
      this.#closeOnceUnreachable(following)
    }
  }

  track(tracker: ActivityTracker): void {
    this.#tracker = tracker
    if (this.#phase !== 'active') return
    this.#untrack = tracker({
      endLoops: () => this.#endLoops(),
      close: () => this.close(),
      freeze: () => this.#end('frozen'),
    })
  }

  close(): void {
    this.#end('closed')
  }

  #end(phase: 'closed' | 'frozen'): void {
    if (this.#phase === 'closed' || this.#phase === 'frozen') return
    this.#phase = phase
    this.#untrack?.()
    this.#iterators.clear()
    this.#source.close()
  }

  #endLoops(): void {
    this.#takesLoops = false
    for (const iterator of this.#iterators) void iterator.return?.()
    this.#iterators.clear()
  }

  /** The result counts the reader out, and returns whether it was the last. */
  #enter(): () => boolean {
    let hasLeft = false
    this.#readers++
    this.#resume()
    return () => {
      if (hasLeft) return false
      hasLeft = true
      return --this.#readers === 0
    }
  }

  /** A value that only a finished request could read must not be followed for ever. */
  #closeOnceUnreachable(following: object): void {
    if (this.#hasFinalizer) return
    this.#hasFinalizer = true
    this.#host.world.whenUnreachable?.(following, () => {
      this.#isUsedAsCache = false
      if (this.#readers === 0) this.close()
    })
  }

  #useAsCache(): void {
    this.#isUsedAsCache = true
    this.#resume()
  }

  #resume(): void {
    if (this.#phase !== 'paused') return
    this.#phase = 'active'
    if (this.#tracker !== undefined) this.track(this.#tracker)
    this.#source.resume()
  }

  #pause(): void {
    if (this.#phase !== 'active') return
    this.#phase = 'paused'
    this.#untrack?.()
    this.#source.pause()
  }
}

/** An old value must not pass for the current one. */
function assertFresh(freshness: Freshness): void {
  if (freshness.type === 'failed') throw freshness.error
  if (freshness.type === 'closed')
    refuse('invalid-request', 'current was read of a followed value that is closed: keep the value before it closes')
  if (freshness.type === 'behind')
    refuse(
      'invalid-request',
      'current was read of a followed value that paused when its last loop or stream ended: await its ready first, or keep the loop’s value',
    )
}

function facadeOf<T>(lifetime: Lifetime<T>): Following<T> & SharedFollowing {
  return {
    get current() {
      return lifetime.current()
    },
    get ready() {
      return lifetime.ready()
    },
    close: () => lifetime.close(),
    [Symbol.asyncDispose]: async () => lifetime.close(),
    [Symbol.asyncIterator]: () => lifetime.iterate(),
    [HOLD_FOR_STREAM]() {
      return lifetime.holdForStream(this)
    },
    [TRACK_ACTIVITY]: (tracker) => lifetime.track(tracker),
  }
}
