/**
 * The application of the scenario `steps`: orders, and the parts that they fan out to. Every step writes a key of its own,
 * an effect, whose version counts its commits. Two releases of the handler run side by side.
 */
import { codecs, type Client, type Job, type JobQueue, type Tx, type View, type Worker } from '../../../client/index.ts'

export const PLANS = ['sleeps', 'waits', 'maps', 'races', 'compensates', 'dies', 'expires'] as const
export type Plan = (typeof PLANS)[number]

type Part = { readonly order: string; readonly kind: (typeof PART_KINDS)[number] }

export type OrderService = {
  readonly client: Client
  readonly orders: JobQueue<Plan>
  readonly parts: JobQueue<Part>
  /** `ORDER/STEP`. They are outside `PREFIX`, so that no undo hides a commit. */
  readonly effects: View<string>
  /** `paid/ORDER`, `repaired/ORDER`, and the counters `reserved` and `completed`. */
  readonly facts: View<number>
}

/** What the handlers do outside the store. */
export type Outside = {
  readonly sleep: (ms: number) => Promise<void>
  /** Notes a value that must be the same whenever the handler gets here. */
  readonly observe: (order: string, what: string, value: string) => void
}

export const PREFIX = 'flows/'
/** Only a step may dead-letter a job, however many workers it loses. */
export const RETRIES = { attempts: 1_000, backoffMs: 50, backoffFactor: 1 } as const
const PART_KINDS = ['transacts', 'steps', 'fails'] as const
export const MERGED = 'transacts,steps,out of stock'

/** The effects of a completed order, beside `reserve`, `charge` and `done`. */
export const EFFECTS: Readonly<Record<Plan, readonly string[]>> = {
  sleeps: [],
  waits: ['paid'],
  maps: ['merge'],
  races: ['winner'],
  compensates: ['refund'],
  dies: ['fragile'],
  expires: ['settled'],
}

export const applicationOf = (client: Client): OrderService => ({
  client,
  orders: client.queue(`${PREFIX}orders`),
  parts: client.queue(`${PREFIX}parts`),
  effects: client.with({ prefix: 'flow-effects/', codec: codecs.text }),
  facts: client.with({ prefix: 'flow-facts/', codec: codecs.json<number>() }),
})

export function startWorkers(app: OrderService, outside: Outside, release: 1 | 2): readonly Worker[] {
  const options = { concurrency: 3, ttlSeconds: 2, onError: () => undefined }
  return [
    app.orders.work(async (job) => handleOrder(app, outside, release, job), options),
    app.parts.work(async (job) => handlePart(app, job), options),
  ]
}

async function handleOrder(app: OrderService, outside: Outside, release: 1 | 2, job: Job<Plan>): Promise<unknown> {
  const { effects, facts } = app
  const write = (tx: Tx, name: string): void => tx.do(effects.op.put(`${job.id}/${name}`, ''))
  const reserve = async (): Promise<void> => {
    const number = await job.step('reserve', async (step) =>
      step.transact(async (tx) => {
        const reserved = ((await tx.get(facts, 'reserved')) ?? 0) + 1
        tx.do(facts.op.put('reserved', reserved))
        write(tx, 'reserve')
        return reserved
      }),
    )
    outside.observe(job.id, 'reservation', String(number))
  }
  const charge = async (): Promise<void> =>
    job.step('charge', async (step) => {
      outside.observe(job.id, 'idempotency key', step.idempotencyKey)
      await outside.sleep(100)
      if (job.value === 'sleeps' && step.attempt === 1) throw new Error('the bank is busy')
      return step.transact((tx) => write(tx, 'charge'))
    })
  const audit = async (): Promise<void> =>
    job.step(`${job.id}/audit`, async (step) => step.transact((tx) => write(tx, 'audit')), { ifPassed: 'run' })
  // The second release adds a step, and starts the others at once and in another order. The first may refuse its jobs.
  if (release === 1) await reserve().then(charge)
  else await Promise.all([audit(), charge(), reserve()])
  await followPlan(app, outside, job)
  return job.transact(async (tx) => {
    const completed = (await tx.get(facts, 'completed')) ?? 0
    // Gives other workers the time to conflict.
    await outside.sleep(50)
    tx.do(facts.op.put('completed', completed + 1))
    write(tx, 'done')
  })
}

