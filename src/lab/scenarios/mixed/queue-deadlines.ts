/**
 * Transactions that move, promote and cancel jobs while workers end them. Each also writes which value must run, so the
 * checks hold whatever became of a call with an unknown outcome.
 *
 * - `queue-lost`: the latest value of an id runs, unless it was cancelled.
 * - `queue-twice`, `queue-cancelled`: no value completes twice, or after `op.cancel` has reported its removal.
 * - `queue-starved`: a promoted job does not stay delayed.
 * - `queue-strange`: a drained queue has no metadata left.
 */
import { type Client, codecs, type Job, type JobQueue, type Operation } from '../../../client/index.ts'
import type { ScenarioHooks, Stage } from '../../run-case.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { type OperationContext, type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import { hasCode } from './retry.ts'

type State = {
  /** The revision at which each value was removed. */
  readonly cancelled: Map<string, number>
  readonly problems: string[]
  readonly reached: { followUps: number; promotions: number; cancellations: number }
}
type DeadlineTurn = Pick<OperationContext, 'client' | 'id' | 'fraction'>

const SEED_CHANCE = 0.4
const CLIENTS = 2
const NAME = 'deadlines'
const RETRIES = { attempts: 1_000, backoffMs: 50, backoffFactor: 1 } as const
/** Beyond any leap of a clock. */
const FAR_MS = 1_000_000_000_000

const queueOf = (client: Client): JobQueue<string> => client.queue(NAME, codecs.text)
const wantedOf = (client: Client) => client.with({ codec: codecs.text, prefix: 'deadline-values/' })
const runsOf = (client: Client) => client.with({ codec: codecs.text, prefix: 'deadline-runs/' })

const commit = async (client: Client, ...operations: readonly Operation<unknown>[]) =>
  client
    .txn()
    .do(...operations)
    .commit()

async function end(client: Client, job: Job<string>, draw: number): Promise<void> {
  if (draw < 0.15) return job.fail(new Error('drawn'))
  if (draw < 0.25) return job.requeue()
  const successor = queueOf(client).op.push(`after ${job.value}`, { ...RETRIES, id: job.id })
  return job.complete(runsOf(client).op.put(job.value, ''), ...(draw < 0.6 ? [successor] : []))
}

async function moveDeadline(turn: DeadlineTurn, state: State): Promise<void> {
  const { client, id, fraction } = turn
  const [queue, wanted] = [queueOf(client), wantedOf(client)]
  const debounced = { ...RETRIES, id, replace: true, afterActive: true }
  await commit(client, wanted.op.put(id, id), queue.op.push(id, fraction(1) < 0.5 ? debounced : { ...RETRIES, id }))
  const value = `${id} moved`
  const delayMs = fraction(2) < 0.3 ? 0 : FAR_MS
  const job = await takeUntil(client, id)
  const move = commit(client, wanted.op.put(id, value), queue.op.push(value, { ...debounced, delayMs }))
  // The job ends during the move, or during the change after it.
  const endsLate = fraction(3) >= 0.3
  const ending = Promise.allSettled(endsLate ? [move] : []).then(async () => job && end(client, job, fraction(4)))
  const changing = move.then(async () => {
    if (endsLate && job !== undefined) state.reached.followUps++
    if (fraction(5) < 0.3) await cancel(client, [{ id, value }], state)
    else if (fraction(5) < 0.7) await promote(turn, state)
  })
  for (const outcome of await Promise.allSettled([changing, ending]))
    if (outcome.status === 'rejected') throw outcome.reason
}

/** Completes the jobs before the one with this id. Undefined if another client has taken that. */
async function takeUntil(client: Client, id: string): Promise<Job<string> | undefined> {
  for (;;) {
    const job = await queueOf(client).tryTake({ ttlSeconds: 2 })
    if (job === undefined || job.id === id) return job
    await end(client, job, 1)
  }
}

async function promote({ client, id }: DeadlineTurn, { problems, reached }: State): Promise<void> {
  const queue = queueOf(client)
  const { results } = await commit(client, queue.op.promote(id))
  if (results[0] === true) reached.promotions++
  let dueMs: number | undefined
  for await (const job of queue.list({ state: 'delayed' })) if (job.id === id) dueMs = job.atMs
  const pushedMs = (await queue.get(id))?.pushedMs ?? Infinity
  // More of these would crowd a lost job out of the report.
  if (problems.length === 0 && dueMs !== undefined && dueMs > pushedMs + FAR_MS / 2)
    problems.push(`queue-starved: ${id} was promoted, and keeps its deadline`)
}

