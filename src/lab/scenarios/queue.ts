/**
 * Job queue workload: clients push jobs, some delayed or with few attempts, and workers fail them or complete them
 * transactionally with a result. Every acknowledged job must end with one result or in the dead-letter queue, and never
 * start early or too often. By seed, the queue is ordinary, batched, switched between the two under load, or limited:
 * it then has defaults, groups and limits (`queue-flow.ts`).
 */
import { type Client, codecs, type Job, type JobQueue } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { checkQueueFlow } from '../checkers/index.ts'
import type { Stage } from '../run-case.ts'
import { actOnFlow, beginFlow, checkFlowReached, type FlowState } from './queue-flow.ts'
import type { ScenarioTemplate, OperationContext } from './scenario-template.ts'

type PushedOptions = { readonly notBeforeMs: number; readonly attempts: number }

const KINDS = ['switched', 'ordinary', 'batched', 'switched', 'limited', 'batched'] as const

type State = {
  readonly kind: (typeof KINDS)[number]
  readonly flow: FlowState
  /** How often a worker got a packed job, and how often the setting was changed. */
  readonly reached: { packed: number; switches: number }
  /** Jobs that `cancel` may have removed, and whether it said so. */
  readonly cancelled: Map<string, boolean>
  readonly stillHeld: string[]
  readonly asked: Map<string, PushedOptions>
  readonly acknowledged: Set<string>
  /** How far cluster time may be ahead, sampled at each job push and take. */
  readonly aheadMs: number[]
  /** Each delivery of a job, with the true simulated time. */
  readonly begun: { readonly id: string; readonly atMs: number }[]
  /** How many times each job's result key was written by the end of the run. */
  readonly results: Map<string, number>
  readonly dead: Set<string>
  /** Whether `settle` has emptied the queue. Until then a job without a result may only be waiting. */
  readonly end: { isDrained: boolean }
}

/** Lower seeds, which tests and mutants name, take `KINDS` in turn. */
const FIRST_FRESH_SEED = 100_000
const MAX_DELAY_MS = 2_000
const MAX_ATTEMPTS = 3
const MAX_BURST = 6
/** Tolerance for a client's estimate of cluster time, due to network latency and clock drift. */
const INEXACT_MS = 700
/** Timeout of each `take` while the queue is drained at the end, when jobs may still be leased or delayed. */
const WAIT_LIMIT_MS = 1_000

/** Whether the other scenarios with jobs use a batched queue. */
export const isBatchedSeed = (seed: number): boolean => seed % 6 === 0

/** Real workers double the cost of a run, so of the lower seeds only every seventh has them. */
export const hasWorkers = (seed: number): boolean => seed >= FIRST_FRESH_SEED || seed % 7 === 0

function kindOf(seed: number): State['kind'] {
  // Two rounds of `KINDS` in five, and a sixth of the others, make half of the fresh seeds.
  const isLimitedRound = seed >= FIRST_FRESH_SEED && Math.floor(seed / KINDS.length) % 5 < 2
  return isLimitedRound ? 'limited' : (KINDS[seed % KINDS.length] as State['kind'])
}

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
  const retries = Number.isFinite(attempts) ? { attempts, backoffMs: 100 } : {}
  asked.set(id, { notBeforeMs: delayMs === 0 ? 0 : passedMs() + delayMs, attempts })
  await queueOf(client).push(id, { ...retries, ...(delayMs > 0 && { delayMs }) })
  acknowledged.add(id)
}

/** Pushes plain jobs at once, so that they share a segment. Cancels one, and pushes one in a transaction that fails. */
async function pushBurst({ client, id, fraction, integer }: OperationContext, state: State): Promise<void> {
  const queue = queueOf(client)
  const values = Array.from({ length: 1 + integer(7, MAX_BURST) }, (_, i) => `${id}.${i}`)
  for (const value of values) state.asked.set(value, { notBeforeMs: 0, attempts: Number.POSITIVE_INFINITY })
  const ids = await Promise.all(values.map(async (value) => queue.push(value)))
  for (const value of values) state.acknowledged.add(value)
  if (fraction(8) < 0.2) {
    const at = integer(9, ids.length)
    const value = values[at] as string
    state.cancelled.set(value, false)
    if (await queue.cancel(ids[at] as string)) state.cancelled.set(value, true)
    else state.cancelled.delete(value)
  } else if (fraction(8) < 0.4) {
    const never = client.with({ codec: codecs.text }).when('never').exists()
    await client
      .txn()
      .if(never)
      .do(queue.op.push(`${id}.unwanted`))
      .commit()
  }
}

/** Takes several jobs at once, so that they share a batch, and ends each in another way. */
async function takeSeveral({ client, fraction, passedMs }: OperationContext, state: State): Promise<void> {
  const lease = await client.grantLease(2)
  const work = async (draw: number): Promise<void> => {
    const job = await queueOf(client).tryTake({ lease })
    if (job === undefined) return
    state.begun.push({ id: job.value, atMs: passedMs() })
    if (job.held.compare.batch !== undefined) state.reached.packed++
    // The worker is lost with this job when its lease is revoked below.
    if (draw < 0.1) return
    if (draw < 0.2) return job.fail(new Error('drawn'))
    if (draw < 0.3 && job.value.includes('.')) return job.requeue()
    if (draw < 0.4) await job.progress(draw)
    await complete(client, job)
    if ((await client.txn().if(job.held).commit()).succeeded) state.stillHeld.push(job.value)
  }
  const outcomes = await Promise.allSettled([10, 11, 12, 13].map(async (item) => work(fraction(item))))
  await lease.revoke()
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}

