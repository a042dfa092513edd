/**
 * Tests the example application with three instances: in the simulator, where instances crash, and with real servers
 * that are killed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openShop, type Shop } from '../../examples/fleet.ts'
import { type Client, Skein } from '../../src/index.ts'
import { lab, type Scene } from '../../src/lab/sandbox/index.ts'
import { startFleet } from './fleet.testkit.ts'
import { serverProcesses } from '../support/processes.testkit.ts'

const INSTANCES = ['a', 'b', 'c']

/** Logs in and orders, as a customer does. The order must be acknowledged. */
async function order(shop: Shop, id: string): Promise<void> {
  const login = await shop.app.request('/login/ann', { method: 'POST' })
  const request = { method: 'PUT', body: 'tea', headers: { authorization: await login.text() } }
  const answer = await shop.app.request(`/shop/orders/${id}`, request)
  assert.match(await answer.text(), /^ordered/)
}

/** Returns the orders that were confirmed, sorted. An order that was confirmed twice is in the list twice. */
async function confirmed(client: Client, orders: number): Promise<readonly string[]> {
  for (;;) {
    const found: string[] = []
    for await (const { key } of client.scan({ prefix: 'shop/sent/' }))
      found.push(new TextDecoder().decode(key).split('/')[2] ?? '')
    const { count } = await client.range({ prefix: 'shop/mails/jobs/', countOnly: true })
    if (found.length >= orders && count === 0) return found.toSorted()
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
}

test('instances crash, and each order that was acknowledged is confirmed once', async () => {
  const scenario = async (world: Scene) => {
    const { endpoints } = await world.cluster(3)
    const ordered: string[] = []
    const instances = INSTANCES.map((name) =>
      world.process(name, async () => {
        const shop = await openShop(name, Skein.connect({ endpoints }))
        for (let i = 0; i < 4; i++) {
          const id = `${name}-${crypto.randomUUID()}`
          await order(shop, id)
          ordered.push(id)
        }
      }),
    )
    for (const instance of instances) {
      await world.sleep(20 + 100 * Math.random())
      instance.crash()
      instance.restart()
    }
    await world.sleep(5_000)
    const all = await confirmed(Skein.connect({ endpoints }), ordered.length)
    return { lost: ordered.filter((id) => !all.includes(id)), twice: all.length - new Set(all).size }
  }
  const checks = {
    'each order is confirmed once': ({ lost, twice }: { lost: string[]; twice: number }) =>
      (lost.length === 0 && twice === 0) || `${lost.length} orders are lost and ${twice} confirmed twice`,
  }
  await lab.simulate(scenario, { seeds: 5, checks })
})

test('servers and instances are killed while they work, and each order is confirmed once', async (t) => {
  const servers = await serverProcesses(3)
  t.after(() => servers.close())
  await servers.startAll()
  const client = Skein.connect({ endpoints: servers.endpoints, timeoutMs: 60_000 })
  t.after(() => client.close())
  await client.put('shop/settings/texts', '{}')
  const fleet = startFleet(servers.endpoints, client)
  t.after(() => fleet.close())
  for (const name of INSTANCES) fleet.start(name)
  await fleet.worked(INSTANCES, 5)
  for (const [i, name] of INSTANCES.entries()) {
    await Promise.all([servers.kill(i), fleet.kill(name)])
    const others = INSTANCES.filter((other) => other !== name)
    await fleet.worked(others, 5)
    servers.start(i)
    fleet.start(name)
    await fleet.worked(INSTANCES, 5)
  }
  await fleet.finish()
  t.diagnostic(`${fleet.ordered.length} orders`)
})
