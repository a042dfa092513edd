/** BullMQ's `IQueueBackend`: the calls that write. Each translates its arguments, and delegates to one function. */
import type { IQueueBackend, JobJson, JobProgress, JobsOptions, KeepJobs, MoveToDelayedOpts } from 'bullmq'
import type { MoveToWaitingChildrenOpts, RetryJobOpts, RetryOptions } from 'bullmq'
import { refuse } from '../../platform/base/index.ts'
import { addJob, checkDelay, checkSize, type Addition } from './add.ts'
import { Aftermath } from './aftermath.ts'
import { ANY_TOKEN, awaitChildren, delayJob, finishJob, requeueActive, retryAtOnce } from './attempts.ts'
import type { Attempt, FailureFields, Outcome } from './attempts.ts'
import { EVENTS_HINT } from './backend-core.ts'
import { BackendReads, stateNamed } from './backend-reads.ts'
import { addBulk, addFlow } from './bulk.ts'
import { Connection, type BackendOptions, type BackendRole, type ConnectingHost } from './connection.ts'
import { removeHolder } from './deduplication.ts'
import type { Fetched } from './fetcher.ts'
import { skipIfFull } from './full-store.ts'
import { finishInterrupted } from './interrupted.ts'
import { QueueKeys } from './keys.ts'
import { blockFor, removeWindow, windowTtlMs } from './limiter.ts'
import { clearLogs } from './logs.ts'
import { numeric, withNumbers } from './numbers.ts'
import { newRecord } from './record.ts'
import {
  clean,
  drain,
  obliterate,
  removeDependency,
  removeJob,
  removeOrphans,
  removePendingChildren,
} from './removal.ts'
import type { Report } from './reports.ts'
import {
  changeDelay,
  changePriority,
  promoteDue,
  promoteJob,
  promoteMany,
  retryFinished,
  retryMany,
} from './requeue.ts'
import { retentionOf, type Retention } from './retention.ts'
import { advanceScheduler, removeScheduler, upsertScheduler, type Tick } from './schedulers.ts'
import type { BoundQueue } from './session.ts'
import { changeMeta, setPaused } from './settings.ts'
import { checkStalls, extendLock } from './stalls.ts'
import type { Claimed } from './takes.ts'
import { transact } from './transaction.ts'

/** The back end that `createSkeinBackend` returns. */
export type SkeinBackend = IQueueBackend

type Named = { readonly id?: string }
type Arguments<Method extends keyof IQueueBackend> = IQueueBackend[Method] extends (...args: infer List) => unknown
  ? List
  : never
type Removal = boolean | number | KeepJobs | undefined
type FinishResult = { result: Fetched | []; finishedOn: number }

export function openBackend(
  host: ConnectingHost,
  name: string,
  given: BackendOptions,
  role: BackendRole,
): SkeinBackend {
  const options = {
    ...withNumbers(given, ['lockDuration']),
    ...(given.limiter && { limiter: withNumbers(given.limiter, ['max', 'duration']) }),
    ...(given.metrics && { metrics: withNumbers(given.metrics, ['maxDataPoints']) }),
  }
  const connection = new Connection(host, options)
  if (options.streams?.events?.maxLen !== undefined)
    connection.session.warn('unimplemented', `BullMQ's option streams.events.maxLen has no effect. ${EVENTS_HINT}`)
  return new Backend({ connection, name, options, role })
}

/** The keys by which an addition is ordered among other calls. */
function orderKeysOf({ queue, id, isUnique, record: { deduplicationId } }: Addition): readonly string[] {
  const keys = id === undefined || isUnique ? [] : [queue.native('jobs', id)]
  return deduplicationId === undefined ? keys : [...keys, queue.own('deduplication', deduplicationId)]
}

const additionOf = (queue: QueueKeys, job: JobJson, jobId: string | number | undefined): Addition => ({
  queue,
  id: jobId ? String(jobId) : undefined,
  record: newRecord(job),
})

class Backend extends BackendReads implements IQueueBackend {
  readonly #aftermath = new Aftermath(this.bound, this.setup.options.metrics?.maxDataPoints)
  readonly #persists = (): boolean => this.closing === undefined

  forQueue(queueName: string, prefix?: string): IQueueBackend {
    const { connection, options } = this.setup
    const named = { ...options, ...(prefix && { prefix }) }
    return new Backend({ connection, name: queueName, options: named, role: { isSibling: true } })
  }