async function effectStep(
  { effects }: OrderService,
  job: Pick<Job<unknown>, 'step'>,
  key: string,
  value = '',
): Promise<void> {
  await job.step(key, async (step) => step.transact((tx) => tx.do(effects.op.put(key, value))))
}

async function followPlan(app: OrderService, outside: Outside, job: Job<Plan>): Promise<unknown> {
  const { effects, facts, parts } = app
  const { id, value: plan } = job
  const writeIf = async (tx: Tx, fact: string, name: string): Promise<number | undefined> => {
    const found = await tx.get(facts, `${fact}/${id}`)
    if (found !== undefined) tx.do(effects.op.put(`${id}/${name}`, ''))
    return found
  }
  switch (plan) {
    case 'sleeps':
      return job.sleep('cool off', 1_200)
    // No wrong clock reaches this timeout, so a lost wake-up stalls the order.
    case 'waits':
      return job.waitFor('paid', async (tx) => writeIf(tx, 'paid', 'paid'), { timeout: '3650d' })
    case 'expires':
      return settle(app, job)
    case 'maps': {
      const outcomes = await job.map(
        'parts',
        parts,
        PART_KINDS.map((kind) => ({ order: id, kind })),
        RETRIES,
      )
      return effectStep(app, job, `${id}/merge`, outcomes.map(({ result, error }) => error ?? result).join())
    }
    case 'races': {
      const quotes = [150, 20].map(async (ms) => job.step(`quote ${ms}`, async () => outside.sleep(ms).then(() => ms)))
      outside.observe(id, 'winner', String(await Promise.race(quotes)))
      const { winner } = await job.race('bids', {
        placed: async () => effectStep(app, job, `${id}/bid`),
        withdrawn: async () => effectStep(app, job, `${id}/withdrawal`),
      })
      outside.observe(id, 'bid', winner)
      await job.sleep('think', 1_100)
      return effectStep(app, job, `${id}/winner`)
    }
    case 'compensates':
      return job
        .step('ship', (step) => step.fail(new Error('no courier')), { attempts: 2 })
        .catch(async () => effectStep(app, job, `${id}/refund`))
    case 'dies':
      return job.step('fragile', async (step) => {
        if ((await facts.get(`repaired/${id}`)) === undefined) step.fail(new Error('broken'), { final: true })
        return step.transact(async (tx) => writeIf(tx, 'repaired', 'fragile'))
      })
    default:
      return plan satisfies never
  }
}

/** Waits briefly for the payment. The timeout takes the payment's key, so that a later payer is refused. */
async function settle(app: OrderService, job: Job<Plan>): Promise<void> {
  const key = `paid/${job.id}`
  const check = async (tx: Tx): Promise<number | undefined> => tx.get(app.facts, key)
  const onTimeout = async (tx: Tx): Promise<unknown> => (await check(tx)) ?? tx.do(app.facts.op.put(key, 0))
  const paid = await job.waitFor('paid', check, { timeoutMs: 1_500, onTimeout })
  return effectStep(app, job, `${job.id}/settled`, paid === 1 ? 'shipped' : 'refunded')
}

async function handlePart(app: OrderService, job: Job<Part>): Promise<unknown> {
  const { order, kind } = job.value
  const key = `${order}/part ${kind}`
  if (kind === 'transacts')
    return job.transact((tx) => {
      tx.do(app.effects.op.put(key, ''))
      return kind
    })
  await effectStep(app, job, key)
  if (kind === 'fails') return job.fail(new Error('out of stock'), { final: true })
  await job.sleep('dry', 1_100)
  return kind
}
