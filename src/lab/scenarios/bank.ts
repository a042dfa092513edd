/**
 * Jepsen's bank workload, for snapshot reads and multi-key atomicity: transactions transfer money between accounts, and
 * every read of all accounts must see the same total and no negative balance.
 */
import { type Client, codecs, type View } from '../../client/index.ts'
import type { ScenarioTemplate } from './scenario-template.ts'

const OWNERS = ['ann', 'bob', 'eve', 'joe', 'sue'] as const
const EACH = 100
const TOTAL = OWNERS.length * EACH

type SeenBalances = { readonly by: string; readonly balances: readonly number[] }

const accountsOf = (client: Client): View<number> => client.with({ codec: codecs.json<number>(), prefix: 'bank/' })

async function look(client: Client, by: string): Promise<SeenBalances> {
  const balances: number[] = []
  for await (const { value } of accountsOf(client).scan({ pageSize: 2 })) balances.push(value)
  return { by, balances }
}

export const BANK: ScenarioTemplate<SeenBalances[]> = {
  name: 'bank',
  summary: 'money moves between accounts: a read of all of them always has the same sum, and no account is below zero',
  begin: () => [],
  async prepare(client) {
    const accounts = accountsOf(client)
    await client
      .txn()
      .do(...OWNERS.map((owner) => accounts.op.put(owner, EACH)))
      .commit()
  },
  async act({ client, id, fraction, integer }, seen) {
    if (fraction(0) < 0.4) {
      seen.push(await look(client, id))
      return
    }
    const accounts = accountsOf(client)
    const first = integer(1, OWNERS.length)
    const from = OWNERS[first] as string
    const to = OWNERS[(first + 1 + integer(2, OWNERS.length - 1)) % OWNERS.length] as string
    const [payer, payee] = await Promise.all([accounts.get(from), accounts.get(to)])
    const amount = 1 + integer(3, 50)
    if (payer === undefined || payee === undefined || payer.value < amount) return
    await client
      .txn()
      .if(accounts.when(from).unchangedSince(payer), accounts.when(to).unchangedSince(payee))
      .do(accounts.op.put(from, payer.value - amount), accounts.op.put(to, payee.value + amount))
      .commit()
  },
  settle: async (client, seen) => void seen.push(await look(client, 'settle')),
  check: (seen) =>
    seen.flatMap(({ by, balances }) => {
      const sum = balances.reduce((all, one) => all + one, 0)
      const observed = `${by} saw ${balances.join(' + ')}`
      return [
        ...(sum === TOTAL ? [] : [`sum: ${observed} = ${sum}, not ${TOTAL}`]),
        ...(balances.every((balance) => balance >= 0) ? [] : [`overdraft: ${observed}`]),
      ]
    }),
}