  async addJob(job: JobJson, jobId: string): Promise<string> {
    const addition = additionOf(this.bound.queue, job, jobId)
    const { order } = this.setup.connection
    return this.call(async ({ session }) => order.add(orderKeysOf(addition), async () => addJob(session, addition)))
  }

  async addJobs(
    entries: { job: JobJson; jobId: string }[],
    onJobAdded?: (index: number, id: string) => void,
  ): Promise<string[]> {
    const additions = entries.map(({ job, jobId }) => additionOf(this.bound.queue, job, jobId))
    return this.callOn(additions.flatMap(orderKeysOf), async (bound) => addBulk(bound, additions, onJobAdded))
  }

  async addFlow(...[entries]: Arguments<'addFlow'>): Promise<[Error | null, string | number][]> {
    const additions = entries.map(({ prefix, queueName, jobData, jobId, parentKeyOpts }) => ({
      queue: new QueueKeys(`${prefix}:${queueName}`),
      id: jobId,
      record: newRecord(jobData),
      isUnique: jobData.opts.jobId !== jobId,
      waitsForChildren: parentKeyOpts.addToWaitingChildren === true,
    }))
    return (await this.callOn(additions.flatMap(orderKeysOf), async ({ session }) => addFlow(session, additions))).map(
      (result) => [null, result],
    )
  }

