/**
 * The scenario `steps`: clients push, wake, retry and cancel orders, while their workers are killed and redeployed with
 * changed code. Each step's writes commit once, no wake-up is lost, every run ends, and no key is left.
 */
import { connectClient, type Client } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import { several, type ScenarioHooks, type Stage } from '../../run-case.ts'
import type { Scenario } from '../../scenario.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { scenarioFrom, type OperationContext, type ScenarioTemplate } from '../scenario-template.ts'
import {
  applicationOf,
  PLANS,
  PREFIX,
  RETRIES,
  startWorkers,
  type OrderService,
  type Outside,
  type Plan,
} from './application.ts'
import { checkEffects, type ExpectedOrder, type UndoneRange } from './checker.ts'

export type StepsState = {
  readonly stage: Stage
  readonly orders: Map<string, ExpectedOrder>
  readonly undos: UndoneRange[]
  readonly observed: Map<string, string>
  readonly problems: string[]
  readonly tally: Record<'completed' | 'replayed' | 'woken' | 'retried' | 'cancelled' | 'killed', number>
  /** Whether children may have outlived their parent. Their results then stay until they expire. */
  mayLeaveResults: boolean
}

const WORKERS = 2
const MAX_ORDERS = 30
/** Clients act on this many of the latest orders, which are likely to be unfinished. */
const RECENT = 5
const MAX_LIFE_MS = 4_000
const TIMEOUT_MS = 3_000
const POLL_MS = 500
/** Longer than a parent's poll for its children, and than two passes of the sweep. */
const STALL_MS = 150_000
/** Waiting for the sweep is slow, so only some seeds need it. */
const SWEEP_EVERY_SEEDS = 4
const OF_JOB = /^flows\/(?:orders|parts)\/(jobs|claims|later|about|dead|why|steps|workflows|results)\//

export const STEPS: ScenarioTemplate<StepsState, readonly [stage: Stage]> = {
  name: 'steps',
  summary: 'jobs with durable steps lose their workers: each step commits once, every run ends, and no key is left',
  begin: (stage) => ({
    stage,
    orders: new Map(),
    undos: [],
    observed: new Map(),
    problems: [],
    tally: { completed: 0, replayed: 0, woken: 0, retried: 0, cancelled: 0, killed: 0 },
    mayLeaveResults: false,
  }),
  act,
  async settle(client, state) {
    const app = applicationOf(client)
    // Every run of the scenario reaches every plan, whatever the faults have let through.
    for (const plan of PLANS) await push(app, state, `calm-${plan}`, plan)
    await abandonOne(app, state)
    await finishOrders(client, state)
    if (state.tally.replayed === 0) state.problems.push('coverage: no step was replayed')
  },
  check: ({ problems }) => problems,
  tally: ({ tally }) => tally,
}

export const STEPS_SCENARIO: Scenario = scenarioFrom(STEPS, (_stage, hooks) => ({
  ...hooks,
  observers: workersOf(hooks.state),
}))

async function act({ client, id, fraction, integer }: OperationContext, state: StepsState): Promise<void> {
  const { orders } = state
  const app = applicationOf(client)
  const [name = '', order] = [...orders].at(-1 - integer(0, RECENT)) ?? []
  if (order === undefined || (fraction(1) < 0.1 && orders.size < MAX_ORDERS))
    return push(app, state, id, PLANS[integer(2, PLANS.length)] as Plan)
  if (fraction(3) < 0.03) return remove(app, state, name, async () => app.orders.cancel(name, { force: true }))
  if (fraction(4) < 0.05 && order.plan !== 'maps') return cancelOrder(app, state, name)
  if ((order.plan === 'waits' || order.plan === 'expires') && fraction(5) < 0.4) return pay(app, state, name)
  if (order.plan === 'dies' && (await app.orders.get(name))?.state === 'dead') await repair(app, state, name)
  return undefined
}

async function push(app: OrderService, { orders, undos }: StepsState, id: string, plan: Plan): Promise<void> {
  const order: ExpectedOrder = { plan, isAcknowledged: false }
  orders.set(id, order)
  const { revision } = await app.client
    .txn()
    .do(app.orders.op.push(plan, { id, ...RETRIES }))
    .commit()
  order.isAcknowledged = !undos.some((undo) => revision > undo.revision && revision <= undo.untilRevision)
}

/** Wakes the order only once, so that no second wake-up makes up for a lost one. */
async function pay(
  { client, facts, orders }: OrderService,
  { tally, orders: expected }: StepsState,
  id: string,
): Promise<void> {
  const key = `paid/${id}`
  const outcome = await client.txn().if(facts.when(key).missing()).do(facts.op.put(key, 1), orders.op.wake(id)).commit()
  if (outcome.succeeded && outcome.results[1]) tally.woken++
  if (outcome.succeeded) (expected.get(id) as ExpectedOrder).isPaid = true
}

async function repair({ facts, orders }: OrderService, { tally }: StepsState, id: string): Promise<void> {
  await facts.put(`repaired/${id}`, 1)
  await orders.dead.retry(id)
  tally.retried++
}

async function remove(
  { client }: OrderService,
  state: StepsState,
  id: string,
  call: () => Promise<boolean>,
): Promise<void> {
  const order = state.orders.get(id) as ExpectedOrder
  try {
    if (!(await call())) return
    state.tally.cancelled++
    order.removal = { revision: (await client.range({ key: PREFIX })).header?.revision }
  } catch (error) {
    order.removal ??= { revision: undefined }
    state.mayLeaveResults ||= order.plan === 'maps'
    throw error
  }
}

