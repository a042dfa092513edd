/**
 * A sharded space with the user as partition key, covering the profile, the orders and a secondary index. An order and
 * its index entry change in one transaction, so they stay consistent. Money moves between the shards A to M and N to Z,
 * even if you kill a server meanwhile.
 */
import { Skein, SkeinError, type Tx } from 'skein/client'
import { endpoints } from './endpoints.ts'

await using client = Skein.connect({ endpoints })
const name = 'example-users'
const existing = await client.spaces.list()
if (existing.every(({ shard }) => shard?.of !== name)) await client.spaces.createSharded(name, { splits: ['n'] })
const users = client.space(name, { kind: 'sharded' })

async function order(user: string, number: number, thing: string): Promise<boolean> {
  const { op, when } = users
  const { succeeded } = await users
    .txn()
    .if(when(`${user}/orders/${number}`).missing())
    .do(op.put(`${user}/orders/${number}`, thing), op.put(`${user}/by-thing/${thing}/${number}`, ''))
    .commit()
  return succeeded
}

/** Looks up a user's order numbers for an item in the index, without reading the orders. */
async function ordersFor(user: string, thing: string): Promise<readonly string[]> {
  const prefix = `${user}/by-thing/${thing}/`
  const found = await users.scan({ prefix, keysOnly: true }).all()
  return found.map(({ key }) => key.slice(prefix.length))
}

await order('ann', 1, 'book')
await order('ann', 2, 'lamp')
await order('ann', 3, 'book')
await order('zoe', 1, 'book')
console.log('ann has ordered books with', (await ordersFor('ann', 'book')).join(' and '))
console.log('number 3 again:', await order('ann', 3, 'pen'))

// The two users are in different shards. A scan reads all shards in key order.
for await (const { key, value } of users.scan()) if (key.includes('/orders/')) console.log(key, value)

// A transfer between them needs a transaction across shards.
const bank = users.with<number>({})
const accounts = ['ann/balance', 'zoe/balance'] as const
await bank.update('ann/balance', (balance = 100) => balance)

/** Returns false once Ann has nothing left. */
async function payOne(tx: Tx): Promise<boolean> {
  const [ann = 0, zoe = 0] = await tx.getMany(bank, accounts)
  if (ann > 0) tx.do(bank.op.put('ann/balance', ann - 1), bank.op.put('zoe/balance', zoe + 1))
  return ann > 0
}

for (let hasMoney = true; hasMoney;) {
  try {
    hasMoney = await bank.transact(payOne, { acrossPartitions: true })
  } catch (error) {
    // The transfer has happened on both shards or on neither, and the next read shows which.
    if (!(error instanceof SkeinError && (error.retryable || error.code === 'outcome-unknown'))) throw error
  }
}
for (const entry of await bank.getMany(accounts, { acrossPartitions: true })) console.log(entry?.key, entry?.value)

await client.spaces.delete(name)
