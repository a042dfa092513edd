/**
 * Tracks a worker's handlers that run on after their attempt has failed, or lost its claim. Each keeps its slot, so the
 * worker must not spend more slots on the same work. Nor on the next tick of a schedule that still runs: without a time
 * limit, nothing shows that its handler hangs. Those that hang are published under `hung/`, for `skein doctor`.
 */
import { DEFAULT_TTL_SECONDS } from '../../../platform/base/index.ts'
import { leaseName } from '../../../protocol/wire/index.ts'
import type { Lease } from '../../base/lease-types.ts'
import { scheduleOfJob } from '../schedules/schedule.ts'
import { pause, type Session } from '../session.ts'
import type { AttemptDriver } from './attempt-driver.ts'
import { isAbandoned } from './attempt.ts'

const MIN_DELAY_MS = 100
const MAX_DELAY_MS = 30_000
const PUBLISH_INTERVAL_MS = 1_000
const MAX_PUBLISHED_IDS = 10

export class HungHandlers {
  /** Each attempt, with the monotonic time at which its signal aborted. */
  readonly #abandoned = new Map<AttemptDriver, number>()
  /** The running handler of each schedule, with the monotonic time of its start. */
  readonly #ticks = new Map<string, { readonly attempt: AttemptDriver; readonly sinceMs: number }>()
  readonly #concurrency: number
  readonly #stopping: AbortSignal
  #isPublishing = false
  /** Resolves once the published key is gone again. */
  published: Promise<void> | undefined

  constructor(concurrency: number, stopping: AbortSignal) {
    this.#concurrency = concurrency
    this.#stopping = stopping
  }

  update(attempt: AttemptDriver): void {
    const { state, session, claim } = attempt
    this.#followTick(attempt)
    if (!isAbandoned(state)) return void this.#abandoned.delete(attempt)
    if (!this.#abandoned.has(attempt)) this.#abandoned.set(attempt, session.world.clock.monotonicMs())
    if (state.handler !== 'hung' || session.closed.aborted || this.#stopping.aborted) return undefined
    const problem = `${claim.job.key} ignores job.signal after the end of its attempt`
    session.warnings.hung.report(new Error(`${problem}, and keeps one of the worker’s ${this.#concurrency} slots`))
    if (!this.#isPublishing) this.published = this.#publish(session)
    return undefined
  }

  /** How long to put off a job whose earlier attempt, ordered group or schedule still runs here. It grows with that run. */
  delayMsFor({ claim, session }: AttemptDriver): number | undefined {
    if (this.#abandoned.size + this.#ticks.size === 0) return undefined
    const delayMs = (sinceMs: number): number =>
      Math.min(MAX_DELAY_MS, MIN_DELAY_MS + (session.world.clock.monotonicMs() - sinceMs) / 2)
    const group = session.settings.groups?.concurrency === 1 ? claim.about?.value.group : undefined
    const schedule = scheduleOfJob(claim.job.key)
    for (const [{ claim: other }, sinceMs] of this.#abandoned) {
      const isNextTick = schedule !== undefined && scheduleOfJob(other.job.key) === schedule
      const isRelated =
        isNextTick || other.job.key === claim.job.key || (group !== undefined && other.about?.value.group === group)
      if (isRelated) return delayMs(sinceMs)
    }
    const tick =
      schedule === undefined || claim.about?.value.mayOverlap === true ? undefined : this.#ticks.get(schedule)
    return tick && delayMs(tick.sinceMs)
  }

  #followTick(attempt: AttemptDriver): void {
    const { state, session, claim } = attempt
    const schedule = scheduleOfJob(claim.job.key)
    if (schedule === undefined) return
    if (state.handler === 'running') this.#ticks.set(schedule, { attempt, sinceMs: session.world.clock.monotonicMs() })
    else if (this.#ticks.get(schedule)?.attempt === attempt) this.#ticks.delete(schedule)
  }

  #hungIds(): readonly string[] {
    return [...this.#abandoned.keys()].flatMap(({ state, claim }) => (state.handler === 'hung' ? claim.job.key : []))
  }

  /** The key has a lease of its own: a worker whose slots all hang has no claims, and so no other. */
  async #publish({ client, records, world }: Session): Promise<void> {
    this.#isPublishing = true
    const signal = this.#stopping
    let lease: Lease | undefined
    let published = ''
    for (let ids = this.#hungIds(); ids.length > 0 && !signal.aborted; ids = this.#hungIds()) {
      const jobs = ids.slice(0, MAX_PUBLISHED_IDS)
      const record = JSON.stringify({ worker: world.name, concurrency: this.#concurrency, hung: ids.length, jobs })
      try {
        if (lease === undefined || lease.signal.aborted) {
          published = ''
          lease = await client.grantLease(DEFAULT_TTL_SECONDS, { signal })
        }
        if (record !== published) await records.hung.put(leaseName(lease.id), record, { lease, signal })
        published = record
      } catch {
        // The next round retries, and the process has its warning.
      }
      await pause(world, PUBLISH_INTERVAL_MS, signal)
    }
    this.#isPublishing = false
    await lease?.revoke({ timeoutMs: PUBLISH_INTERVAL_MS }).catch(() => undefined)
  }
}
