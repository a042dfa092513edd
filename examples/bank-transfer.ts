/**
 * Transfers money between accounts with optimistic transactions. The total is preserved under any concurrency or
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
  for (;;) {
    const [payer, payee] = await Promise.all([balances.get(from), balances.get(to)])
    if (payer === undefined || payee === undefined || payer.value < amount) return false
    const { succeeded } = await client
      .txn()
      .if(balances.when(from).unchangedSince(payer), balances.when(to).unchangedSince(payee))
      .do(balances.op.put(from, payer.value - amount), balances.op.put(to, payee.value + amount))
      .commit()
    // On a conflict with another transfer, retry with the new balances.
    if (succeeded) return true
  }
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
