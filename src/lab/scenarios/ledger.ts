/**
 * Concurrent transaction functions on hot keys check invariants inside every run, also in one that never commits, which a
 * history of results cannot show. Source: Guerraoui and Kapałka, "On the correctness of transactional memory" (opacity).
 */
import type { Client, Tx } from '../../client/index.ts'
import type { ScenarioTemplate } from './scenario-template.ts'

type LedgerState = { readonly problems: Set<string>; readonly tally: Record<'calls' | 'runs', number> }
/** What each account has paid in. */
type Pool = Readonly<Record<string, number>>

const ACCOUNTS = 4
const CONCURRENT_CALLS = 5

export const LEDGER: ScenarioTemplate<LedgerState> = {
  name: 'ledger',
  summary: 'transaction functions on hot keys: every run sees whole commits, even if it does not commit',
  begin: () => ({ problems: new Set(), tally: { calls: 0, runs: 0 } }),
  async act({ client, id, fraction, integer }, ledger) {
    // Commits are pipelined only on a key that no other client changes.
    const owner = fraction(0) < 0.5 ? id.replace(/-\d+$/, '') : 'shared'
    const calls = Array.from({ length: CONCURRENT_CALLS }, async (_, i) => {
      const [isAppend, account] = [fraction(1) < 0.4, integer(2 + i, ACCOUNTS)]
      await client.transact(async (tx) => {
        ledger.tally.runs++
        await (isAppend ? append(tx, client, owner, ledger) : pay(tx, client, { owner, account }, ledger))
      })
      ledger.tally.calls++
    })
    for (const outcome of await Promise.allSettled(calls)) if (outcome.status === 'rejected') throw outcome.reason
  },
  async settle(client, ledger) {
    await client.transact(async (tx) => append(tx, client, 'shared', ledger))
    for (let account = 0; account < ACCOUNTS; account++)
      await client.transact(async (tx) => pay(tx, client, { owner: 'shared', account }, ledger))
  },
  check: ({ problems }) => [...problems],
  tally: ({ tally }) => tally,
}

/** The head names the last entry, so each run reads a key that the run before it has not. */
async function append(tx: Tx, client: Client, owner: string, { problems }: LedgerState): Promise<void> {
  const entries = client.with<number>({ prefix: `ledger/${owner}/` })
  const head = (await tx.get(entries, 'head')) ?? 0
  const [last, next] = await tx.getMany(entries, [`${head}`, `${head + 1}`])
  if ((last ?? 0) !== head || next !== undefined)
    problems.add(`opacity: a run saw the head ${head} of ${owner}, its entry ${last} and the next entry ${next}`)
  tx.do(entries.op.put('head', head + 1), entries.op.put(`${head + 1}`, head + 1))
}

/** All calls share the pool, and only some of them an account. */
async function pay(
  tx: Tx,
  client: Client,
  { owner, account }: { readonly owner: string; readonly account: number },
  { problems }: LedgerState,
): Promise<void> {
  const [pools, accounts] = [client.with<Pool>({ prefix: 'pool/' }), client.with<number>({ prefix: `paid/${owner}/` })]
  const [pool = {}, paid = 0] = await Promise.all([tx.get(pools, owner), tx.get(accounts, `${account}`)])
  if ((pool[account] ?? 0) !== paid)
    problems.add(
      `opacity: a run saw that account ${account} of ${owner} has paid ${paid}, and the pool ${pool[account]}`,
    )
  tx.do(pools.op.put(owner, { ...pool, [account]: paid + 1 }), accounts.op.put(`${account}`, paid + 1))
}
