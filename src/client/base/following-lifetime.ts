/**
 * Decides for how long a followed value is kept up to date. One may be made for a single response, or be shared by the
 * whole application. So a reader that leaves never closes it: without readers it pauses, and the next reader resumes it.
 */
import type { Warn } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Following } from './following.ts'

/** What a followed key and a live query implement. */
export type FollowedSource<T> = {
  /** Starts or resumes the updates of `current`. */
  resume(): void
  pause(): void
  /** Also ends the iterators. */
  close(): void
  /** Whether a permanent error has stopped the updates, although its iterators may not have met it yet. */
  hasFailed?(): boolean
  current(): T
  /** Resolves with the first state since the last `resume`. */
  ready(): Promise<void>
  iterate(): AsyncIterator<T>
  /** Whether the updates pause when the last loop leaves. */
  readonly pausesWithLoops: boolean
}

/** Registers what stops the updates, for as long as they run. Returns the function that unregisters it. */
export type ActivityTracker = (stop: () => void) => () => void

/** Global symbols, because the caller may belong to another copy of the package. */
export const HOLD_FOR_STREAM: unique symbol = Symbol.for('skein.holdForStream')
export const TRACK_ACTIVITY: unique symbol = Symbol.for('skein.trackActivity')

export type SharedFollowing = {
  /** Counts an event stream as a reader, until the result is called. */
  readonly [HOLD_FOR_STREAM]?: () => () => void
  readonly [TRACK_ACTIVITY]?: (tracker: ActivityTracker) => void
}

type FollowingPhase = 'active' | 'left-by-loop' | 'left-by-stream' | 'closed'

const STALE = 'current was read of a followed value that no longer gets updates, so it may be stale'

export type LifetimeHost = { readonly warn: Warn | undefined; readonly world: Pick<World, 'whenUnreachable'> }

export class Lifetime<T> {
  readonly #source: FollowedSource<T>
  readonly #host: LifetimeHost
  #phase: FollowingPhase = 'active'
  #readers = 0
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
    if (this.#phase !== 'active' || this.#source.hasFailed?.() === true) this.#host.warn?.('stale-current', STALE)
    this.#useAsCache()
    return this.#source.current()
  }

  ready(): Promise<void> {
    this.#useAsCache()
    return this.#source.ready()
  }

  iterate(): AsyncIterator<T> {
    const leave = this.#enter()
    const iterator = this.#source.iterate()
    return {
      next: async () => iterator.next(),
      return: async () => {
        const returned = iterator.return?.()
        if (leave() && this.#source.pausesWithLoops) this.#pause('left-by-loop')
        return returned ?? { done: true, value: undefined }
      },
    }
  }

  holdForStream(following: object): () => void {
    const leave = this.#enter()
    return () => {
      if (!leave()) return
      if (!this.#isUsedAsCache) return this.#pause('left-by-stream')
      this.#closeOnceUnreachable(following)
    }
  }

  track(tracker: ActivityTracker): void {
    this.#tracker = tracker
    if (this.#phase === 'active') this.#untrack = tracker(() => this.close())
  }

  close(): void {
    if (this.#phase === 'closed') return
    this.#phase = 'closed'
    this.#untrack?.()
    this.#source.close()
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
    // A script that prints the last value after its loop must still exit.
    if (this.#phase === 'left-by-stream') this.#resume()
  }

  #resume(): void {
    if (this.#phase === 'active' || this.#phase === 'closed') return
    this.#phase = 'active'
    if (this.#tracker !== undefined) this.track(this.#tracker)
    this.#source.resume()
  }

  #pause(phase: 'left-by-loop' | 'left-by-stream'): void {
    if (this.#phase !== 'active') return
    this.#phase = phase
    this.#untrack?.()
    this.#source.pause()
  }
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
