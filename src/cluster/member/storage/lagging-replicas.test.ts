/** A replica on a full disk lags, so other servers serve its reads. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client, type Register } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../scenario.testkit.ts'

/** Longer than the lag at which a replica counts as far behind. */
const LONG_MS = 13_000

function clientOf(it: ClusterTest, server: SimServer): Client {
  return connectClient(it.simulation.process('client').world, { endpoints: [server.address], timeoutMs: 20_000 })
}

const fill = (server: SimServer): void => void (server.process.disk.capacityBytes = server.process.disk.usedBytes)
const empty = (server: SimServer): void => void (server.process.disk.capacityBytes = Number.POSITIVE_INFINITY)

/** Writes more than fits on the full disk. */
async function write(it: ClusterTest, server: SimServer, value: string): Promise<void> {
  for (let i = 0; i < 10; i++) assert.equal(await it.put(server, `fill${i}`, 'z'.repeat(4_000)), 'ok')
  assert.equal(await it.put(server, 'price', value), 'ok')
}

clusterTest('a lagging replica forwards reads and watches, and serves them if no other can', {}, async (it) => {
  const leader = await it.leader()
  const [full, other] = (await it.followers()) as [SimServer, SimServer]
  assert.equal(await it.put(leader, 'price', 'old'), 'ok')
  const client = clientOf(it, full)
  await it.until('the value is there', () => full.running?.status().revision === leader.running?.status().revision)
  const heard: string[] = []
  const watch = client.watch({ key: 'price' })
  await watch.started
  const hearing = (async (): Promise<void> => {
    for await (const { events } of watch) heard.push(...events.map(({ kv }) => codecs.text.decode(kv.value)))
  })()
  fill(full)
  await write(it, leader, 'new')
  await it.simulation.sleep(LONG_MS)
  assert.equal(it.count('copy-far-behind'), 1)
  const read = async (): Promise<string | undefined> => {
    const found = await client.get('price', { serializable: true })
    return found && codecs.text.decode(found.value)
  }
  assert.equal(await read(), 'new')
  await it.until('the watch goes on elsewhere', () => heard.includes('new'))
  const late = client.watch({ key: 'price', startRevision: 1 })
  const [first] = (await late[Symbol.asyncIterator]().next()).value?.events ?? []
  assert.equal(first && codecs.text.decode(first.kv.value), 'old')
  assert.equal(await it.put(leader, 'price', 'newer'), 'ok')
  await it.until('the watch hears more', () => heard.includes('newer'))
  for (const server of [leader, other]) server.crash()
  await it.simulation.sleep(5_000)
  assert.equal(await read(), 'old')
  for (const server of [leader, other]) server.start()
  empty(full)
  // The local replica serves again once it has caught up.
  await it.until('the disk has space', () => it.count('disk-has-space') === 1)
  while ((await read()) !== 'newer') await it.simulation.sleep(500)
  watch.close()
  late.close()
  await hearing
  client.close()
})

clusterTest('a replica of an available space on a full disk forwards reads', {}, async (it) => {
  const leader = await it.leader()
  const [full] = (await it.followers()) as [SimServer]
  const [client, others] = [clientOf(it, full), clientOf(it, leader)]
  await others.spaces.create('carts', { kind: 'available', replicas: 3 })
  const priceOf = (by: Client): Register<string> => by.space('carts', { kind: 'available' }).register('price')
  await priceOf(others).put('old')
  await it.simulation.sleep(2_000)
  assert.deepEqual(await priceOf(client).get(), 'old')
  fill(full)
  for (let i = 0; i < 20; i++)
    await others.space('carts', { kind: 'available' }).register(`fill${i}`).put('z'.repeat(4_000))
  await priceOf(others).put('new')
  await it.simulation.sleep(LONG_MS)
  assert.deepEqual(await priceOf(client).get(), 'new')
  empty(full)
  client.close()
  others.close()
})
