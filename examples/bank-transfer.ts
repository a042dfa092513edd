/**
 * Transfers money between accounts with a transaction function. The total is preserved under any concurrency or
 * failure.
 */
import { codecs, Skein } from 'skein'
import { endpoints } from './endpoints.ts'

const OWNERS = ['ann', 'bob', 'eve', 'joe'] as const

await using client = Skein.connect({ endpoints })
const balances = client.with({ codec: codecs.json<number>(), prefix: 'bank/' })
for (const owner of OWNERS) await balances.put(owner, 100)

/** Returns false if there is not enough money. */
async function transfer(from: string, to: string, amount: number): Promise<boolean> {
  // After a conflict with another transfer, the function runs again with the new balances.
  return client.transact(async (tx) => {
    const [payer = 0, payee = 0] = await tx.getMany(balances, [from, to])
    if (payer < amount) return false
    tx.do(balances.op.put(from, payer - amount), balances.op.put(to, payee + amount))
    return true
  })
}

const transfers = Array.from({ length: 60 }, (_, i) => {
  const from = OWNERS[i % 4] ?? 'ann'
  const to = OWNERS[(i * 7 + 1) % 4] ?? 'bob'
  return from === to ? Promise.resolve(false) : transfer(from, to, 1 + (i % 50))
})
const done = (await Promise.all(transfers)).filter(Boolean).length

let total = 0
for await (const { key, value } of balances.scan()) {
  console.log(`${key} has ${value}`)
  if (value < 0) throw new Error(`${key} has less than nothing`)
  total += value
}
console.log(`${done > 0 ? 'money moved' : 'nothing moved'}, ${total} altogether`)
