/**
 * Gets a worker its jobs. A native `take` claims them, and a second transaction starts them: it writes BullMQ's lock
 * and the `active` event. A job that is claimed but not started has no lock, so the stall check frees it.
 */
import type { JobJson } from 'bullmq'
import { EMPTY, toHex } from '../../platform/base/index.ts'
import type { TakenJob, TakeResponse } from '../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import { createBatcher, expected } from '../index.ts'
import { requeueActive } from './attempts.ts'
import type { BackendOptions, Connection } from './connection.ts'
import { readTotals } from './from-index.ts'
import { isStoreFull } from './full-store.ts'
import { keysOf, loadJob, prefetchJobs, rememberIfActive, updateJob, type StoredJob } from './job-store.ts'
import { idAfter, type QueueKeys } from './keys.ts'
import { allowance, countStart, rateOf } from './limiter.ts'
import { toJobJson, type Lock } from './record.ts'
import { promoteDue } from './requeue.ts'
import type { Session, Snapshot, Stored } from './session.ts'
import { readSettings, type Settings } from './settings.ts'
import { countStall } from './stalls.ts'
import { storedOf, transact, type Transaction } from './transaction.ts'

/** BullMQ's tuple: a job and its id, or else how long the limiter blocks and when the next delayed job is due. */
export type Fetched = [job: JobJson | null, id: string | 0, limitedMs: number, dueOn: number]
type Wanted = { readonly token: string; readonly workerName: string | undefined; isAbandoned?: boolean }
type FetchResult = Fetched | { readonly error: unknown }
type Claimed = TakeResponse & { readonly revision: number }

