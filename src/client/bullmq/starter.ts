/**
 * Starts the jobs that a worker has claimed. A start is BullMQ's lock and the `active` event. That of a job's first
 * attempt is deferred if it can be (`start-marks.ts`), and any other is written before the job runs.
 */
import type { JobJson } from 'bullmq'
import { EMPTY, isStoreFull } from '../../platform/base/index.ts'
import type { TakenJob } from '../../protocol/etcd/index.ts'
import { createBatcher } from '../index.ts'
import type { BackendOptions } from './connection.ts'
import { changeInGroup } from './group-commit.ts'
import { hasLostFirstAttempt, keysOf, loadJob, prefetchJobs, rememberIfActive, updateJob } from './job-store.ts'
import { withoutDeferredStart, type StoredJob } from './job-store.ts'
import { idAfter, type QueueKeys } from './keys.ts'
import { allowance, countStart } from './limiter.ts'
import { parseRecord, toJobJson, type JobRecord, type Lock } from './record.ts'
import type { BoundQueue, Snapshot, Stored } from './session.ts'
import type { Rate } from './settings.ts'
import { countStall } from './stalls.ts'
import { withStart, type Start } from './start-marks.ts'
import { MAX_TAKEN, OUTAGE_MS, releaseClaims, type Claim, type Claimed } from './takes.ts'
import { storedOf, transact, type Transaction } from './transaction.ts'

/** One of a worker's places for a job. */
export type Slot = { readonly token: string; readonly workerName: string | undefined }
export type StartedJob = { readonly id: string; readonly json: JobJson }
export type StarterHost = {
  readonly options: BackendOptions
  readonly rate: () => Rate | undefined
  /** Whether to wait out an outage. */
  readonly persists: () => boolean
  readonly onStalled: (id: string) => void
}

type Starting = Claim & { readonly slot: Slot; readonly known: Snapshot }
type Deferred = { readonly id: string; readonly start: Start; readonly dueMs: number }

const DEFAULT_LOCK_MS = 30_000
/** A job that completes within this time has its start written with its completion. */
const DEFERRED_MS = 50

export class Starter {
  readonly lockMs: number
  readonly #bound: BoundQueue
  readonly #host: StarterHost
  readonly #write = createBatcher(async (jobs: readonly Starting[]) => this.#writeAll(jobs), MAX_TAKEN)
  /** Oldest first. Most have been written by the time that they are due. */
  #deferred: Deferred[] = []

  constructor(bound: BoundQueue, host: StarterHost) {
    this.#bound = bound
    this.#host = host
    this.lockMs = host.options.lockDuration ?? DEFAULT_LOCK_MS
  }

