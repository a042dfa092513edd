/**
 * The example shop as a killable process. It places orders continuously and reports acknowledged ones to its parent.
 * Its client may come from another release's build.
 */
import { openShop, type Shop } from '../../examples/fleet.ts'
import type * as Library from '../../src/index.ts'
import { pause } from '../support/processes.testkit.ts'

/** Reports an acknowledged order, or that the instance has stopped ordering. */
export type InstanceReport = { readonly type: 'ordered'; readonly id: string } | { readonly type: 'closed' }

const notifyParent = (report: InstanceReport): void => void process.send?.(report)

/** Retries an order until it is acknowledged, logging in again each time. */
async function order(shop: Shop, id: string): Promise<void> {
  for (;;) {
    const login = await shop.app.request('/login/ann', { method: 'POST' })
    const request = { method: 'PUT', body: 'tea', headers: { authorization: await login.text() } }
    const answer = await shop.app.request(`/shop/orders/${id}`, request)
    if (answer.ok) return
    await pause(50)
  }
}

async function runInstance(name: string, library: string, endpoints: readonly string[]): Promise<void> {
  const { Skein } = (await import(library)) as typeof Library
  const shop = await openShop(name, Skein.connect({ endpoints, timeoutMs: 60_000 }))
  const closing = new AbortController()
  process.on('message', () => closing.abort())
  while (!closing.signal.aborted) {
    const id = crypto.randomUUID()
    await order(shop, id)
    notifyParent({ type: 'ordered', id })
    await pause(20)
  }
  notifyParent({ type: 'closed' })
}

const [name, library, ...endpoints] = process.argv.slice(2)
if (process.send !== undefined && name !== undefined && library !== undefined) {
  // Exit when the parent does.
  process.on('disconnect', () => process.exit(0))
  await runInstance(name, library, endpoints)
}
