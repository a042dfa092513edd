/** The part of a back end that only reads. */
import type { DependenciesOpts, IQueueBackend, JobJson, JobState, JobType } from 'bullmq'
import { messageOf, refuse } from '../../platform/base/index.ts'
import { BackendCore } from './backend-core.ts'
import { countDelayedBefore, countJobs, MAX_COUNTED_PRIORITIES } from './counting.ts'
import { holderOf } from './deduplication.ts'
import { countDependencies, pageOfChildren, readDependencies, valuesOf } from './dependencies.ts'
import { readChildren } from './flows.ts'
import { readJob, type StoredJob } from './job-store.ts'
import { rateLimitTtlMs } from './limiter.ts'
import { between, rangeOfIds } from './listing.ts'
import { readLogs } from './logs.ts'
import { readMetrics } from './metrics.ts'
import { numeric, withNumbers } from './numbers.ts'
import { toJobJson } from './record.ts'
import { describeScheduler, listSchedulers } from './schedulers.ts'
import { readMeta } from './settings.ts'
import { transact } from './transaction.ts'

const STATES: readonly string[] = [
  'waiting',
  'prioritized',
  'delayed',
  'active',
  'completed',
  'failed',
  'waiting-children',
]
const FINISHED_CODES = { missing: -1, unfinished: 0, completed: 1, failed: 2 } as const

/** Undefined for `paused`: since BullMQ 6, the jobs of a paused queue stay waiting. */
export function stateNamed(name: string): JobState | undefined {
  if (name === 'paused') return undefined
  const state = name === 'wait' ? 'waiting' : name
  if (!STATES.includes(state)) refuse('invalid-request', `a job's state is one of ${STATES.join(', ')}, not ${name}`)
  return state as JobState
}

export class BackendReads extends BackendCore {
  async getState(jobId: string): Promise<JobState | 'unknown'> {
    return (await this.onJob(jobId, async (bound) => readJob(bound, jobId)))?.state ?? 'unknown'
  }

  async isJobInState(state: string, jobId: string): Promise<boolean> {
    return (await this.getState(jobId)) === stateNamed(state)
  }

  async getJobData(jobId: string): Promise<JobJson | undefined> {
    const job = await this.onJob(jobId, async (bound) => readJob(bound, jobId))
    return job && toJobJson(job.id, job.state, job.record)
  }

  async isFinished(jobId: string, withResult?: boolean): Promise<number | [number, string]> {
    const answer = (status: keyof typeof FINISHED_CODES, result: string): number | [number, string] =>
      withResult ? [FINISHED_CODES[status], result] : FINISHED_CODES[status]
    let job: StoredJob | undefined
    try {
      job = await this.insist(async () => this.onJob(jobId, async (bound) => readJob(bound, jobId)))
    } catch (error) {
      if (!withResult) throw error
      // `waitUntilFinished` would leave a rejection unhandled. This way it rejects itself.
      return answer('missing', `the state of the job ${jobId} cannot be read: ${messageOf(error)}`)
    }
    if (job === undefined) {
      const details = { command: 'isFinished', jobId: this.toKey(jobId) }
      return answer('missing', this.bound.session.wording.error('noJob', details).message)
    }
    if (job.state === 'completed') return answer('completed', JSON.stringify(job.record.returnvalue ?? null))
    return job.state === 'failed' ? answer('failed', job.record.failedReason ?? '') : answer('unfinished', '')
  }

  async isMaxed(): Promise<boolean> {
    const concurrency = await this.getQueueMetaField('concurrency')
    return concurrency !== null && ((await this.getCounts(['active']))[0] ?? 0) >= Number(concurrency)
  }

  async getDeduplicationJobId(deduplicationId: string): Promise<string | null> {
    const holder = await this.callOn(
      [this.bound.queue.own('deduplication', deduplicationId)],
      async ({ session, queue }) => transact(session, async (tx) => holderOf(tx, queue, deduplicationId)),
    )
    return holder?.jobId ?? null
  }

  async getJobLogs(
    jobId: string,
    start: number,
    end: number,
    asc: boolean,
  ): Promise<{ logs: string[]; count: number }> {
    return this.onJob(jobId, async (bound) =>
      readLogs(bound, jobId, withNumbers({ start, end, isAscending: asc }, ['start', 'end'])),
    )
  }

  async getRateLimitTtl(maxJobs?: number): Promise<number> {
    return this.onSettings(async (bound) => rateLimitTtlMs(bound, numeric('maxJobs', maxJobs)))
  }