  /** Resolves with undefined if the claim is gone, or the rate limit has made the worker release it. */
  async start(taken: TakenJob, { revision, mayDefer }: Claimed, slot: Slot): Promise<StartedJob | undefined> {
    const { session, queue } = this.#bound
    const id = idOf(queue, taken)
    const starting = { id, revision, slot, known: snapshotOf(queue, id, taken, revision) }
    // Servers record the loss of a claim only for a job without metadata.
    const isDeferrable = mayDefer && taken.about === undefined && this.#host.rate() === undefined
    const record = (isDeferrable ? this.#defer(starting) : undefined) ?? (await this.#write(starting))
    if (record === undefined) return undefined
    // BullMQ's worker compares this time with its own clock to decide when to renew the lock.
    const processedOn = (record.processedOn ?? 0) - session.correctionMs()
    return { id, json: { ...toJobJson(id, 'active', record), processedOn } }
  }

  async release({ jobs, revision }: Claimed): Promise<void> {
    const claims = jobs.map((taken) => ({ id: idOf(this.#bound.queue, taken), revision }))
    await releaseClaims(this.#bound, claims)
  }

  #startOf({ revision, slot: { token, workerName } }: Starting): Start {
    const { session } = this.#bound
    const lock = { token, claim: revision, untilMs: session.clusterMs() + this.lockMs }
    return { lock, processedOn: session.nowMs(), processedBy: workerName }
  }

  #defer(starting: Starting): JobRecord | undefined {
    const { session, queue } = this.#bound
    const { id, known } = starting
    const key = queue.native('jobs', id)
    const record = parseRecord(known.get(key)?.value ?? '')
    if (record.lock !== undefined) return undefined
    const start = this.#startOf(starting)
    session.activeJobs.set(key, known)
    session.deferredStarts.set(key, start)
    const dueMs = session.internals.world.clock.monotonicMs() + DEFERRED_MS
    if (this.#deferred.push({ id, start, dueMs }) === 1) void this.#writeWhenDue()
    return withStart(record, start)
  }

  async #writeWhenDue(): Promise<void> {
    const { session } = this.#bound
    const { world, closed } = session.internals
    for (let first = this.#deferred[0]; first !== undefined && !closed.aborted; first = this.#deferred[0]) {
      await session.pause(Math.max(0, first.dueMs - world.clock.monotonicMs()))
      const nowMs = world.clock.monotonicMs()
      const unwritten = this.#deferred.filter((one) => this.#isUnwritten(one))
      this.#deferred = unwritten.filter(({ dueMs }) => dueMs > nowMs)
      for (const one of unwritten) if (one.dueMs <= nowMs) void this.#writeDeferred(one)
    }
  }

  #isUnwritten({ id, start }: Deferred): boolean {
    return this.#bound.session.deferredStarts.get(this.#bound.queue.native('jobs', id)) === start
  }

  /** Never rejects: the claim's mark still locks the job, and the job's next write includes the start. */
  async #writeDeferred(deferred: Deferred): Promise<void> {
    const { session, queue } = this.#bound
    const { id, start } = deferred
    const key = queue.native('jobs', id)
    const write = async (tx: Transaction): Promise<void> => {
      const job = await loadJob(tx, queue, id)
      if (job?.isStartDeferred === true && job.record.lock?.claim === start.lock.claim) updateJob(tx, job, {})
    }
    // The job's completion may be under way.
    await session.settled(key)
    if (!this.#isUnwritten(deferred)) return
    await changeInGroup(this.#bound, id, write, { persists: () => false, mayJoin: () => true }).catch(() => undefined)
    if (this.#isUnwritten(deferred)) session.deferredStarts.delete(key)
  }

  /** Resolves with the record of each job that has started. */
  async #writeAll(jobs: readonly Starting[]): Promise<readonly (JobRecord | undefined)[]> {
    const { session, queue } = this.#bound
    const { persists } = this.#host
    const rate = this.#host.rate()
    const started = new Map<Starting, JobRecord>()
    type Visit = (tx: Transaction, job: StoredJob, starting: Starting) => Promise<StoredJob | undefined> | StoredJob
    const forEachClaimed = (visit: Visit) => async (tx: Transaction) => {
      started.clear()
      await prefetchJobs(
        tx,
        jobs.map(({ id }) => ({ queue, id })),
      )
      for (const starting of jobs) {
        const { id, revision } = starting
        const job = await loadJob(tx, queue, id)
        if (job === undefined || tx.stored(queue.native('claims', id))?.modRevision !== revision) continue
        const locked = await visit(tx, withoutDeferredStart(tx, job), starting)
        if (locked !== undefined) started.set(starting, locked.record)
        rememberIfActive(tx, queue, id)
      }
    }
    const start: Visit = async (tx, job, starting) => {
      // After a lost response, the job may have been started already.
      if (job.record.lock?.claim === starting.revision) return job
      if (rate !== undefined && job.record.deferredFailure === undefined) {
        if ((await allowance(tx, queue, rate.max)).jobs === 0) {
          tx.delete(queue.native('claims', job.id))
          return undefined
        }
        await countStart(tx, queue, rate)
      }
      return this.#lock(tx, job, starting)
    }
    const renew: Visit = (tx, job, starting) => {
      const { lock, processedOn } = this.#startOf(starting)
      return updateJob(tx, job, { lock, processedOn })
    }
    try {
      const sentMs = session.clusterMs()
      const known = new Map(jobs.flatMap((one) => [...one.known]))
      await transact(session, forEachClaimed(start), { known, persists, isClaimed: rate !== undefined })
      // A write that has waited out an outage has a lock from before it.
      if (session.clusterMs() - sentMs > Math.max(this.lockMs / 2, OUTAGE_MS))
        await transact(session, forEachClaimed(renew), { persists })
    } catch (error) {
      // A start that the limiter has not counted could exceed the rate.
      if (!isStoreFull(error) || rate !== undefined) {
        // If this fails too, the stall check frees the jobs.
        await releaseClaims(this.#bound, jobs).catch(() => undefined)
        throw error
      }
      for (const [{ id }, { lock }] of started) session.unwrittenLocks.set(queue.native('jobs', id), lock as Lock)
    }
    return jobs.map((one) => started.get(one))
  }

  async #lock(tx: Transaction, claimed: StoredJob, starting: Starting): Promise<StoredJob> {
    const { queue, id: jobId } = claimed
    const { options, onStalled } = this.#host
    let { record } = claimed
    const hasLostDeferredStart = hasLostFirstAttempt(tx, claimed)
    if (hasLostDeferredStart) {
      record = { ...record, attemptsStarted: 1 }
      tx.emit(queue, { event: 'active', jobId, prev: 'waiting' })
    }
    if (hasLostDeferredStart || record.lock !== undefined) {
      // The lease of the job's last worker expired before any stall check came.
      record = await countStall(tx, { ...claimed, record }, options)
      tx.afterCommit(() => onStalled(jobId))
    }
    if (record.dueOn !== undefined) {
      record = { ...record, delay: 0, dueOn: undefined }
      tx.emit(queue, { event: 'waiting', jobId, prev: 'delayed' })
    }
    tx.emit(queue, { event: 'active', jobId, prev: 'waiting' })
    return updateJob(tx, claimed, withStart(record, this.#startOf(starting)))
  }
}

const idOf = (queue: QueueKeys, { job }: TakenJob): string => idAfter(queue.native('jobs'), job?.key ?? EMPTY)

/** The keys of a job that a `take` has just claimed. */
function snapshotOf(queue: QueueKeys, id: string, { job, about }: TakenJob, revision: number): Snapshot {
  const snapshot = new Map<string, Stored | undefined>()
  for (const key of keysOf(queue, id)) snapshot.set(key, undefined)
  return snapshot
    .set(queue.native('jobs', id), job && storedOf(job))
    .set(queue.native('about', id), about && storedOf(about))
    .set(queue.native('claims', id), { value: '', modRevision: revision, version: 1 })
}
