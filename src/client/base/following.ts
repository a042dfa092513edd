/** The public types that followed keys and live queries share. */

/** A live local copy of a value, or of a map of values by key. */
export interface Following<T> extends AsyncIterable<T> {
  /**
   * The latest known value, or map of values. Empty until `ready` resolves. Throws if it gets no updates: after `close`,
   * after a permanent error, and from a pause until `ready` resolves again.
   */
  readonly current: T
  /** Resolves once `current` has the initial state. Rejects if that cannot be read. */
  readonly ready: Promise<void>
  /** Stops updating the local copy and closes all its iterators. */
  close(): void
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** The options of `follow` and `followAll`. */
export type FollowOptions = {
  /** Called if a value cannot be decoded (the last good one is kept), or if a permanent error stops the updates. */
  readonly onError?: (error: unknown) => void
}