  async addJobScheduler(
    ...[id, nextMs, data, opts, repeat, jobOptions]: Arguments<'addJobScheduler'>
  ): Promise<[string, number]> {
    const template = { data: JSON.parse(data) as unknown, opts }
    return this.onScheduler(id, async (bound) =>
      upsertScheduler(bound, { ...this.#tick(id, nextMs, jobOptions), repeat, template }),
    )
  }

  async updateJobSchedulerNextMillis(
    id: string,
    nextMs: number,
    _data: string,
    jobOptions: JobsOptions,
    producerId?: string,
  ): Promise<string | null> {
    return this.onScheduler(id, async (bound) =>
      advanceScheduler(bound, this.#tick(id, nextMs, jobOptions), producerId, this.#persists),
    )
  }

  async removeJobScheduler(id: string): Promise<number> {
    return (await this.onScheduler(id, async (bound) => removeScheduler(bound, id))) ? 0 : 1
  }

  async moveToActive(token: string, name?: string): Promise<Fetched> {
    return this.call(async () => this.fetcher().fetchOrBackOff(token, name))
  }

  async moveToCompleted(
    { id }: Named,
    returnvalue: unknown,
    removal: Removal,
    token: string,
    fetchNext: boolean,
  ): Promise<FinishResult> {
    const retention = retentionOf(removal, this.setup.options.removeOnComplete)
    return this.#finish(this.#attempt(id, token), { state: 'completed', returnvalue }, retention, fetchNext)
  }

  async moveToFailed(
    ...[{ id }, failedReason, removal, token, fetchNext, fields]: Arguments<'moveToFailed'>
  ): Promise<FinishResult> {
    const retention = retentionOf(removal, this.setup.options.removeOnFail)
    const failure = { ...(fields as FailureFields | undefined), failedReason }
    return this.#finish(this.#attempt(id, token), { state: 'failed', failure }, retention, fetchNext)
  }

  async moveToDelayed(
    id: string,
    fromMs: number,
    givenDelay: number,
    token: string = ANY_TOKEN,
    opts: MoveToDelayedOpts = {},
  ): Promise<Fetched | []> {
    const delay = numeric('the delay', givenDelay)
    checkDelay(delay)
    const failure = opts.skipAttempt ? undefined : (opts.fieldsToUpdate ?? {})
    return this.onJob(id, async () => {
      await this.#ending(id, delayJob(this.#attempt(id, token), Math.max(0, delay), fromMs, failure))
      const next: Fetched | [] = opts.fetchNext ? await this.#fetchNext(token) : []
      return next[0] ? next : []
    })
  }

  async moveToWaitingChildren(id: string, token: string, opts: MoveToWaitingChildrenOpts = {}): Promise<boolean> {
    const isWaiting = await this.onJob(id, async () => awaitChildren(this.#attempt(id, token), opts.child))
    if (isWaiting) this.fetcher().running.delete(id)
    return isWaiting
  }

  async moveJobFromActiveToWait(id: string, token: string = ANY_TOKEN): Promise<number> {
    return this.onJob(id, async (bound) => {
      await this.#ending(id, requeueActive(this.#attempt(id, token)))
      return Math.max(0, (await windowTtlMs(bound).catch(this.#report)) ?? 0)
    })
  }

  async retryJob(id: string, lifo: boolean, token: string = ANY_TOKEN, opts: RetryJobOpts = {}): Promise<void> {
    return this.onJob(id, async (bound) => {
      // Delayed jobs that are due already come before the retry.
      await promoteDue(bound).catch(this.#report)
      await this.#ending(id, retryAtOnce(this.#attempt(id, token), lifo, opts.fieldsToUpdate ?? {}))
    })
  }

  async retryFinishedJob({ id = '' }: Named, state: 'failed' | 'completed', opts: RetryOptions = {}): Promise<void> {
    return this.onJob(id, async (bound) => retryFinished(bound, id, state, opts))
  }

  /** One call retries all, so it needs no `count` per step. */
  async retryFinishedJobs(state: string = 'failed', _count?: number, timestamp?: number): Promise<number> {
    if (state !== 'failed' && state !== 'completed')
      refuse('invalid-request', `retryJobs takes failed or completed jobs, not ${state}`)
    await this.#changeQueue('existing jobs', async (bound) =>
      retryMany(bound, state, numeric('the timestamp', timestamp)),
    )
    return 0
  }

  async promote(id: string): Promise<void> {
    return this.onJob(id, async (bound) => promoteJob(bound, id))
  }

  async promoteJobs(count: number = 1_000): Promise<number> {
    return Number(
      await this.#changeQueue('all jobs', async (bound) => promoteMany(bound, Math.max(1, numeric('count', count)))),
    )
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    const { stalled } = this.fetcher()
    try {
      await this.call(async (bound) => checkStalls(bound, this.setup.options, stalled))
    } catch (error) {
      if (this.closing === undefined) throw error
    }
    return stalled.splice(0)
  }

  /** A renewal has a deadline, so it overtakes the job's calls that still wait. */
  async extendLock(id: string, token: string, duration: number): Promise<number> {
    return Number(await this.call(async (bound) => extendLock(bound, id, token, numeric('the duration', duration))))
  }

  async extendLocks(ids: string[], tokens: string[], duration: number): Promise<string[]> {
    const extended = await Promise.all(ids.map(async (id, i) => this.extendLock(id, tokens[i] ?? '', duration)))
    return ids.filter((_, i) => extended[i] === 0)
  }

  async updateData({ id = '' }: Named, data: unknown): Promise<void> {
    checkSize(data)
    await this.#addReport(id, { type: 'updateData', json: JSON.stringify(data) ?? '{}' })
  }

  async updateProgress(id: string, progress: JobProgress): Promise<void> {
    const updating = this.#addReport(id, { type: 'updateProgress', json: JSON.stringify(progress) ?? '0' })
    await updating.catch(skipIfFull(this.bound.session, 'drops the progress of jobs'))
  }

  async addLog(id: string, row: unknown, keepLogs?: number): Promise<number> {
    const adding = this.#addReport(id, { type: 'addLog', row: String(row), keepLogs })
    return (await adding.catch(skipIfFull(this.bound.session, 'drops the log rows of jobs'))) ?? 0
  }

  async clearLogs(id: string, keepLogs?: number): Promise<void> {
    return this.onJob(id, async (bound) => clearLogs(bound, id, keepLogs))
  }

  async changeDelay(id: string, delay: number): Promise<void> {
    return this.onJob(id, async (bound) => changeDelay(bound, id, numeric('the delay', delay)))
  }

  async changePriority(id: string, priority: number = 0, lifo: boolean = false): Promise<void> {
    return this.onJob(id, async (bound) => changePriority(bound, id, numeric('the priority', priority), lifo))
  }

  async remove(id: string, removeChildren: boolean): Promise<number> {
    return Number(await this.onJob(id, async (bound) => removeJob(bound, id, removeChildren)))
  }

  async removeUnprocessedChildren(id: string): Promise<void> {
    return this.onJob(id, async (bound) => removePendingChildren(bound, id))
  }

  async removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    return this.onJob(id, async (bound) => removeDependency(bound, id, parentKey))
  }

  async removeDeduplicationKey(deduplicationId: string, jobId?: string): Promise<number> {
    return this.callOn([this.bound.queue.own('deduplication', deduplicationId)], async ({ session, queue }) =>
      transact(session, async (tx) => removeHolder(tx, queue, deduplicationId, jobId)),
    )
  }

  async deleteDeduplicationKey(deduplicationId: string): Promise<number> {
    return this.removeDeduplicationKey(deduplicationId)
  }

  async pause(isPaused: boolean): Promise<void> {
    return this.onSettings(async (bound) => setPaused(bound, isPaused))
  }

  async drain(delayed: boolean): Promise<void> {
    return this.#changeQueue('all jobs', async (bound) => {
      await finishInterrupted(bound)
      await drain(bound, delayed)
    })
  }

  async cleanJobsByState(name: string, timestamp: number, limit: number = 0): Promise<string[]> {
    const state = stateNamed(name)
    const affects = state === 'completed' || state === 'failed' ? 'existing jobs' : 'all jobs'
    return state === undefined
      ? []
      : this.#changeQueue(affects, async (bound) => clean(bound, state, timestamp, numeric('the limit', limit)))
  }

  async obliterate({ force }: { force: boolean }): Promise<number> {
    await this.#changeQueue('all jobs', async (bound) => obliterate(bound, force))
    return 0
  }

  async removeOrphanedJobs(_count?: number, limit: number = 0): Promise<number> {
    return this.call(async (bound) => removeOrphans(bound, numeric('the limit', limit)))
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    return this.onSettings(async (bound) => changeMeta(bound, values))
  }

  async removeQueueMetaFields(fields: string[]): Promise<number> {
    return this.onSettings(async (bound) =>
      changeMeta(bound, Object.fromEntries(fields.map((field) => [field, undefined]))),
    )
  }

  async setRateLimit(expireTimeMs: number): Promise<void> {
    return this.onSettings(async (bound) => blockFor(bound, numeric('the duration', expireTimeMs)))
  }

  async removeRateLimitKey(): Promise<number> {
    return this.onSettings(removeWindow)
  }

  protected override stopWaiting(): void {
    super.stopWaiting()
    this.#aftermath.close()
  }

  async #changeQueue<T>(affects: 'all jobs' | 'existing jobs', run: (bound: BoundQueue) => Promise<T>): Promise<T> {
    return this.call(async (bound) => this.setup.connection.order.changeQueue(affects, async () => run(bound)))
  }

  async #addReport(id: string, report: Report): Promise<number> {
    return this.call(async (bound) => this.setup.connection.reports.add(bound, id, report))
  }

  #tick(id: string, nextMs: number, jobOptions: JobsOptions): Tick {
    return { id, nextMs, jobOptions, strategy: this.setup.options.settings?.repeatStrategy }
  }

  #attempt(id: string | undefined, token: string): Attempt {
    return { ...this.bound, id: id ?? '', token, persists: this.#persists }
  }

  /** The attempt is over for this worker, whether or not `call` succeeds. */
  #ending<T>(id: string, call: Promise<T>): Promise<T> {
    const forget = (): void => this.fetcher().running.delete(id)
    call.then(forget, forget)
    return call
  }

  async #finish(attempt: Attempt, outcome: Outcome, retention: Retention, fetchNext: boolean): Promise<FinishResult> {
    return this.onJob(attempt.id, async (): Promise<FinishResult> => {
      await attempt.session.synced()
      const finishedOn = attempt.session.nowMs()
      const demand = fetchNext ? this.fetcher().demandFor(attempt.token) : undefined
      const finishing = finishJob(attempt, outcome, { finishedOn, isKept: retention.count !== 0 }, demand)
      const claimed = await this.#ending(attempt.id, finishing)
      // The job has finished. BullMQ would take an error from here on for the job's failure.
      const recording = this.#aftermath.record({ state: outcome.state, finishedOn, retention }).catch(this.#report)
      const result: Fetched | [] = fetchNext ? await this.#fetchNext(attempt.token, claimed) : []
      const mayBeDrained = result.every((field) => !field) && !(fetchNext && this.fetcher().isPaused)
      await Promise.all([
        recording,
        mayBeDrained && this.#aftermath.reportIfDrained(claimed?.revision).catch(this.#report),
      ])
      return { result: mayBeDrained ? [] : result, finishedOn }
    })
  }

  async #fetchNext(token: string, claimed?: Claimed): Promise<Fetched | []> {
    const [fetcher, { name }] = [this.fetcher(), this.setup.options]
    const fetching = claimed === undefined ? fetcher.fetch(token, name) : fetcher.fetchClaimed(claimed, token, name)
    return (await fetching.catch(this.#report)) ?? []
  }

  readonly #report = (error: unknown): undefined => {
    if (this.closing === undefined) this.emit('error', error)
  }
}