  async getCounts(types: JobType[], delayedTimestamp?: number): Promise<number[]> {
    const states = types.map((type) => (type === 'repeat' ? type : stateNamed(type)))
    return this.readQueue(async (bound) => {
      const counts = { ...(await countJobs(bound, { states: states.filter((state) => state !== undefined) })) }
      if (delayedTimestamp !== undefined)
        counts.delayed = await countDelayedBefore(bound, numeric('the timestamp', delayedTimestamp))
      return states.map((state) => (state === undefined ? 0 : counts[state]))
    })
  }

  async getCountsPerPriority(given: number[]): Promise<number[]> {
    return this.readQueue(async (bound) => {
      const counts: number[] = []
      while (counts.length < given.length) {
        const priorities = given.slice(counts.length, counts.length + MAX_COUNTED_PRIORITIES).map(Number)
        const { waiting, byPriority } = await countJobs(bound, { states: ['waiting'], priorities })
        counts.push(...priorities.map((priority) => (priority === 0 ? waiting : (byPriority.get(priority) ?? 0))))
      }
      return counts
    })
  }

  async getRanges(types: JobType[], start: number = 0, end: number = 1, asc: boolean = false): Promise<[string][]> {
    const idsOf = async (type: JobType): Promise<string[]> => {
      if (type === 'repeat') return (await this.getJobSchedulersRange(start, end, asc)).filter((_, i) => i % 2 === 0)
      const state = stateNamed(type)
      const ids =
        state === undefined
          ? []
          : await this.readQueue(async (bound) =>
              rangeOfIds(bound, state, numeric('start', start), numeric('end', end), asc),
            )
      // BullMQ reverses these two, which are lists in Redis.
      return asc && (state === 'waiting' || state === 'active') ? ids.toReversed() : ids
    }
    return (await Promise.all(types.map(idsOf))) as [string][]
  }

  async getDependencyCounts(jobId: string, types: string[]): Promise<number[]> {
    return this.onJob(jobId, async (bound) => countDependencies(bound, jobId, types))
  }

  async getDependencies(jobId: string, opts: DependenciesOpts = {}): ReturnType<IQueueBackend['getDependencies']> {
    return this.onJob(jobId, async (bound) => readDependencies(bound, jobId, opts))
  }

  async getProcessedChildrenValues(id: string): Promise<Record<string, string>> {
    const children = await this.onJob(id, async ({ session, queue }) =>
      readChildren(session, { queue, id }, { kind: 'processed' }),
    )
    return Object.fromEntries(children.map(({ key, value }) => [key, value]))
  }

  async getIgnoredChildrenFailures(id: string): Promise<Record<string, string>> {
    return valuesOf(
      await this.onJob(id, async ({ session, queue }) => readChildren(session, { queue, id }, { kind: 'ignored' })),
    )
  }

  async paginate(...[key, opts]: Parameters<IQueueBackend['paginate']>): ReturnType<IQueueBackend['paginate']> {
    return this.readQueue(async (bound) => pageOfChildren(bound, key, withNumbers(opts, ['start', 'end'])))
  }

  async getMetrics(
    type: 'completed' | 'failed',
    start: number = 0,
    end: number = -1,
  ): Promise<[string[], string[], number]> {
    return this.call(async (bound) => readMetrics(bound, type, numeric('start', start), numeric('end', end)))
  }

  async getQueueMeta(): Promise<Record<string, string>> {
    return this.onSettings(readMeta)
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = new Map(Object.entries(await this.getQueueMeta()))
    return fields.map((field) => meta.get(field) ?? null)
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return (await this.getQueueMetaFields([field]))[0] ?? null
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return (await this.getQueueMetaField(field)) !== null
  }

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const scheduler = await this.onScheduler(id, async (bound) => describeScheduler(bound, id))
    return scheduler === undefined ? [null, null] : [Object.entries(scheduler.fields).flat(), String(scheduler.nextMs)]
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await this.getJobScheduler(id))[1] !== null
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    return (await this.onScheduler(id, async (bound) => describeScheduler(bound, id)))?.fields ?? {}
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const all = await this.readQueue(listSchedulers)
    return between(asc ? all : all.toReversed(), numeric('start', start), numeric('end', end))
      .flat()
      .map(String)
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await this.readQueue(async (bound) => countJobs(bound, { states: ['repeat'] }))).repeat
  }
}
