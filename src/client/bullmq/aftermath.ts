/**
 * What follows a finished job, in transactions of their own: retention, metrics and the `drained` event. Jobs that
 * finish together share them. If the worker dies first, the next job's trim catches up, but the metrics miss the job.
 */
import { createBatcher } from '../index.ts'
import { ask, summaryAction, summaryIn } from './from-index.ts'
import { skipIfFull } from './full-store.ts'
import { countFinished } from './metrics.ts'
import { Trimmer, type Retention } from './retention.ts'
import type { BoundQueue } from './session.ts'
import { rangeOf, transact } from './transaction.ts'

type Finished = { readonly state: 'completed' | 'failed'; readonly finishedOn: number; readonly retention: Retention }

const MAX_BATCH = 1_000
/** How long a look's revision is trusted: after a restore, revisions can be lower. */
const REPORTED_MS = 5_000
/** Without an index, a look for jobs passes the tombstones of all recent ones. After a slower one, the next waits ten times as long. */
const SLOW_LOOK_MS = 100

export class Aftermath {
  readonly #bound: BoundQueue
  readonly #maxDataPoints: number | undefined
  readonly #trimmer: Trimmer
  readonly #record = createBatcher(async (jobs: readonly Finished[]) => this.#recordAll(jobs).then(() => []), MAX_BATCH)
  readonly #look = createBatcher(async (revisions: readonly number[]) => {
    const { revision: reported, untilMs } = this.#drained
    const isReported = this.#bound.session.clusterMs() < untilMs && revisions.every((one) => one <= reported)
    if (!isReported) await this.#emitIfDrained()
    return []
  }, Infinity)
  readonly #closed = new AbortController()
  #nextLookMs = 0
  /** When the last look found the queue drained. It has reported that for all jobs that had finished by then. */
  #drained = { revision: 0, untilMs: 0 }

  constructor(bound: BoundQueue, maxDataPoints: number | undefined) {
    this.#bound = bound
    this.#maxDataPoints = maxDataPoints
    this.#trimmer = new Trimmer(bound)
  }

  async record(job: Finished): Promise<void> {
    const { count = 0, age } = job.retention
    if (this.#maxDataPoints || count > 0 || age !== undefined) await this.#record(job)
  }

  /** `revision` is that of the job's commit, if it is known. */
  async reportIfDrained(revision: number = Infinity): Promise<void> {
    const { session, queue } = this.#bound
    const prefix = queue.native('jobs')
    // This client has just started another job, which will look when it finishes.
    for (const key of session.deferredStarts.keys()) if (key.startsWith(prefix)) return
    const mustWait = this.#nextLookMs > session.clusterMs()
    const looking = this.#look(revision)
    if (mustWait) looking.catch(() => undefined)
    else await looking
  }

  close(): void {
    this.#closed.abort()
  }

  async #recordAll(jobs: readonly Finished[]): Promise<void> {
    const lastOfEach = new Map(jobs.map((job) => [JSON.stringify([job.state, job.retention]), job]))
    for (const { state, retention, finishedOn } of lastOfEach.values())
      if (retention.count !== 0) await this.#trimmer.trim(state, retention, finishedOn, jobs.length)
    for (const state of ['completed', 'failed'] as const) {
      const timesMs = jobs.filter((job) => job.state === state).map(({ finishedOn }) => finishedOn)
      if (this.#maxDataPoints && timesMs.length > 0)
        await countFinished(this.#bound, state, timesMs, this.#maxDataPoints).catch(
          skipIfFull(this.#bound.session, 'omits jobs from its metrics'),
        )
    }
  }

  async #emitIfDrained(): Promise<void> {
    const { session, queue } = this.#bound
    if (this.#nextLookMs > session.clusterMs())
      await session.pause(this.#nextLookMs - session.clusterMs(), this.#closed.signal)
    const answer = await ask(this.#bound, [summaryAction(queue)])
    const totals = summaryIn(answer)
    if (answer !== undefined && totals?.waiting === 0 && totals.active === 0)
      this.#drained = { revision: answer.revision, untilMs: session.clusterMs() + REPORTED_MS }
    await transact(session, async (tx) => {
      if (totals !== undefined)
        return totals.waiting + totals.active === 0 ? tx.emit(queue, { event: 'drained' }) : undefined
      const fromMs = session.clusterMs()
      const [found] = await tx.ranges([rangeOf(queue.native('jobs'), { keysOnly: true, withoutCount: true, limit: 1 })])
      const tookMs = session.clusterMs() - fromMs
      this.#nextLookMs = tookMs > SLOW_LOOK_MS ? session.clusterMs() + 10 * tookMs : 0
      if (found?.kvs.length === 0) tx.emit(queue, { event: 'drained' })
    })
  }
}
