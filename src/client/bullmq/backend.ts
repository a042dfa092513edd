/** BullMQ's `IQueueBackend`: the calls that write. Each translates its arguments, and delegates to one function. */
import type { IQueueBackend, JobJson, JobProgress, JobsOptions, KeepJobs, MoveToDelayedOpts } from 'bullmq'
import type { MoveToWaitingChildrenOpts, RetryJobOpts, RetryOptions } from 'bullmq'
import { refuse } from '../../platform/base/index.ts'
import { addFlow, addJob, checkDelay, checkSize, type Addition } from './add.ts'
import { Aftermath } from './aftermath.ts'
import { ANY_TOKEN, awaitChildren, delayJob, finishJob, requeueActive, retryAtOnce } from './attempts.ts'
import type { Attempt, FailureFields, Outcome } from './attempts.ts'
import { EVENTS_HINT } from './backend-core.ts'
import { BackendReads, stateNamed } from './backend-reads.ts'
import { addBulk } from './bulk.ts'
import { Connection, type BackendOptions, type BackendRole, type ConnectingHost } from './connection.ts'
import { removeHolder } from './deduplication.ts'
import { unsupported } from './errors.ts'
import type { Fetched } from './fetcher.ts'
import { skipIfFull } from './full-store.ts'
import { changeJob, requireJob, updateJob } from './job-store.ts'
import { QueueKeys } from './keys.ts'
import { blockFor, removeWindow, windowTtlMs } from './limiter.ts'
import { addLog, clearLogs } from './logs.ts'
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
import { changeMeta, setPaused } from './settings.ts'
import { checkStalls, extendLock } from './stalls.ts'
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
  options: BackendOptions,
  role: BackendRole,
): SkeinBackend {
  if (options.streams?.events?.maxLen !== undefined) unsupported('the option streams.events.maxLen', EVENTS_HINT)
  return new Backend({ connection: new Connection(host, options), name, options, role })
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
    return this.call(async ({ session, queue }) => addJob(session, additionOf(queue, job, jobId)))
  }

  async addJobs(entries: { job: JobJson; jobId: string }[]): Promise<string[]> {
    const additions = entries.map(({ job, jobId }) => additionOf(this.bound.queue, job, jobId))
    return this.call(async (bound) => addBulk(bound, additions))
  }

  async addFlow(...[entries]: Arguments<'addFlow'>): Promise<[Error | null, string | number][]> {
    const additions = entries.map(({ prefix, queueName, jobData, jobId, parentKeyOpts }) => ({
      queue: new QueueKeys(`${prefix}:${queueName}`),
      id: jobId,
      record: newRecord(jobData),
      isUnique: jobData.opts.jobId !== jobId,
      waitsForChildren: parentKeyOpts.addToWaitingChildren === true,
    }))
    return (await this.call(async ({ session }) => addFlow(session, additions))).map((result) => [null, result])
  }

  async addJobScheduler(
    ...[id, nextMs, data, opts, repeat, jobOptions]: Arguments<'addJobScheduler'>
  ): Promise<[string, number]> {
    const template = { data: JSON.parse(data) as unknown, opts }
    return this.call(async (bound) =>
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
    return this.call(async (bound) =>
      advanceScheduler(bound, this.#tick(id, nextMs, jobOptions), producerId, this.#persists),
    )
  }

  async removeJobScheduler(id: string): Promise<number> {
    return (await this.call(async (bound) => removeScheduler(bound, id))) ? 0 : 1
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
    delay: number,
    token: string = ANY_TOKEN,
    opts: MoveToDelayedOpts = {},
  ): Promise<Fetched | []> {
    checkDelay(delay)
    const failure = opts.skipAttempt ? undefined : (opts.fieldsToUpdate ?? {})
    return this.call(async () => {
      await delayJob(this.#attempt(id, token), Math.max(0, delay), fromMs, failure)
      const next: Fetched | [] = opts.fetchNext ? await this.#fetchNext(token) : []
      return next[0] ? next : []
    })
  }

  async moveToWaitingChildren(id: string, token: string, opts: MoveToWaitingChildrenOpts = {}): Promise<boolean> {
    return this.call(async () => awaitChildren(this.#attempt(id, token), opts.child))
  }

  async moveJobFromActiveToWait(id: string, token: string = ANY_TOKEN): Promise<number> {
    return this.call(async (bound) => {
      await requeueActive(this.#attempt(id, token))
      return Math.max(0, (await windowTtlMs(bound).catch(this.#report)) ?? 0)
    })
  }

  async retryJob(id: string, lifo: boolean, token: string = ANY_TOKEN, opts: RetryJobOpts = {}): Promise<void> {
    return this.call(async (bound) => {
      // Delayed jobs that are due already come before the retry.
      await promoteDue(bound).catch(this.#report)
      await retryAtOnce(this.#attempt(id, token), lifo, opts.fieldsToUpdate ?? {})
    })
  }

  async retryFinishedJob({ id = '' }: Named, state: 'failed' | 'completed', opts: RetryOptions = {}): Promise<void> {
    return this.call(async (bound) => retryFinished(bound, id, state, opts))
  }

  /** One call retries all, so it needs no `count` per step. */
  async retryFinishedJobs(state: string = 'failed', _count?: number, timestamp?: number): Promise<number> {
    if (state !== 'failed' && state !== 'completed')
      refuse('invalid-request', `retryJobs takes failed or completed jobs, not ${state}`)
    await this.call(async (bound) => retryMany(bound, state, timestamp))
    return 0
  }

  async promote(id: string): Promise<void> {
    return this.call(async (bound) => promoteJob(bound, id))
  }

  async promoteJobs(count: number = 1_000): Promise<number> {
    return Number(await this.call(async (bound) => promoteMany(bound, Math.max(1, count))))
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

  async extendLock(id: string, token: string, duration: number): Promise<number> {
    return Number(await this.call(async (bound) => extendLock(bound, id, token, duration)))
  }

  async extendLocks(ids: string[], tokens: string[], duration: number): Promise<string[]> {
    const extended = await Promise.all(ids.map(async (id, i) => this.extendLock(id, tokens[i] ?? '', duration)))
    return ids.filter((_, i) => extended[i] === 0)
  }

  async updateData({ id = '' }: Named, data: unknown): Promise<void> {
    checkSize(data)
    const copy: unknown = JSON.parse(JSON.stringify(data) ?? '{}')
    await this.call(async (bound) =>
      changeJob(bound, id, async (tx) =>
        updateJob(tx, await requireJob(tx, bound.queue, id, 'updateData'), { data: copy }),
      ),
    )
  }

  async updateProgress(jobId: string, progress: JobProgress): Promise<void> {
    const data = JSON.stringify(progress) ?? '0'
    await this.call(async (bound) =>
      changeJob(bound, jobId, async (tx) => {
        updateJob(tx, await requireJob(tx, bound.queue, jobId, 'updateProgress'), {
          progress: JSON.parse(data) as JobProgress,
        })
        tx.emit(bound.queue, { event: 'progress', jobId, data })
      }),
    ).catch(skipIfFull(this.bound.session, 'drops the progress of jobs'))
  }

  async addLog(id: string, row: string, keepLogs?: number): Promise<number> {
    const adding = this.call(async (bound) => addLog(bound, id, row, keepLogs))
    return (await adding.catch(skipIfFull(this.bound.session, 'drops the log rows of jobs'))) ?? 0
  }

  async clearLogs(id: string, keepLogs?: number): Promise<void> {
    return this.call(async (bound) => clearLogs(bound, id, keepLogs))
  }

  async changeDelay(id: string, delay: number): Promise<void> {
    return this.call(async (bound) => changeDelay(bound, id, delay))
  }

  async changePriority(id: string, priority: number = 0, lifo: boolean = false): Promise<void> {
    return this.call(async (bound) => changePriority(bound, id, priority, lifo))
  }

  async remove(id: string, removeChildren: boolean): Promise<number> {
    return Number(await this.call(async (bound) => removeJob(bound, id, removeChildren)))
  }

  async removeUnprocessedChildren(id: string): Promise<void> {
    return this.call(async (bound) => removePendingChildren(bound, id))
  }

  async removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    return this.call(async (bound) => removeDependency(bound, id, parentKey))
  }

  async removeDeduplicationKey(deduplicationId: string, jobId?: string): Promise<number> {
    return this.call(async ({ session, queue }) =>
      transact(session, async (tx) => removeHolder(tx, queue, deduplicationId, jobId)),
    )
  }

  async deleteDeduplicationKey(deduplicationId: string): Promise<number> {
    return this.removeDeduplicationKey(deduplicationId)
  }

  async pause(isPaused: boolean): Promise<void> {
    return this.call(async (bound) => setPaused(bound, isPaused))
  }

  async drain(delayed: boolean): Promise<void> {
    return this.call(async (bound) => drain(bound, delayed))
  }

  async cleanJobsByState(name: string, timestamp: number, limit: number = 0): Promise<string[]> {
    const state = stateNamed(name)
    return state === undefined ? [] : this.call(async (bound) => clean(bound, state, timestamp, limit))
  }

  async obliterate({ force }: { force: boolean }): Promise<number> {
    await this.call(async (bound) => obliterate(bound, force))
    return 0
  }

  async removeOrphanedJobs(_count?: number, limit: number = 0): Promise<number> {
    return this.call(async (bound) => removeOrphans(bound, limit))
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    return this.call(async (bound) => changeMeta(bound, values))
  }

  async removeQueueMetaFields(fields: string[]): Promise<number> {
    return this.call(async (bound) => changeMeta(bound, Object.fromEntries(fields.map((field) => [field, undefined]))))
  }

  async setRateLimit(expireTimeMs: number): Promise<void> {
    return this.call(async (bound) => blockFor(bound, expireTimeMs))
  }

  async removeRateLimitKey(): Promise<number> {
    return this.call(removeWindow)
  }

  protected override stopWaiting(): void {
    super.stopWaiting()
    this.#aftermath.close()
  }

  #tick(id: string, nextMs: number, jobOptions: JobsOptions): Tick {
    return { id, nextMs, jobOptions, strategy: this.setup.options.settings?.repeatStrategy }
  }

  #attempt(id: string | undefined, token: string): Attempt {
    return { ...this.bound, id: id ?? '', token, persists: this.#persists }
  }

  async #finish(attempt: Attempt, outcome: Outcome, retention: Retention, fetchNext: boolean): Promise<FinishResult> {
    return this.call(async (): Promise<FinishResult> => {
      const finishedOn = attempt.session.nowMs()
      await finishJob(attempt, outcome, { finishedOn, isKept: retention.count !== 0 })
      // The job has finished. BullMQ would take an error from here on for the job's failure.
      const recording = this.#aftermath.record({ state: outcome.state, finishedOn, retention }).catch(this.#report)
      const result: Fetched | [] = fetchNext ? await this.#fetchNext(attempt.token) : []
      const mayBeDrained = result.every((field) => !field) && !(fetchNext && this.fetcher().isPaused)
      await Promise.all([recording, mayBeDrained && this.#aftermath.reportIfDrained().catch(this.#report)])
      return { result: mayBeDrained ? [] : result, finishedOn }
    })
  }

  async #fetchNext(token: string): Promise<Fetched | []> {
    return (await this.fetcher().fetch(token, this.setup.options.name).catch(this.#report)) ?? []
  }

  readonly #report = (error: unknown): undefined => {
    if (this.closing === undefined) this.emit('error', error)
  }
}