async function actOnLimited(
  turn: OperationContext,
  { flow, asked, acknowledged, begun, aheadMs }: State,
): Promise<void> {
  await actOnFlow(turn, {
    queue: queueOf(turn.client),
    flow,
    ask(id, attempts, delayMs) {
      aheadMs.push(turn.aheadMs())
      asked.set(id, { notBeforeMs: delayMs === undefined ? 0 : turn.passedMs() + delayMs, attempts })
      return () => void acknowledged.add(id)
    },
    onBegun(id) {
      aheadMs.push(turn.aheadMs())
      begun.push({ id, atMs: turn.passedMs() })
    },
    complete: async (job) => complete(turn.client, job),
  })
}

async function drain(client: Client): Promise<void> {
  const queue = queueOf(client)
  for (;;) {
    const { waiting, active, delayed } = await queue.counts()
    if (waiting + active + delayed === 0) return
    try {
      await complete(client, await queue.take({ ttlSeconds: 5, timeoutMs: WAIT_LIMIT_MS }))
    } catch (error) {
      // A timeout is expected: a dead worker keeps its job until its lease expires.
      if (!(error instanceof SkeinError && error.code === 'timed-out' && error.retryable)) throw error
    }
  }
}

async function readOutcomes(client: Client, { results, dead }: State): Promise<void> {
  for await (const { value } of queueOf(client).list({ state: 'dead' })) dead.add(value)
  const written = client.with({ codec: codecs.text, prefix: 'result/' })
  for await (const { key, version } of written.scan()) results.set(key, version)
}

export const QUEUE: ScenarioTemplate<State, readonly [stage?: Stage]> = {
  name: 'queue',
  summary: 'clients push jobs and idle workers take them: each acknowledged job is completed exactly once',
  begin: (stage) => ({
    kind: kindOf(stage?.seed ?? 1),
    flow: beginFlow(Math.floor((stage?.seed ?? 1) / KINDS.length)),
    reached: { packed: 0, switches: 0 },
    cancelled: new Map(),
    stillHeld: [],
    asked: new Map(),
    acknowledged: new Set(),
    aheadMs: [],
    begun: [],
    results: new Map(),
    dead: new Set(),
    end: { isDrained: false },
  }),
  async act(turn, state) {
    const { client, fraction, passedMs, aheadMs } = turn
    const { kind, reached } = state
    if (kind === 'limited') return actOnLimited(turn, state)
    if (kind !== 'ordinary' && (reached.switches === 0 || (kind === 'switched' && fraction(14) < 0.1))) {
      await queueOf(client).configure({ batched: kind === 'batched' || reached.switches % 2 === 0 })
      return void reached.switches++
    }
    if (kind !== 'ordinary' && fraction(6) < 0.6)
      return fraction(0) >= 0.5 ? pushBurst(turn, state) : takeSeveral(turn, state)
    if (fraction(0) >= 0.5) return push(turn, state)
    const job = await queueOf(client).tryTake({ ttlSeconds: 2 })
    if (job === undefined) return undefined
    state.aheadMs.push(aheadMs())
    state.begun.push({ id: job.value, atMs: passedMs() })
    return fraction(5) < 0.2 ? job.fail(new Error('drawn')) : complete(client, job)
  },
  async settle(client, state) {
    try {
      await drain(client)
    } finally {
      // A store that rejects writes can still be read, and may show a job that was completed twice.
      await readOutcomes(client, state)
    }
    state.end.isDrained = true
  },
  tally: ({ reached, flow }) => ({
    ...reached,
    limitedClaims: flow.claims.length,
    packedGroupClaims: flow.packedClaims,
  }),
  check({ asked, acknowledged, aheadMs, begun, results, dead, cancelled, stillHeld, flow, end }) {
    // If clocks leap, delayed jobs may legitimately start early by that much.
    const leapsMs = aheadMs.length > 0 ? Math.max(...aheadMs) - Math.min(...aheadMs) : 0
    const mostEarlyMs = INEXACT_MS + leapsMs
    const done = [...results]
    const tries = new Map<string, number>()
    for (const { id } of begun) tries.set(id, (tries.get(id) ?? 0) + 1)
    return [
      ...checkQueueFlow(flow),
      ...checkFlowReached(flow),
      // A drain that fails or hangs fails the run with its own cause, which a list of unfinished jobs would bury.
      ...(end.isDrained ? [...acknowledged] : [])
        .filter((id) => !results.has(id) && !dead.has(id) && !cancelled.has(id))
        .map((id) => `queue-lost: no worker completed ${id}`),
      ...done.filter(([, times]) => times > 1).map(([id, times]) => `queue-twice: ${id} was completed ${times} times`),
      ...done.filter(([id]) => !asked.has(id)).map(([id]) => `queue-strange: ${id} was completed, but never pushed`),
      ...done
        .filter(([id]) => cancelled.get(id) === true)
        .map(([id]) => `queue-cancelled: ${id} was cancelled, and completed`),
      ...stillHeld.map((id) => `queue-held: ${id} was still held after its completion`),
      ...begun
        .filter(({ id, atMs }) => atMs < (asked.get(id)?.notBeforeMs ?? 0) - mostEarlyMs)
        .map(
          ({ id, atMs }) => `queue-early: ${id} was started ${(asked.get(id)?.notBeforeMs ?? 0) - atMs} ms too early`,
        ),
      ...[...tries]
        .filter(([id, times]) => times > (asked.get(id)?.attempts ?? 0))
        .map(
          ([id, times]) =>
            `queue-tries: ${id} was attempted ${times} times, but the limit is ${asked.get(id)?.attempts}`,
        ),
    ]
  },
}
