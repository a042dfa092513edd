/**
 * Job queue workload: clients push jobs, some delayed or with few attempts, and workers fail them or complete them
 * transactionally with a result. Every acknowledged job must end with one result or in the dead-letter queue, and never
 * start early or too often.
 */
import { type Client, codecs, type Job, type JobQueue } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { ScenarioTemplate, OperationContext } from './scenario-template.ts'

type PushedOptions = { readonly notBeforeMs: number; readonly attempts: number }

type State = {
  readonly asked: Map<string, PushedOptions>
  readonly acknowledged: Set<string>
  /** Offset of the servers' median wall clock from simulated time, sampled at each job push and take. */
  readonly aheadMs: number[]
  /** Each delivery of a job, with the true simulated time. */
  readonly begun: { readonly id: string; readonly atMs: number }[]
  /** How many times each job's result key was written by the end of the run. */
  readonly results: Map<string, number>
  readonly dead: Set<string>
}

const MAX_DELAY_MS = 2_000
const MAX_ATTEMPTS = 3
/** Tolerance for a client's estimate of cluster time, due to network latency and clock drift. */
const INEXACT_MS = 700
/** Timeout of each `take` while the queue is drained at the end, when jobs may still be leased or delayed. */
const WAIT_LIMIT_MS = 1_000

const queueOf = (client: Client): JobQueue<string> => client.queue('jobs', codecs.text)

/** Completes a job and writes its result; the result key's version reveals a double completion. */
async function complete(client: Client, job: Job<string>): Promise<void> {
  await job.complete(client.with({ codec: codecs.text }).op.put(`result/${job.value}`, String(job.token)))
}

async function push(
  { client, id, fraction, integer, passedMs, aheadMs }: OperationContext,
  state: State,
): Promise<void> {
  const { asked, acknowledged } = state
  state.aheadMs.push(aheadMs())
  const delayMs = fraction(1) < 0.3 ? integer(2, MAX_DELAY_MS) : 0
  const attempts = fraction(3) < 0.5 ? 1 + integer(4, MAX_ATTEMPTS) : Number.POSITIVE_INFINITY
  const said = Number.isFinite(attempts) ? { attempts, backoffMs: 100 } : {}
  asked.set(id, { notBeforeMs: delayMs === 0 ? 0 : passedMs() + delayMs, attempts })
  await queueOf(client).push(id, { ...said, ...(delayMs > 0 && { delayMs }) })
  acknowledged.add(id)
}

export const QUEUE: ScenarioTemplate<State> = {
  name: 'queue',
  summary: 'jobs are pushed and done by whoever is free: each that was acknowledged is completed, and once',
  begin: () => ({
    asked: new Map(),
    acknowledged: new Set(),
    aheadMs: [],
    begun: [],
    results: new Map(),
    dead: new Set(),
  }),
  async act(turn, state) {
    const { client, fraction, passedMs, aheadMs } = turn
    if (fraction(0) >= 0.5) return push(turn, state)
    const job = await queueOf(client).tryTake({ ttlSeconds: 2 })
    if (job === undefined) return undefined
    state.aheadMs.push(aheadMs())
    state.begun.push({ id: job.value, atMs: passedMs() })
    return fraction(5) < 0.2 ? job.fail(new Error('drawn')) : complete(client, job)
  },
  async settle(client, { results, dead }) {
    const queue = queueOf(client)
    for (;;) {
      const { waiting, active, delayed } = await queue.counts()
      if (waiting + active + delayed === 0) break
      try {
        await complete(client, await queue.take({ ttlSeconds: 5, timeoutMs: WAIT_LIMIT_MS }))
      } catch (error) {
        // A timeout is expected: a dead worker keeps its job until its lease expires.
        if (!(error instanceof SkeinError && error.code === 'timed-out' && error.retryable)) throw error
      }
    }
    for await (const { value } of queue.dead.list()) dead.add(value)
    const written = client.with({ codec: codecs.text, prefix: 'result/' })
    for await (const { key, version } of written.scan()) results.set(key, version)
  },
  check({ asked, acknowledged, aheadMs, begun, results, dead }) {
    // If most servers' clocks leap, delayed jobs may legitimately start early by that much.
    const leapsMs = aheadMs.length > 0 ? Math.max(...aheadMs) - Math.min(...aheadMs) : 0
    const mostEarlyMs = INEXACT_MS + leapsMs
    const done = [...results]
    const tries = new Map<string, number>()
    for (const { id } of begun) tries.set(id, (tries.get(id) ?? 0) + 1)
    return [
      ...[...acknowledged]
        .filter((id) => !results.has(id) && !dead.has(id))
        .map((id) => `queue-lost: nobody completed ${id}`),
      ...done.filter(([, times]) => times > 1).map(([id, times]) => `queue-twice: ${id} was completed ${times} times`),
      ...done
        .filter(([id]) => !asked.has(id))
        .map(([id]) => `queue-strange: ${id} was completed, and nobody pushed it`),
      ...begun
        .filter(({ id, atMs }) => atMs < (asked.get(id)?.notBeforeMs ?? 0) - mostEarlyMs)
        .map(({ id, atMs }) => `queue-early: ${id} was begun ${(asked.get(id)?.notBeforeMs ?? 0) - atMs} ms too early`),
      ...[...tries]
        .filter(([id, times]) => times > (asked.get(id)?.attempts ?? 0))
        .map(
          ([id, times]) => `queue-tries: ${id} was begun ${times} times, and ${asked.get(id)?.attempts} is the most`,
        ),
    ]
  },
}