async function cancel(
  client: Client,
  jobs: readonly { readonly id: string; readonly value: string }[],
  { cancelled, reached }: State,
): Promise<void> {
  const removals = jobs.map(({ id }) => queueOf(client).op.cancel(id))
  const { results, revision } = await commit(
    client,
    ...removals,
    ...jobs.map(({ id }) => wantedOf(client).op.delete(id)),
  )
  for (const { value } of jobs.filter((_, i) => results[i] === true)) cancelled.set(value, revision)
  reached.cancellations = cancelled.size
}

/** These jobs share a segment, if the servers pack them. */
async function cancelSeveral({ client, id: name, fraction }: DeadlineTurn, state: State): Promise<void> {
  const values = [0, 1, 2, 3].map((i) => `${name}.${i}`)
  const jobs = (await queueOf(client).pushMany(values, RETRIES)).map((id, i) => ({ id, value: values[i] as string }))
  await commit(client, ...jobs.map(({ id, value }) => wantedOf(client).op.put(id, value)))
  await cancel(
    client,
    jobs.filter((_, i) => fraction(10 + i) < 0.6),
    state,
  )
}

async function drain(client: Client): Promise<void> {
  const queue = queueOf(client)
  for (;;) {
    const { waiting, active, delayed } = await queue.counts()
    if (waiting + active + delayed === 0) return
    if (waiting === 0) for await (const { id } of queue.list({ state: 'delayed' })) await queue.promote(id)
    try {
      await end(client, await queue.take({ ttlSeconds: 5, timeoutMs: 1_000 }), 1)
    } catch (error) {
      // A dead worker keeps its job until its lease expires.
      if (!hasCode(error, 'timed-out')) throw error
    }
  }
}

const DEADLINES: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: NAME,
  summary: 'moves, promotes and cancels jobs in transactions',
  begin: () => ({ cancelled: new Map(), problems: [], reached: { followUps: 0, promotions: 0, cancellations: 0 } }),
  act: async (turn, state) => (turn.fraction(0) < 0.8 ? moveDeadline(turn, state) : cancelSeveral(turn, state)),
  async settle(client, state) {
    const { problems, cancelled } = state
    // Faults may have cut every turn short.
    await moveDeadline({ client, id: 'last', fraction: () => 0.5 }, state)
    await drain(client)
    const runs = await runsOf(client).scan().all()
    for (const { value } of await wantedOf(client).scan().all())
      if (!runs.some(({ key }) => key === value)) problems.push(`queue-lost: the latest value, ${value}, never ran`)
    for (const { key, version, modRevision } of runs) {
      if (version > 1) problems.push(`queue-twice: ${key} was completed ${version} times`)
      if (modRevision > (cancelled.get(key) ?? Infinity)) problems.push(`queue-cancelled: ${key} was completed`)
    }
    const { count } = await client.range({ prefix: `${NAME}/about/`, countOnly: true })
    if (count > 0) problems.push(`queue-strange: the metadata of ${count} jobs has outlived them`)
  },
  check: ({ problems, reached }) => [
    ...problems,
    ...(reached.followUps === 0 ? ['coverage: no job got a follow-up'] : []),
  ],
  tally: ({ reached }) => reached,
}

export const hasDeadlines = (seed: number): boolean => drawsOf(seed, 'mix', NAME).fraction(0) < SEED_CHANCE

/** Adds these clients and checks to the hooks of the queue workload, in some seeds. */
export function withDeadlines(stage: Stage, hooks: ScenarioHooks): ScenarioHooks {
  if (!hasDeadlines(stage.seed)) return hooks
  const own = startTemplate(DEADLINES, stage, CLIENTS, 'mover')
  return {
    ...hooks,
    clients: { ...hooks.clients, ...own.clients },
    settle: async (members) => void (await Promise.all([own.settle?.(members), hooks.settle?.(members)])),
    check() {
      const [checked, { problems = [], tally }] = [hooks.check(), own.check()]
      return { ...checked, problems: [...(checked.problems ?? []), ...problems], tally: { ...checked.tally, ...tally } }
    },
  }
}
