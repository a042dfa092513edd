/**
 * Two services share a cluster, and each has a space of its own. They can use the same keys, and neither sees the
 * other's data.
 */
import { Skein } from 'skein/client'
import { endpoints } from './endpoints.ts'

await using client = Skein.connect({ endpoints })
const names = ['example-orders', 'example-carts']
const existing = await client.spaces.list()
for (const name of names) if (existing.every((space) => space.name !== name)) await client.spaces.create(name)

const [orders, carts] = names.map((name) => client.space(name))
await orders?.put('ann', 'two books')
await carts?.put('ann', 'a lamp')
for (const space of [orders, carts]) {
  const found = await space?.get('ann')
  console.log(new TextDecoder().decode(found?.value))
}

for (const name of names) await client.spaces.delete(name)
