/** Promises over a World's callbacks. Once the World has stopped, none of them settles. */
import { SkeinError, type Done, type Failure } from '../../platform/base/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'

type Timed = Pick<World, 'clock'>

export const resultOf = async <T>(call: (done: Done<T>) => void): Promise<T> =>
  new Promise((resolve, reject) =>
    call((result) => (result.ok ? resolve(result.value) : reject(new SkeinError(result.error)))),
  )

export function unlessMissing(error: unknown): undefined {
  if (!(error instanceof SkeinError) || error.code !== 'not-found') throw error
  return undefined
}

export const failureOf = ({ code, message, retryable, hint, details }: SkeinError): Failure => ({
  code,
  message,
  retryable,
  hint,
  details,
})

/** Calls `done` in a turn. Any error but a `SkeinError` is a bug, and fails the server there. */
export function settle<T>(world: Pick<World, 'endOfTurn'>, promise: Promise<T>, done: Done<T>): void {
  promise.then(
    (value) => world.endOfTurn(() => done({ ok: true, value })),
    (error: unknown) =>
      world.endOfTurn(() => {
        if (!(error instanceof SkeinError)) throw error
        done({ ok: false, error: failureOf(error) })
      }),
  )
}

export const sleep = async ({ clock }: Timed, ms: number): Promise<void> =>
  new Promise((resolve) => void clock.setTimer(ms, resolve))

/** Elapsed time by whichever clock has advanced more: the monotonic one may stop while the machine is suspended. */
export function stopwatch({ clock }: Timed): () => number {
  const [monotonicMs, wallMs] = [clock.monotonicMs(), clock.wallMs()]
  return () => Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs)
}

/** A condition variable. */
export class Wakeup {
  readonly #world: Timed
  readonly #waiters = new Set<() => void>()
  /** Shows a notification that came before `wait`. */
  notifications: number = 0

  constructor(world: Timed) {
    this.#world = world
  }

  notify(): void {
    this.notifications++
    for (const wake of this.#waiters) wake()
  }

  /** Resolves at the next `notify`, or after `timeoutMs`. */
  async wait(timeoutMs: number = Infinity): Promise<void> {
    return new Promise((resolve) => {
      let timer: Timer | undefined
      const wake = (): void => {
        timer?.cancel()
        this.#waiters.delete(wake)
        resolve()
      }
      if (timeoutMs !== Infinity) timer = this.#world.clock.setTimer(Math.max(0, timeoutMs), wake)
      this.#waiters.add(wake)
    })
  }

  /** Resolves with whether the condition came to hold in time. */
  async until(holds: () => boolean, timeoutMs: number = Infinity): Promise<boolean> {
    const { clock } = this.#world
    const deadlineMs = clock.monotonicMs() + timeoutMs
    while (!holds()) {
      const leftMs = deadlineMs - clock.monotonicMs()
      if (leftMs <= 0) return false
      await this.wait(leftMs)
    }
    return true
  }
}

/** Runs `width` calls at once, and yields their results in order. It ends only once no call is in flight. */
export async function* inOrder<In, Out>(
  items: Iterable<In>,
  width: number,
  call: (item: In) => Promise<Out>,
): AsyncGenerator<Out> {
  const running: Promise<Out>[] = []
  try {
    for (const item of items) {
      const result = call(item)
      // Its rejection is thrown when its turn comes.
      result.catch(() => undefined)
      running.push(result)
      if (running.length >= width) yield await (running.shift() as Promise<Out>)
    }
    for (let next = running.shift(); next !== undefined; next = running.shift()) yield await next
  } finally {
    await Promise.allSettled(running)
  }
}

/** Runs `call` on each item, `width` at once. */
export async function inParallel<In>(
  items: Iterable<In>,
  width: number,
  call: (item: In) => Promise<unknown>,
): Promise<void> {
  const results = inOrder(items, width, call)
  while ((await results.next()).done !== true);
}
