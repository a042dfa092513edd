/** A watch from now on never delivers its client's earlier writes, in any kind of space. */
import assert from 'node:assert/strict'
import { clientOf } from './available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const ROUNDS = 40

/** A common interface over the kinds of space. */
type Watched = {
  readonly put: (key: string, value: string) => Promise<unknown>
  readonly watch: () => AsyncIterable<unknown> & { readonly started: Promise<unknown>; close(): void }
  /** Extracts the value from a watch event. */
  readonly valueOf: (told: unknown) => string
}

/** Opens many watches and returns each one's first event. */
async function firstNews(it: ClusterTest, { put, watch, valueOf }: Watched): Promise<readonly string[]> {
  const first: string[] = []
  for (let round = 0; round < ROUNDS; round++) {
    for (const state of ['new', 'checked', 'waiting']) await put('order/1', state)
    const watching = watch()
    const told = watching[Symbol.asyncIterator]().next()
    await watching.started
    await it.simulation.sleep(100)
    await put('order/1', 'paid')
    first.push(valueOf((await told).value))
    watching.close()
  }
  return Array.from(new Set(first))
}

type Strong = { readonly events: readonly { readonly kv: { readonly value: Uint8Array } }[] }
type Wide = { readonly events: readonly { readonly entry: { readonly value: string } }[] }

clusterTest('in strong and sharded spaces a watch starts after its client’s writes', { servers: 4 }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  await client.spaces.create('orders')
  await client.spaces.createSharded('users')
  for (const space of [client, client.space('orders')]) {
    const strong: Watched = {
      put: async (key, value) => space.put(key, value),
      watch: () => space.watch({ prefix: 'order/' }),
      valueOf: (told) => new TextDecoder().decode((told as Strong).events[0]?.kv.value),
    }
    assert.deepEqual(await firstNews(it, strong), ['paid'])
  }
  const users = client.space('users', { kind: 'sharded' })
  const wide: Watched = {
    put: async (key, value) => users.put(key, value),
    watch: () => users.watch({ prefix: 'order/' }),
    valueOf: (told) => String((told as Wide).events[0]?.entry.value),
  }
  assert.deepEqual(await firstNews(it, wide), ['paid'])
  client.close()
})

clusterTest(
  'in an available space a watch starts after its client’s writes, even on a lagging replica',
  {},
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    await client.spaces.create('carts', { kind: 'available' })
    const carts = client.space('carts', { kind: 'available' })
    for (let round = 0; round < 12; round++) {
      const theme = carts.register(`theme ${round}`)
      await it.simulation.sleep(1_000)
      const used = (await carts.replicationLag())[0]?.name
      const home = it.cluster.servers.find(({ name }) => name === used)
      const far = it.cluster.servers.filter((server) => server !== home)[round % 2]
      assert.ok(home && far)
      // The far server gets the write via the third one, which takes 250 ms.
      it.simulation.partition(home.name, far.name)
      await it.simulation.sleep(200)
      await theme.put('before', { replicas: 2 })
      home.crash()
      const watch = carts.watch({ name: `theme ${round}` })
      const told = watch[Symbol.asyncIterator]().next()
      await watch.started
      await it.simulation.sleep(1_000)
      await theme.put('after')
      const { value: change } = await told
      assert.deepEqual(change?.type === 'register' ? change.values : change?.type, ['after'], `round ${round}`)
      watch.close()
      it.simulation.heal(home.name, far.name)
      home.start()
      await it.simulation.sleep(3_000)
    }
    client.close()
  },
)
