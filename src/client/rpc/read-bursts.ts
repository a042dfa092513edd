/** A local read resolves without the event loop, so a loop of them would starve timers and I/O. This makes them take turns. */
import type { World } from '../../platform/world/index.ts'

const MAX_BURST_MS = 0.5
/** For a clock that stands still, as the simulator's does within a turn. */
const MAX_BURST_READS = 1_000

export class ReadBursts {
  readonly #world: Pick<World, 'clock' | 'endOfTurn'>
  /** Undefined once the event loop has had its turn. */
  #endMs: number | undefined
  #readsLeft = 0
  readonly #waiting: (() => void)[] = []

  constructor(world: Pick<World, 'clock' | 'endOfTurn'>) {
    this.#world = world
  }

  /** Whether a read may run now. */
  admit(): boolean {
    const nowMs = this.#world.clock.monotonicMs()
    if (this.#endMs !== undefined) return nowMs < this.#endMs && this.#readsLeft-- > 0
    this.#endMs = nowMs + MAX_BURST_MS
    this.#readsLeft = MAX_BURST_READS
    // In a microtask: a callback of `endOfTurn` that asks for another would run without a turn of the event loop.
    void Promise.resolve().then(() => this.#world.endOfTurn(this.#next))
    return true
  }

  /** For a read that was not admitted. */
  wait(read: () => void): void {
    this.#waiting.push(read)
  }

  /** Runs all that wait, because a closed client's World has no more turns. */
  flush(): void {
    for (const read of this.#waiting.splice(0)) read()
  }

  readonly #next = (): void => {
    this.#endMs = undefined
    let done = 0
    while (done < this.#waiting.length && this.admit()) this.#waiting[done++]?.()
    this.#waiting.splice(0, done)
  }
}
