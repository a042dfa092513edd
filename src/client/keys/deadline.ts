/** One timeout and cancellation for all the requests and waits of a call. */
import { SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { cancelled, checkTypes, CLOSED, runOptionsIn, type CallOptions, type Calls } from '../rpc/index.ts'

export type DeadlineHost = Pick<Calls, 'signals' | 'deadlineOf'> & {
  readonly world: Pick<World, 'clock' | 'random'>
  readonly closed: AbortSignal
}

/** For this fraction of the client's timeout, a request may have all of it, which lets the client coalesce it. */
const EARLY_FRACTION = 1 / 40
const RESERVE_FRACTION = 1 / 10
const MAX_RESERVE_MS = 1_000

export class Deadline {
  readonly #host: DeadlineHost
  readonly #options: CallOptions | undefined
  readonly #totalMs: number
  #atMs: number

  constructor(host: DeadlineHost, options: CallOptions | undefined) {
    checkTypes(options)
    this.#host = host
    this.#options = options
    this.#atMs = host.deadlineOf(options)
    this.#totalMs = this.leftMs()
  }

  /** The options of the next request. Undefined if the client's defaults are as good. */
  limits(): CallOptions | undefined {
    const leftMs = this.leftMs()
    const hasOwn = (this.#options?.timeoutMs ?? this.#options?.signal) !== undefined
    const ofRun = runOptionsIn(this.#options)
    if (!hasOwn && leftMs >= this.#totalMs * (1 - EARLY_FRACTION)) return ofRun
    const signal = this.#options?.signal
    return { timeoutMs: Math.max(1, leftMs), ...(signal && { signal }), ...ofRun }
  }

  /** The caller's options, with the limits of the next request. */
  limit<Options extends CallOptions | undefined>(options: Options): Options {
    const limits = this.limits()
    return limits === undefined ? options : { ...options, ...limits }
  }

  /**
   * Whether a commit would probably be cut short, which turns mere contention into an unknown outcome. `workMs` is the
   * expected time until it completes.
   */
  isNear(workMs: number = 0): boolean {
    return this.leftMs() - workMs <= Math.min(MAX_RESERVE_MS, this.#totalMs * RESERVE_FRACTION)
  }

  restart(): void {
    this.#atMs = this.nowMs() + this.#totalMs
  }

  throwIfAborted(): void {
    const error = this.#abortError()
    if (error !== undefined) throw error
  }

  /** Waits for something that writes nothing. At the deadline it rejects with the result of `explain`. */
  async race<T>(waiting: Promise<T>, explain: () => SkeinError): Promise<T> {
    const { world, signals, closed } = this.#host
    const cleanups: (() => void)[] = []
    try {
      return await new Promise<T>((resolve, reject) => {
        waiting.then(resolve, reject)
        this.throwIfAborted()
        const stop = (): void => reject(this.#abortError() ?? explain())
        const timer = world.clock.setTimer(Math.max(0, this.leftMs()), stop)
        cleanups.push(() => timer.cancel(), signals.on(this.#options?.signal, stop), signals.on(closed, stop))
      })
    } finally {
      for (const cleanup of cleanups) cleanup()
    }
  }

  /** Waits for a random part of `windowMs` (full jitter), but not beyond the deadline. Rejects only if aborted. */
  async backOff(windowMs: number): Promise<void> {
    const { world, signals, closed } = this.#host
    this.throwIfAborted()
    const delayMs = Math.min(windowMs * world.random.fraction(), Math.max(0, this.leftMs()))
    const cleanups: (() => void)[] = []
    await new Promise<void>((resolve) => {
      const timer = world.clock.setTimer(delayMs, resolve)
      cleanups.push(() => timer.cancel(), signals.on(this.#options?.signal, resolve), signals.on(closed, resolve))
    })
    for (const cleanup of cleanups) cleanup()
    this.throwIfAborted()
  }

  nowMs(): number {
    return this.#host.world.clock.monotonicMs()
  }

  leftMs(): number {
    return this.#atMs - this.nowMs()
  }

  #abortError(): SkeinError | undefined {
    const signal = this.#options?.signal
    if (signal?.aborted === true) return cancelled('the call', signal)
    return this.#host.closed.aborted ? new SkeinError(CLOSED) : undefined
  }
}
