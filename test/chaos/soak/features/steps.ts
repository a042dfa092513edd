/** Durable steps: each step's writes commit once, no wake-up is lost, every run ends, and it leaves no key. */
import type { Client } from '../../../../src/client/index.ts'
import { text } from '../../../../src/platform/base/index.ts'
import { eventually } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { clearScopes, dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'
import { type Books, checkBooks, checkIdle, readBooks, takeDeadJobs } from './receipts.ts'
import { ORDER_QUEUE, ordersOf, PARCEL_QUEUE, PARCELS, parcelsOf, PAYMENTS, paymentsOf } from './step-workers.ts'

/** An order is paid this many orders later, so that some payments come before the wait and some during it. */
const PAYMENT_LAG = 2
const DECLINE_EVERY = 4

export type PushedOrder = { readonly name: string; readonly isDeclined: boolean; isAcknowledged: boolean }

/** An order that was acknowledged, or has started, has taken exactly the steps of its path. */
export function checkRuns(orders: readonly PushedOrder[], books: Books): readonly string[] {
  const owed = orders
    .filter(({ name, isAcknowledged }) => isAcknowledged || books.receipts.has(`${name}/reserve`))
    .flatMap(({ name, isDeclined }) => {
      const path = isDeclined ? ['reserve', 'release'] : ['reserve', ...PARCELS, 'close']
      return path.map((step) => `${name}/${step}`)
    })
  const stray = [...books.receipts.keys()].filter((receipt) => !owed.includes(receipt))
  return [...checkBooks(books, owed), ...stray.map((receipt) => `wrong-path: ${receipt} has committed`)]
}

async function checkEnded(client: Client): Promise<readonly string[]> {
  const problems = [...(await checkIdle(ordersOf(client))), ...(await checkIdle(parcelsOf(client)))]
  for (const prefix of [`${ORDER_QUEUE}/steps/`, `${ORDER_QUEUE}/workflows/`, `${PARCEL_QUEUE}/results/`])
    for (const { key } of (await client.range({ prefix, limit: 1 })).kvs) problems.push(`orphan: ${text(key)} is left`)
  return problems
}

const RUNS: SoakWorkload = {
  name: 'steps',
  clients: 1,
  pauseMs: 5_000,
  needsUpgrade: true,
  open(context) {
    const { soak, client, scope, firstScope } = context
    const orders: PushedOrder[] = []
    const dead: string[] = []
    let paid = 0
    /** Never repeats an acknowledged wake-up, which would hide its loss. */
    const payUpTo = async (count: number): Promise<void> => {
      for (; paid < count; paid++) {
        const id = scope + (orders[paid] as PushedOrder).name
        const { results } = await client
          .txn()
          .do(paymentsOf(client).op.put(id, 'paid'), ordersOf(client).op.wake(id))
          .commit()
        if (results[1] === true) soak.reached('runs woken')
      }
    }
    return {
      async act({ client: own, id: name, number }) {
        const isDeclined = number % DECLINE_EVERY === 2
        const order = { name, isDeclined, isAcknowledged: false }
        orders.push(order)
        await ordersOf(own).push({ scope, name, isDeclined }, { id: scope + name })
        order.isAcknowledged = true
        await payUpTo(orders.length - PAYMENT_LAG)
      },
      async check() {
        await payUpTo(orders.length)
        // A delayed push can start a run at any moment, so the books too may have to be read again.
        const problems = await eventually(async () => {
          await takeDeadJobs(ordersOf(client), dead)
          await takeDeadJobs(parcelsOf(client), dead)
          return [...(await checkEnded(client)), ...checkRuns(orders, await readBooks(client, scope))]
        })
        return [...dead, ...problems]
      },
      history: () => dump(orders),
      async clear() {
        await clearScopes(context)
        // This window's payments stay, for a push that is still on its way.
        if (scope !== firstScope) await client.deleteRange({ key: PAYMENTS + firstScope, rangeEnd: PAYMENTS + scope })
      },
    }
  },
}

export const STEPS: Feature = {
  workers: 'steps',
  cases: ['steps retried', 'runs woken', 'runs compensated', 'runs completed'],
  rareCases: ['runs resumed after a lost worker'],
  start: () => ({ workloads: [RUNS] }),
}
