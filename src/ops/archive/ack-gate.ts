/**
 * With `handOver`, holds back acknowledgements after a pause of the process, until it has seen that no other server has
 * claimed the archive meanwhile. An outage of the target holds nothing back.
 */
import type { World } from '../../platform/world/index.ts'
import { stopwatch } from './waits.ts'

/** The caller ticks every second, so a longer gap was a pause. */
const PAUSE_MS = 2_500
/** After this many ticks without a confirmation, the target counts as down. That is before the lease expires. */
const TICKS_UNTIL_DOWN = 4
const TICKS_AFTER_PAUSE = 2

export class AckGate {
  readonly #world: World
  readonly #hasLease: () => boolean
  readonly #onHeld: () => void
  readonly #held: (() => void)[] = []
  #sinceTickMs: () => number
  #ticksLeft = TICKS_UNTIL_DOWN
  #mode: 'checking' | 'open' | 'shut' = 'checking'

  constructor(world: World, hasLease: () => boolean, onHeld: () => void) {
    this.#world = world
    this.#hasLease = hasLease
    this.#onHeld = onHeld
    this.#sinceTickMs = stopwatch(world)
  }

  pass(acknowledge: () => void): void {
    if (this.#held.length === 0 && this.#isOpen()) return acknowledge()
    this.#held.push(acknowledge)
    return this.#onHeld()
  }

  tick(): void {
    this.#ticksLeft = this.#sinceTickMs() > PAUSE_MS ? TICKS_AFTER_PAUSE : this.#ticksLeft - 1
    this.#sinceTickMs = stopwatch(this.#world)
    this.#release()
  }

  onConfirmed(): void {
    this.#ticksLeft = TICKS_UNTIL_DOWN
    this.#release()
  }

  /** For good. A server that has lost its archive acknowledges nothing more. */
  set(mode: 'open' | 'shut'): void {
    this.#mode = mode
    this.#release()
  }

  #isOpen(): boolean {
    if (this.#mode !== 'checking') return this.#mode === 'open'
    return this.#hasLease() || (this.#ticksLeft <= 0 && this.#sinceTickMs() <= PAUSE_MS)
  }

  #release(): void {
    if (this.#held.length === 0) return
    this.#world.endOfTurn(() => {
      while (this.#held.length > 0 && this.#isOpen()) this.#held.shift()?.()
    })
  }
}
