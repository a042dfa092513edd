/**
 * Gets a worker its jobs: a native `take` claims them, and `starter.ts` starts them. The take for a slot whose job has
 * completed is part of that job's transaction (`group-commit.ts`).
 */
import type { JobJson } from 'bullmq'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import { createBatcher, type Lease } from '../index.ts'
import { requeueActive } from './attempts.ts'
import type { BackendOptions, Connection } from './connection.ts'
import { readTotals } from './from-index.ts'
import { takeAlone, takeInGroup } from './group-commit.ts'
import type { QueueKeys } from './keys.ts'
import { allowance, rateOf } from './limiter.ts'
import { promoteDue } from './requeue.ts'
import { RunningJobs } from './running-jobs.ts'
import type { Session } from './session.ts'
import { readSettings, type Rate, type Settings } from './settings.ts'
import { workerIdIn } from './start-marks.ts'
import { Starter, type Slot, type StartedJob } from './starter.ts'
import { MAX_TAKEN, type Claimed, type Demand } from './takes.ts'
import { transact } from './transaction.ts'

/** BullMQ's tuple: a job and its id, or else how long the limiter blocks and when the next delayed job is due. */
export type Fetched = [job: JobJson | null, id: string | 0, limitedMs: number, dueOn: number]
type Wanted = Slot & { isAbandoned?: boolean }
type FetchResult = Fetched | { readonly error: unknown }

const PREPARING_MS = 20
/** BullMQ's worker asks again at once after an error. */
const AFTER_ERROR_MS = 1_000
/** How often a wait looks at the application's clock while that differs from the cluster's. */
const CLOCK_POLL_MS = 50

export class Fetcher {
  /** Whether the last `take` found the queue paused. */
  isPaused = false
  /** The jobs that were found to have lost their worker, until a stall check reports them. */
  readonly stalled: string[] = []
  readonly running: RunningJobs
  readonly #connection: Connection
  readonly #session: Session
  readonly #queue: QueueKeys
  readonly #options: BackendOptions
  readonly #fetch: (wanted: Wanted) => Promise<FetchResult>
  readonly #starter: Starter
  #settings: Settings = {}
  /** The lease of the last `take`. Undefined while the queue's index may be incomplete, which only a lone take builds. */
  #lease: Lease | undefined
  /** Whether a `take` of this turn has left no job waiting. */
  #hasEmptied = false
  #interruption = new AbortController()
  /** When the first delayed job that this worker knows of is due, by the application's clock. */
  #dueOn = Infinity
  /** Whether the last wait has timed out, and BullMQ has not asked for a job since. */
  #hasWaitedInVain = false
  #isRetired = false

  constructor(connection: Connection, queue: QueueKeys, options: BackendOptions) {
    this.#connection = connection
    this.#session = connection.session
    this.#queue = queue
    this.#options = options
    this.running = new RunningJobs({ session: connection.session, queue })
    this.#fetch = createBatcher(async (wanted) => this.#fetchAll(wanted), MAX_TAKEN)
    this.#starter = new Starter(
      { session: this.#session, queue },
      {
        options,
        rate: () => this.#rate(),
        persists: () => !this.#interruption.signal.aborted,
        onStalled: (id) => void (options.skipStalledCheck === true || this.stalled.push(id)),
      },
    )
    this.#session.delayListeners.add(this.#onDelayed)
  }