async function cancelOrder(app: OrderService, state: StepsState, id: string, force = false): Promise<void> {
  const isOlder = state.stage.seed % SWEEP_EVERY_SEEDS === 0
  return remove(app, state, id, async () =>
    isOlder ? removeWithoutSteps(app.client, id) : app.orders.cancel(id, { force }),
  )
}

/** Cancels an order in the middle of its run. */
async function abandonOne(app: OrderService, state: StepsState): Promise<void> {
  const { simulation } = state.stage
  const id = 'abandoned'
  await push(app, state, id, 'waits')
  const workers = startWorkers(app, outsideOf(state), 1)
  const untilMs = simulation.nowMs + STALL_MS
  while ((await app.orders.get(id))?.state !== 'delayed' && simulation.nowMs < untilMs) await simulation.sleep(POLL_MS)
  await cancelOrder(app, state, id, true)
  await Promise.all(workers.map(async (worker) => worker.stop({ withinMs: POLL_MS })))
  if (state.orders.get(id)?.removal === undefined) state.problems.push('coverage: no suspended run was cancelled')
}

/** Removes a delayed job as a client does that knows no steps. */
async function removeWithoutSteps(client: Client, id: string): Promise<boolean> {
  const keys = client.with({})
  const [later, about] = [`${PREFIX}orders/later/${id}`, `${PREFIX}orders/about/${id}`]
  const removal = client.txn().if(keys.when(later).exists()).do(keys.op.delete(later), keys.op.delete(about))
  return (await removal.commit()).succeeded
}

function outsideOf({ stage, observed, undos, problems, tally }: StepsState): Outside {
  return {
    sleep: async (ms) => stage.simulation.sleep(ms),
    observe(order, what, value) {
      const subject = `the ${what} of ${order}`
      const earlier = observed.get(subject)
      observed.set(subject, value)
      if (earlier === undefined) return
      tally.replayed++
      if (earlier !== value && undos.length === 0)
        problems.push(`step-replay: ${subject} was ${earlier}, and then ${value}`)
    },
  }
}

/** Each process is stopped or killed again and again, and returns with either release. */
export function workersOf(state: StepsState): ScenarioHooks['clients'] {
  const { stage, tally } = state
  const { simulation, cluster, access } = stage
  return several(WORKERS, 'step-worker', async (name) => {
    for (let life = 0; stage.running; life++) {
      const draws = drawsOf(stage.seed, name, String(life))
      const options = { ...access, endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS }
      const client = connectClient(simulation.process(name).world, options)
      const workers = startWorkers(applicationOf(client), outsideOf(state), draws.fraction(0) < 0.5 ? 1 : 2)
      await simulation.sleep(draws.fraction(1) * MAX_LIFE_MS)
      if (draws.fraction(2) < 0.5) await Promise.all(workers.map(async (worker) => worker.stop({ withinMs: POLL_MS })))
      else tally.killed++
      client.close()
    }
  })
}

/** Runs the orders in the client's space to their end, and checks what they have left. */
export async function finishOrders(client: Client, state: StepsState): Promise<void> {
  const {
    stage: { simulation },
    orders,
    undos,
    problems,
    tally,
  } = state
  const app = applicationOf(client)
  const workers = startWorkers(app, outsideOf(state), 2)
  for (const [id, { plan }] of orders) {
    if (plan !== 'waits') continue
    await pay(app, state, id)
  }
  for (const untilMs = simulation.nowMs + STALL_MS; ; await simulation.sleep(POLL_MS)) {
    const problem = await tidy(app, state)
    if (problem === undefined || problems.length > 0) break
    if (simulation.nowMs < untilMs) continue
    // A run waits for the rest of an undo.
    if (undos.every(({ isDone }) => isDone)) problems.push(problem)
    else for (const order of orders.values()) order.isAcknowledged = false
    break
  }
  await Promise.all(workers.map(async (worker) => worker.stop({ withinMs: POLL_MS })))
  const effects = await app.effects.scan().all()
  tally.completed += effects.filter(({ key }) => key.endsWith('/done')).length
  const [reserved = 0, completed = 0] = (await app.facts.getMany(['reserved', 'completed'])).map((fact) => fact?.value)
  problems.push(...checkEffects({ orders, undos, effects, reserved, completed }))
}

/** Retries dead orders, and in the end deletes dead parts. Resolves with the problem, should the queues stay as they are. */
async function tidy(app: OrderService, state: StepsState): Promise<string | undefined> {
  const keys = (await app.client.range({ prefix: PREFIX, keysOnly: true })).kvs.map(({ key }) => text(key))
  const inSections = (...sections: readonly string[]): readonly string[] =>
    keys.filter((key) => sections.includes(OF_JOB.exec(key)?.[1] ?? ''))
  const isOrderDead = keys.some((key) => key.startsWith(`${PREFIX}orders/dead/`))
  if (isOrderDead)
    for await (const { id, error = '' } of app.orders.list({ state: 'dead' })) {
      if (!error.includes('broken')) state.problems.push(`step-dead: ${id} was dead-lettered: ${error}`)
      await repair(app, state, id)
    }
  const unfinished = inSections('jobs', 'later')
  if (isOrderDead || unfinished.length > 0) return `step-stalled: not all runs end: ${unfinished.join(', ')}`
  if (inSections('dead').length > 0)
    for await (const { id } of app.parts.list({ state: 'dead' })) await app.parts.dead.delete(id)
  const excused = state.mayLeaveResults || state.undos.length > 0 ? inSections('results') : []
  const left = keys.find((key) => OF_JOB.test(key) && !excused.includes(key))
  return left === undefined ? undefined : `step-orphan: ${left} is left after all jobs have ended`
}
