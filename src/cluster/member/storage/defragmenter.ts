/** Defragments the database on request, and by itself once its free pages fill the disk (`disk-budget.ts`). */
import type { Done } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { wantsDefragmentation } from './disk-budget.ts'
import type { Storage } from './storage.ts'

/** Each attempt copies the database, and pauses checkpoints meanwhile. */
const RETRY_MS = 600_000
/** The free disk is sampled on use, at most this often. An idle server uses it every five seconds. */
const SAMPLE_MS = 600
const IDLE_STALE_MS = 10_000

export class Defragmenter {
  readonly #world: Pick<World, 'clock' | 'diagnostics'>
  readonly #storage: Storage
  #running = 0
  #endedMs = Number.NEGATIVE_INFINITY
  #staleUntilMs = Number.NEGATIVE_INFINITY
  #retryAtMs = Number.NEGATIVE_INFINITY

  constructor(world: Pick<World, 'clock' | 'diagnostics'>, storage: Storage) {
    this.#world = world
    this.#storage = storage
  }

  run(why: 'request' | 'disk', done: Done<void>): void {
    const { engine } = this.#storage
    const before = engine.stats().diskBytes
    this.#running++
    engine.defragment((result) => {
      this.#running--
      this.#endedMs = this.#world.clock.monotonicMs()
      this.#staleUntilMs = this.#endedMs + IDLE_STALE_MS
      const errorFields = result.ok ? {} : { code: result.error.code, message: result.error.message }
      const fields = { before, after: engine.stats().diskBytes, why, ...errorFields }
      // Only a request's failure reaches a caller.
      this.#world.diagnostics.log(result.ok || why === 'request' ? 'info' : 'warn', 'defragmented', fields)
      done(result)
    })
  }

  runIfNeeded(): void {
    const { clock } = this.#world
    const usage = this.#storage.diskUsage()
    if (usage === undefined || usage.reusableBytes === 0 || this.isMeasurementStale()) return
    if (clock.monotonicMs() < this.#retryAtMs) return
    if (!wantsDefragmentation(usage)) return
    this.run('disk', (result) => {
      if (!result.ok) this.#retryAtMs = clock.monotonicMs() + RETRY_MS
    })
  }

  /** Whether the measured free disk may still include the copy of the database, which must cost no history. */
  isMeasurementStale(): boolean {
    return this.#running > 0 || this.#world.clock.monotonicMs() < this.#staleUntilMs
  }

  /** A write has used the measurement, and so has started a new sample if one was due. */
  onMeasured(): void {
    const nowMs = this.#world.clock.monotonicMs()
    if (nowMs >= this.#endedMs + SAMPLE_MS) this.#staleUntilMs = Math.min(this.#staleUntilMs, nowMs + SAMPLE_MS)
  }
}
