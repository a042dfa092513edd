/** The application's workers for `steps.ts`: an order is one function, with every kind of step. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client, Job, JobQueue, View } from '../../../../src/client/index.ts'
import type { Application, Stoppable } from '../application.ts'
import { book } from './receipts.ts'

export type Order = { readonly scope: string; readonly name: string; readonly isDeclined: boolean }
type Parcel = { readonly scope: string; readonly receipt: string }

export const ORDER_QUEUE = 'orders'
export const PARCEL_QUEUE = 'parcels'
export const PARCELS = ['first-parcel', 'second-parcel'] as const
export const PAYMENTS = 'payments/'
/** Long enough for kills and redeploys to interrupt a step. */
const CHARGE_MS = 1_500
const SLEEP_MS = 1_200

export const ordersOf = (client: Client): JobQueue<Order> => client.queue<Order>(ORDER_QUEUE)
export const parcelsOf = (client: Client): JobQueue<Parcel, string> => client.queue<Parcel, string>(PARCEL_QUEUE)
export const paymentsOf = (client: Client): View<string> => client.with<string>({ prefix: PAYMENTS })

async function runOrder({ client, reached }: Application, job: Job<Order>): Promise<void> {
  const { scope, name, isDeclined } = job.value
  const commit = async (stepName: string): Promise<void> =>
    job.step(stepName, async (step) => step.transact(async (tx) => book(tx, client, scope, `${name}/${stepName}`)))
  if (job.attempt > 1) reached('runs resumed after a lost worker')
  await commit('reserve')
  try {
    await job.step(
      'charge',
      async (step) => {
        await pause(CHARGE_MS)
        if (step.attempt === 1) throw new Error('the gateway is busy')
        reached('steps retried')
        if (isDeclined) step.fail(new Error('the card is declined'), { final: true })
      },
      { backoffMs: SLEEP_MS },
    )
  } catch {
    await commit('release')
    return reached('runs compensated')
  }
  await job.sleep('cool off', SLEEP_MS)
  // The timeout outlasts the check, so a lost wake-up leaves the run stuck.
  await job.waitFor('paid', async (tx) => tx.get(paymentsOf(client), job.id), { timeout: '1d' })
  const parcels = PARCELS.map((parcel) => ({ scope, receipt: `${name}/${parcel}` }))
  const outcomes = await job.map('ship', parcelsOf(client), parcels)
  await commit(parcels.every(({ receipt }, i) => outcomes[i]?.result === receipt) ? 'close' : 'wrong-outcomes')
  return reached('runs completed')
}

export function startWorkers(application: Application): readonly Stoppable[] {
  const { client, workerOptions } = application
  const options = { ...workerOptions, concurrency: 4 }
  return [
    ordersOf(client).work(async (job) => runOrder(application, job), options),
    parcelsOf(client).work(
      async (job) =>
        job.transact(async (tx) => {
          await book(tx, client, job.value.scope, job.value.receipt)
          return job.value.receipt
        }),
      options,
    ),
  ]
}
