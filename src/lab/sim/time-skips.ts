/**
 * `world.skip`: passes idle time without its heartbeats. The clocks jump to shortly before the next due work, and time
 * then runs as usual until that work is done. `TimeSkips` in platform/world/clock.ts says how Skein takes part.
 */
import type { Clock, SkipParticipant, Timer, World } from '../../platform/world/index.ts'

/** A jump ends this long before the next work, so that servers notice it at their next poll. */
const LEAD_MS = 1_500
/** Servers date a write a moment after it, which must be before the jump. */
const SETTLE_MS = 1_200
/** A call that was in flight during a jump would time out, so none may have begun for this long. */
const QUIET_MS = 100
/** A timer of Skein's client that is at least this long may be a call's deadline. */
const DEADLINE_MS = 1_000
/** Up to this length, a timer of Skein's client is taken for a poll or ping, which is not worth stopping for. */
const POLL_MS = 60_000

type SkippingProcess = { readonly alive: boolean }

export class Skipper {
  readonly #participants = new Map<SkipParticipant, SkippingProcess>()
  readonly #applicationWorlds = new WeakMap<World, World>()
  #skippedMs = 0
  #isInClient = false
  #clientCalls = 0
  /** The remaining time of each skip in progress. */
  readonly #ends = new Set<() => number>()

  get skippedMs(): number {
    return this.#skippedMs
  }

  /** A process's own clock, which servers use: only its wall time jumps. */
  wrapClock(clock: Clock, incarnation: SkippingProcess): Clock {
    const join = (participant: SkipParticipant): (() => void) => {
      this.#participants.set(participant, incarnation)
      return () => void this.#participants.delete(participant)
    }
    const expect = (afterMs: number): (() => void) => {
      const dueMs = clock.monotonicMs() + this.#skippedMs + afterMs
      return join({ dueInMs: () => dueMs - clock.monotonicMs() - this.#skippedMs })
    }
    const isKeptAlive = (lease: bigint): boolean => this.#alive().some(({ keepsAlive }) => keepsAlive?.(lease) === true)
    return { ...clock, wallMs: () => clock.wallMs() + this.#skippedMs, skips: { join, expect, isKeptAlive } }
  }

  /** The World of an application and its clients, whose monotonic clock and timers count skipped time. */
  applicationWorld(world: World): World {
    const known = this.#applicationWorlds.get(world) ?? { ...world, clock: this.#applicationClock(world.clock) }
    this.#applicationWorlds.set(world, known)
    return known
  }

  /** Marks the timers that `body` sets as those of Skein's client. */
  inClient<T>(body: () => T): T {
    this.#isInClient = true
    try {
      return body()
    } finally {
      this.#isInClient = false
    }
  }

  /** `nowMs` is simulated time, and `sleep` passes it. Neither counts skipped time. */
  async skip(ms: number, nowMs: () => number, sleep: (ms: number) => Promise<void>): Promise<void> {
    if (!(Number.isFinite(ms) && ms >= 0)) throw new RangeError(`world.skip takes milliseconds, not ${String(ms)}`)
    const endMs = nowMs() + this.#skippedMs + ms
    const leftMs = (): number => endMs - nowMs() - this.#skippedMs
    this.#ends.add(leftMs)
    let busyMs = nowMs()
    while (leftMs() > QUIET_MS) {
      const calls = this.#clientCalls
      // Work that comes due meanwhile has no deadline any more, but may not be done yet.
      if (this.#idleMs() < LEAD_MS) busyMs = nowMs()
      await sleep(QUIET_MS)
      if (nowMs() - busyMs >= SETTLE_MS && calls === this.#clientCalls) this.#jump(this.#idleMs())
    }
    await sleep(leftMs())
    this.#ends.delete(leftMs)
  }

  #idleMs(): number {
    const dues = [...this.#ends, ...this.#alive().flatMap(({ dueInMs }) => dueInMs ?? [])]
    return Math.floor(dues.reduce((firstMs, dueInMs) => Math.min(firstMs, dueInMs()), Infinity) - LEAD_MS)
  }

  #jump(idleMs: number): void {
    if (idleMs < LEAD_MS) return
    this.#skippedMs += idleMs
    for (const { onSkip } of this.#alive()) onSkip?.(idleMs)
  }

  #alive(): readonly SkipParticipant[] {
    for (const [participant, { alive }] of this.#participants) if (!alive) this.#participants.delete(participant)
    return [...this.#participants.keys()]
  }

  #applicationClock(clock: Clock): Clock {
    const monotonicMs = (): number => clock.monotonicMs() + this.#skippedMs
    const setTimer = (delayMs: number, callback: () => void): Timer => {
      const dueMs = monotonicMs() + delayMs
      const dueInMs = (): number => dueMs - monotonicMs()
      if (this.#isInClient && delayMs >= DEADLINE_MS) this.#clientCalls++
      const fire = (): void => {
        leave?.()
        callback()
      }
      let timer = clock.setTimer(delayMs, fire)
      const onSkip = (): void => {
        timer.cancel()
        timer = clock.setTimer(dueInMs(), fire)
      }
      const leave = clock.skips?.join(this.#isInClient && delayMs <= POLL_MS ? { onSkip } : { onSkip, dueInMs })
      return {
        cancel() {
          leave?.()
          timer.cancel()
        },
      }
    }
    return { ...clock, monotonicMs, setTimer }
  }
}