  /** A worker that pauses or closes waits for this, so it then gives up if the cluster is down. */
  async fetch(token: string, workerName: string | undefined): Promise<Fetched> {
    if (this.#isRetired) return [null, 0, 0, 0]
    const { outages, internals } = this.#session
    const wanted: Wanted = { token, workerName }
    const fetching = this.#fetch(wanted)
    const { signal } = this.#interruption
    const outcome = await new Promise<FetchResult | undefined>((resolve, reject) => {
      const onInterrupted = (): void => void outages.unlessDown(this.#queue.settings(), fetching).then(resolve, reject)
      if (signal.aborted) onInterrupted()
      fetching.finally(internals.world.signals.on(signal, onInterrupted)).then(resolve, reject)
    })
    wanted.isAbandoned = outcome === undefined
    if (wanted.isAbandoned) void this.#requeueLate(fetching, token)
    if (outcome !== undefined && 'error' in outcome) throw outcome.error
    return outcome ?? [null, 0, 0, 0]
  }

  /** A job that starts after its worker has given up would stall without having run. */
  async #requeueLate(fetching: Promise<FetchResult>, token: string): Promise<void> {
    try {
      const late = await fetching
      if ('error' in late || late[1] === 0) return
      this.running.delete(late[1])
      await requeueActive({ session: this.#session, queue: this.#queue, id: late[1], token, persists: () => false })
    } catch {
      // The stall check frees the job.
    }
  }

  /** The take that a completion can include for its slot. Undefined if a fetch needs other steps first. */
  demandFor(token: string): Demand | undefined {
    const session = this.#session
    if (this.#isRetired) return undefined
    if (this.#lease?.signal.aborted !== false || this.#interruption.signal.aborted) return undefined
    if (this.#rate() !== undefined || session.skewMs() !== 0 || this.#dueOn <= session.nowMs()) return undefined
    return this.#demand(this.#lease, 1, workerIdIn(token))
  }

  /** Like `fetch`, after the take of `demandFor`. */
  async fetchClaimed(claimed: Claimed, token: string, workerName: string | undefined): Promise<Fetched> {
    this.#note(claimed)
    if (this.#connection.closing !== undefined || this.#isRetired) {
      await this.#starter.release(claimed)
      return [null, 0, 0, 0]
    }
    const [taken] = claimed.jobs
    const started = taken && (await this.#starter.start(taken, claimed, { token, workerName }))
    if (started !== undefined) return this.#handOver(started, token)
    const isEmpty = taken === undefined && !claimed.isPreparing && claimed.waiting === 0
    return isEmpty ? this.#afterLastJob(claimed) : this.fetch(token, workerName)
  }

  async fetchOrBackOff(token: string, workerName: string | undefined): Promise<Fetched> {
    // A worker with a free slot asks for a second job before it runs the first.
    if (this.#hasEmptied) {
      this.#hasEmptied = false
      return this.#noJob()
    }
    try {
      return await this.fetch(token, workerName)
    } catch (error) {
      await this.#session.pause(AFTER_ERROR_MS, this.#interruption.signal)
      if (this.#connection.closing !== undefined) return [null, 0, 0, 0]
      throw error
    }
  }

  /** Resolves with the time from which a fetch is worthwhile, or null after the timeout. */
  async wait(timeoutMs: number): Promise<{ member: string; score: number } | null> {
    const session = this.#session
    const { awaitJob, world } = session.internals
    const interrupted = this.#interruption.signal
    this.#hasEmptied = false
    if (this.#isRetired && !interrupted.aborted) await new Promise<void>((wake) => world.signals.on(interrupted, wake))
    if (interrupted.aborted) return { member: '0', score: this.#interruption.signal.aborted ? Infinity : 0 }
    const over = new AbortController()
    const unsubscribe = world.signals.on(interrupted, () => over.abort())
    const untilMs = world.clock.monotonicMs() + timeoutMs
    const isDue = (): boolean => (this.isPaused || session.skewMs() !== 0) && this.#dueOn <= session.nowMs()
    const watchClock = async (): Promise<boolean> => {
      for (let leftMs = timeoutMs; leftMs > 0 && !over.signal.aborted; leftMs = untilMs - world.clock.monotonicMs()) {
        if (isDue()) return true
        const mustPoll = this.isPaused || session.skewMs() !== 0 || this.#dueOn !== Infinity
        await session.pause(mustPoll ? Math.min(leftMs, CLOCK_POLL_MS) : leftMs, over.signal)
        if (session.internals.closed.aborted) break
      }
      return false
    }
    try {
      const mayHaveJob = await Promise.race([
        awaitJob(this.#queue.nameBytes(), over.signal).then(() => true),
        watchClock(),
      ])
      if (interrupted.aborted) return { member: '0', score: Infinity }
      this.#hasWaitedInVain = !mayHaveJob
      return mayHaveJob ? { member: '0', score: 0 } : null
    } finally {
      unsubscribe()
      over.abort()
    }
  }

  interrupt(): void {
    this.#interruption.abort()
  }

  resume(): void {
    if (this.#interruption.signal.aborted) this.#interruption = new AbortController()
  }

  /** A retired worker takes no jobs: before `skein.start()`, or after a hot reload. A back end cannot close it. */
  setRetired(isRetired: boolean): void {
    this.#isRetired = isRetired
    if (this.#interruption.signal.aborted) return
    // The current wait would use up a wake-up that the successor needs.
    this.interrupt()
    this.resume()
  }

  close(): void {
    this.interrupt()
    this.#session.delayListeners.delete(this.#onDelayed)
  }

  readonly #onDelayed = (queue: string, dueOn: number): void => {
    if (queue === this.#queue.name) this.#dueOn = Math.min(this.#dueOn, dueOn)
  }

  /** An error reaches only the callers without a job: a started job would otherwise stay locked until it stalls. */
  async #fetchAll(wanted: readonly Wanted[]): Promise<readonly FetchResult[]> {
    const fetched = new Map<Wanted, Fetched>()
    const rest = await this.#fill(fetched, wanted).catch((error: unknown) => ({ error }))
    return wanted.map((one) => fetched.get(one) ?? rest)
  }

  /** Adds started jobs to `fetched`, and resolves with the response for the callers that get none. */
  async #fill(fetched: Map<Wanted, Fetched>, wanted: readonly Wanted[]): Promise<Fetched> {
    const session = this.#session
    await session.synced()
    if (this.#hasWaitedInVain) {
      this.#hasWaitedInVain = false
      if (await this.#isIdle()) return this.#noJob()
    }
    const isWanted = (): boolean => this.#connection.closing === undefined && !wanted.some((one) => one.isAbandoned)
    while (isWanted()) {
      await this.#promoteByOwnClock()
      const allowed = this.#rate() && (await this.#allowance())
      if (allowed?.jobs === 0) {
        // Servers promote only in a `take`.
        await promoteDue({ session, queue: this.#queue })
        return [null, 0, allowed.waitMs, 0]
      }
      // The reads above may have waited out an outage.
      if (!isWanted()) break
      const slots = wanted.filter((one) => !fetched.has(one)).slice(0, allowed?.jobs)
      const claimed = await this.#take(slots)
      if (this.#isRetired) {
        await this.#starter.release(claimed)
        break
      }
      if (claimed.isPreparing) await session.pause(PREPARING_MS)
      await this.#startAll(claimed, slots, fetched)
      if (fetched.size === wanted.length) {
        if (claimed.mayDefer && claimed.waiting === 0 && this.#rate() === undefined) this.#noteEmptied(claimed)
        break
      }
      const isLimited = allowed !== undefined && claimed.jobs.length >= allowed.jobs
      if (claimed.isPreparing || claimed.waiting > 0 || isLimited) continue
      return this.#afterLastJob(claimed)
    }
    return [null, 0, 0, 0]
  }

  async #startAll(claimed: Claimed, slots: readonly Wanted[], fetched: Map<Wanted, Fetched>): Promise<void> {
    const starts = claimed.jobs.map(async (taken, i) => {
      const slot = slots[i] as Wanted
      const started = await this.#starter.start(taken, claimed, slot)
      if (started !== undefined) fetched.set(slot, this.#handOver(started, slot.token))
    })
    for (const outcome of await Promise.allSettled(starts)) if (outcome.status === 'rejected') throw outcome.reason
  }

  async #afterLastJob(claimed: Claimed): Promise<Fetched> {
    if (this.isPaused) this.#dueOn = await promoteDue({ session: this.#session, queue: this.#queue })
    else this.#noteNextDue(claimed)
    return this.#noJob()
  }

  #noteEmptied(claimed: Claimed): void {
    this.#noteNextDue(claimed)
    this.#hasEmptied = true
    this.#session.internals.world.clock.setTimer(0, () => (this.#hasEmptied = false))
  }

  #noteNextDue({ nextDueMs }: Claimed): void {
    if (this.#session.skewMs() === 0) this.#dueOn = nextDueMs || Infinity
  }

  #rate(): Rate | undefined {
    return rateOf(this.#settings, this.#options.limiter)
  }

  #handOver({ id, json }: StartedJob, token: string): Fetched {
    this.running.add(id, token)
    return [json, id, 0, 0]
  }

  #noJob(): Fetched {
    return [null, 0, 0, this.#dueOn === Infinity ? 0 : this.#dueOn - this.#session.correctionMs()]
  }

  /** Finds out by reading that a `take`, which is a log entry, would get nothing. */
  async #isIdle(): Promise<boolean> {
    const bound = { session: this.#session, queue: this.#queue }
    let totals = await readTotals(bound)
    if (totals === undefined) return false
    if (totals.delayed > 0 || this.#dueOn !== Infinity) {
      await this.#promoteDue()
      totals = await readTotals(bound)
    }
    const settings = await transact(bound.session, async (tx) => readSettings(tx, bound.queue))
    this.isPaused = settings.paused === true
    return this.isPaused || totals?.waiting === 0
  }

  /** Servers promote by the cluster's clock, and not in a paused queue. BullMQ promotes by the worker's clock. */
  async #promoteByOwnClock(): Promise<void> {
    const session = this.#session
    if (session.skewMs() !== 0 || this.#dueOn <= session.nowMs()) await this.#promoteDue()
  }

  async #promoteDue(): Promise<void> {
    const before = this.#dueOn
    const nextDueOn = await promoteDue({ session: this.#session, queue: this.#queue })
    // This client may have delayed another job meanwhile.
    this.#dueOn = this.#dueOn === before ? nextDueOn : Math.min(this.#dueOn, nextDueOn)
  }

  /** Reads the settings too: a worker that is blocked does not take, and would not see a limit raised. */
  async #allowance(): Promise<Awaited<ReturnType<typeof allowance>> | undefined> {
    const queue = this.#queue
    return transact(this.#session, async (tx) => {
      await tx.read([queue.settings(), queue.single('limiter')])
      this.#settings = (await tx.get<Settings>(queue.settings())) ?? {}
      const rate = this.#rate()
      return rate && allowance(tx, queue, rate.max)
    })
  }

  async #take(slots: readonly Slot[]): Promise<Claimed> {
    const lease = await this.#connection.lease(this.#queue)
    const workerIds = new Set(slots.map(({ token }) => workerIdIn(token)))
    const [workerId] = workerIds.size === 1 && this.#rate() === undefined ? workerIds : []
    const take = this.#lease === undefined ? takeAlone : takeInGroup
    const claimed = await take(this.#session, this.#demand(lease, slots.length, workerId))
    this.#lease = lease
    this.#note(claimed)
    return claimed
  }

  #demand({ id: lease }: Lease, most: number, workerId: string | undefined): Demand {
    return { queue: this.#queue, lease, most, lockMs: this.#starter.lockMs, workerId }
  }

  #note({ isPreparing, settings, jobs, waiting }: Claimed): void {
    if (!isPreparing) this.#settings = (settings.length > 0 && jsonObjectIn(settings)) || {}
    this.isPaused = this.#settings.paused === true
    if (isPreparing || (jobs.length === 0 && waiting > 0)) this.#lease = undefined
  }
}