const MAX_TAKEN = 16
const DEFAULT_LOCK_MS = 30_000
/** A start that takes longer has met an outage, and not just load. */
const OUTAGE_MS = 2_000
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
  readonly #connection: Connection
  readonly #session: Session
  readonly #queue: QueueKeys
  readonly #options: BackendOptions
  readonly #fetch: (wanted: Wanted) => Promise<FetchResult>
  #settings: Settings = {}
  #interruption = new AbortController()
  /** When the first delayed job that this worker knows of is due, by the application's clock. */
  #dueOn = Infinity
  /** Whether the last wait has timed out, and BullMQ has not asked for a job since. */
  #hasWaitedInVain = false

  constructor(connection: Connection, queue: QueueKeys, options: BackendOptions) {
    this.#connection = connection
    this.#session = connection.session
    this.#queue = queue
    this.#options = options
    this.#fetch = createBatcher(async (wanted) => this.#fetchAll(wanted), MAX_TAKEN)
    this.#session.delayListeners.add(this.#onDelayed)
  }

  /** A worker that pauses or closes waits for this, so it then gives up if the cluster is down. */
  async fetch(token: string, workerName: string | undefined): Promise<Fetched> {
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
      await requeueActive({ session: this.#session, queue: this.#queue, id: late[1], token, persists: () => false })
    } catch {
      // The stall check frees the job.
    }
  }

  async fetchOrBackOff(token: string, workerName: string | undefined): Promise<Fetched> {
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
    if (interrupted.aborted) return { member: '0', score: Infinity }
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

  close(): void {
    this.interrupt()
    this.#session.delayListeners.delete(this.#onDelayed)
  }

  readonly #onDelayed = (queue: string, dueOn: number): void => {
    if (queue === this.#queue.name) this.#dueOn = Math.min(this.#dueOn, dueOn)
  }

  /** An error reaches only the callers without a job: a started job would otherwise stay locked until it stalls. */
  async #fetchAll(wanted: readonly Wanted[]): Promise<readonly FetchResult[]> {
    const fetched: Fetched[] = []
    const rest = await this.#fill(fetched, wanted).catch((error: unknown) => ({ error }))
    return wanted.map((_, i) => fetched[i] ?? rest)
  }

  /** Appends started jobs to `fetched`, and resolves with the response for the callers that get none. */
  async #fill(fetched: Fetched[], wanted: readonly Wanted[]): Promise<Fetched> {
    const session = this.#session
    await session.synced()
    if (this.#hasWaitedInVain) {
      this.#hasWaitedInVain = false
      if (await this.#isIdle()) return this.#noJob()
    }
    const isWanted = (): boolean => this.#connection.closing === undefined && !wanted.some((one) => one.isAbandoned)
    while (isWanted()) {
      await this.#promoteByOwnClock()
      const allowed = rateOf(this.#settings, this.#options.limiter) && (await this.#allowance())
      if (allowed?.jobs === 0) {
        // Servers promote only in a `take`.
        await promoteDue({ session, queue: this.#queue })
        return [null, 0, allowed.waitMs, 0]
      }
      // The reads above may have waited out an outage.
      if (!isWanted()) break
      const claimed = await this.#take(Math.min(wanted.length - fetched.length, allowed?.jobs ?? Infinity))
      if (claimed.isPreparing) await session.pause(PREPARING_MS)
      else if (claimed.jobs.length > 0) fetched.push(...(await this.#start(claimed, wanted.slice(fetched.length))))
      if (fetched.length === wanted.length) break
      const isLimited = allowed !== undefined && claimed.jobs.length >= allowed.jobs
      if (claimed.isPreparing || claimed.waiting > 0 || isLimited) continue
      const dueOn = claimed.nextDueMs === 0 ? 0 : claimed.nextDueMs - session.skewMs()
      if (this.isPaused) this.#dueOn = await promoteDue({ session, queue: this.#queue })
      else if (session.skewMs() === 0) this.#dueOn = dueOn || Infinity
      return this.#noJob()
    }
    return [null, 0, 0, 0]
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
      const rate = rateOf(this.#settings, this.#options.limiter)
      return rate && allowance(tx, queue, rate.max)
    })
  }

  /** Alone in its transaction, because only such a `take` builds the queue's index. */
  async #take(most: number): Promise<Claimed> {
    // A take that waited out an outage could claim jobs for a worker that has closed meanwhile.
    const { givenClient: client, internals } = this.#session
    const { id: lease } = await this.#connection.lease(this.#queue)
    const mark = toHex(internals.world.random.bytes(6))
    const take = { queue: this.#queue.nameBytes(), lease, mark, most, spare: 0, ttl: 0 }
    const { responses, revision } = await client.txn({ compare: [], success: [{ type: 'take', take }], failure: [] })
    const response = expected(responses[0], 'take').take
    if (!response.isPreparing) this.#settings = (response.settings.length > 0 && jsonObjectIn(response.settings)) || {}
    this.isPaused = this.#settings.paused === true
    return { ...response, revision }
  }

  async #start({ jobs, revision }: Claimed, wanted: readonly Wanted[]): Promise<readonly Fetched[]> {
    const [session, queue] = [this.#session, this.#queue]
    const known = new Map(jobs.flatMap((job) => [...snapshotOf(queue, job, revision)]))
    const claims = jobs.map(({ job }) => ({ queue, id: idAfter(queue.native('jobs'), job?.key ?? EMPTY) }))
    const rate = rateOf(this.#settings, this.#options.limiter)
    const forEachClaimed = async (tx: Transaction, visit: (job: StoredJob) => unknown): Promise<void> => {
      await prefetchJobs(tx, claims)
      for (const { id } of claims) {
        const job = await loadJob(tx, queue, id)
        if (job !== undefined && tx.stored(queue.native('claims', id))?.modRevision === revision) await visit(job)
      }
    }
    const release = (tx: Transaction, { id }: StoredJob): void => tx.delete(queue.native('claims', id))
    let started: StoredJob[] = []
    const startAll = async (tx: Transaction): Promise<void> => {
      started = []
      await forEachClaimed(tx, async (job) => {
        // After a lost response, the job may have been started already.
        const isStarted = job.record.lock?.claim === revision
        if (!isStarted && rate !== undefined && job.record.deferredFailure === undefined) {
          if ((await allowance(tx, queue, rate.max)).jobs === 0) return release(tx, job)
          await countStart(tx, queue, rate)
        }
        started.push(isStarted ? job : await this.#lock(tx, job, wanted[started.length] as Wanted, revision))
      })
    }
    const { lockDuration = DEFAULT_LOCK_MS } = this.#options
    const renewAll = async (tx: Transaction): Promise<void> => {
      started = []
      await forEachClaimed(tx, (job) => {
        // Others may have stalled meanwhile, and each caller must get the lock with its own token.
        const { token } = wanted[started.length] as Wanted
        const lock = { token, claim: revision, untilMs: session.clusterMs() + lockDuration }
        started.push(updateJob(tx, job, { ...job.record, lock, processedOn: session.nowMs() }))
        rememberIfActive(tx, queue, job.id)
      })
    }
    const persists = (): boolean => !this.#interruption.signal.aborted
    try {
      const sentMs = session.clusterMs()
      await transact(session, startAll, { known, persists })
      // A write that has waited out an outage has a lock from before it.
      if (session.clusterMs() - sentMs > Math.max(lockDuration / 2, OUTAGE_MS))
        await transact(session, renewAll, { persists })
    } catch (error) {
      // A start that the limiter has not counted could exceed the rate.
      if (!isStoreFull(error) || rate !== undefined) {
        // If this fails too, the stall check frees the jobs.
        await transact(session, async (tx) => forEachClaimed(tx, (job) => release(tx, job))).catch(() => undefined)
        throw error
      }
      for (const { id, record } of started) session.unwrittenLocks.set(queue.native('jobs', id), record.lock as Lock)
    }
    return started.map(({ id, record }) => {
      // BullMQ's worker compares this time with its own clock to decide when to renew the lock.
      const processedOn = (record.processedOn ?? 0) - session.correctionMs()
      return [toJobJson(id, 'active', { ...record, processedOn }), id, 0, 0]
    })
  }

  async #lock(tx: Transaction, claimed: StoredJob, { token, workerName }: Wanted, claim: number): Promise<StoredJob> {
    const [session, queue, jobId] = [this.#session, this.#queue, claimed.id]
    const { lockDuration = DEFAULT_LOCK_MS } = this.#options
    let { record } = claimed
    if (record.lock !== undefined) {
      // The lease of the job's last worker expired before any stall check came.
      record = await countStall(tx, claimed, this.#options)
      tx.afterCommit(() => this.#options.skipStalledCheck === true || this.stalled.push(jobId))
    }
    if (record.dueOn !== undefined) {
      record = { ...record, delay: 0, dueOn: undefined }
      tx.emit(queue, { event: 'waiting', jobId, prev: 'delayed' })
    }
    const job = updateJob(tx, claimed, {
      ...record,
      lock: { token, claim, untilMs: session.clusterMs() + lockDuration },
      processedOn: session.nowMs(),
      processedBy: workerName ?? record.processedBy,
      attemptsStarted: (record.attemptsStarted ?? 0) + 1,
    })
    tx.emit(queue, { event: 'active', jobId, prev: 'waiting' })
    rememberIfActive(tx, queue, jobId)
    return job
  }
}

/** The keys of a job that a `take` has just claimed. */
function snapshotOf(queue: QueueKeys, { job, about }: TakenJob, revision: number): Snapshot {
  const id = idAfter(queue.native('jobs'), job?.key ?? EMPTY)
  return new Map<string, Stored | undefined>([
    ...keysOf(queue, id).map((key) => [key, undefined] as const),
    [queue.native('jobs', id), job && storedOf(job)],
    [queue.native('about', id), about && storedOf(about)],
    [queue.native('claims', id), { value: '', modRevision: revision, version: 1 }],
  ])
}
