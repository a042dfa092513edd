/**
 * Tenants move money between the accounts of a table, and are deleted and opened again. A tenant has all its accounts with
 * their whole sum, or none (`table-sum`, TABLE-10 and TABLE-15). A query has the same result with an index as without one
 * (`table-index`, TABLE-9). A deleted tenant leaves no record (`table-leftover`). A newer release migrates the accounts
 * while the older one keeps writing them, and its queries see every account migrated (`table-migration`, TABLE-20).
 */
import { gte, type Client, type PerTenantTable } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import type { Stage } from '../../run-case.ts'
import type { OperationContext, ScenarioTemplate } from '../scenario-template.ts'
import { spaceOf } from './operator.ts'
import { hasCode } from './retry.ts'
import { fromTemplate } from './template-workload.ts'
import type { MixedWorkload } from './workload.ts'

/** `mirror` equals `balance`, and has no index. `label` is a word for it, in a text index. */
type Purse = { readonly balance: number; readonly mirror: number; readonly label: string; readonly padding: string }
type TablesState = {
  readonly stage: Stage
  readonly tally: Record<
    'openings' | 'transfers' | 'reports' | 'comparisons' | 'migrations' | 'deletions' | 'refusals',
    number
  >
}

const TENANTS = ['t/1', 't/10', 'u'] as const
const IDS = ['a', 'b', 'c', 'd', 'e', 'f'] as const
const OPENING_BALANCE = 10
/** So that a deletion takes several batches. */
const PADDING = 'x'.repeat(12_000)

const pursesOf = (client: Client): PerTenantTable<Purse> =>
  client.table<Purse>('purses', { perTenant: true, indexes: [['balance']], search: ['label'] })
const labelOf = (balance: number): string => `${balance < 0 ? 'owes' : 'has'}${Math.abs(balance)}x`
const purseOf = (balance: number): Purse => ({ balance, mirror: balance, label: labelOf(balance), padding: PADDING })

async function transfer({ client, integer }: OperationContext, tenant: string, { tally }: TablesState): Promise<void> {
  const purses = pursesOf(client).of(tenant)
  const done = await client.transact(async (tx) => {
    const richest = await tx.first(purses.orderBy(integer(2, 2) === 0 ? 'balance' : 'mirror', 'desc'))
    if (richest === undefined) {
      tx.do(...IDS.map((id) => purses.op.put(id, purseOf(OPENING_BALANCE))))
      return 'openings'
    }
    tx.do(purses.op.put(richest.id, purseOf(richest.balance - 3)))
    const payee = await tx.get(purses, IDS[integer(3, IDS.length)] ?? '')
    if (payee !== undefined) tx.do(purses.op.put(payee.id, purseOf(payee.balance + 3)))
    return 'transfers'
  })
  tally[done]++
}

async function report(client: Client, { stage, tally }: TablesState): Promise<void> {
  const groups = await pursesOf(client)
    .acrossTenants()
    .aggregate({ by: ['tenant'], sum: ['balance'] })
  for (const { tenant, count, sum } of groups)
    if (count !== IDS.length || sum.balance !== IDS.length * OPENING_BALANCE)
      stage.problems.push(`table-sum: ${tenant} has ${count} accounts with ${sum.balance}`)
  tally.reports++
}

async function checkRestored(client: Client, state: TablesState): Promise<void> {
  // A writer beside a restore replaces some values with plain text.
  const { kvs } = await client.range({ prefix: '~' })
  if (!kvs.some(({ value }) => text(value).startsWith('live '))) await report(client, state)
}

async function compare({ client, integer }: OperationContext, tenant: string, state: TablesState): Promise<void> {
  const purses = pursesOf(client).of(tenant)
  const least = gte(integer(2, 2 * OPENING_BALANCE))
  const [indexed, plain] = await client.transact(async (tx) => {
    const answers: string[] = []
    for (const field of ['balance', 'mirror'] as const) {
      const query = purses.where({ [field]: least }).orderBy(field)
      answers.push(`${(await tx.range(query, { limit: 3 })).map(({ id }) => id).join()} of ${await tx.count(query)}`)
    }
    return answers
  })
  if (indexed !== plain) state.stage.problems.push(`table-index: ${indexed} with an index, and ${plain} without`)
  const found = await purses.search(labelOf(OPENING_BALANCE)).page({ limit: IDS.length })
  for (const { id, mirror } of found.records)
    if (mirror !== OPENING_BALANCE) state.stage.problems.push(`table-index: a search finds ${id}, which has ${mirror}`)
  state.tally.comparisons++
}

/** A new instance of the newer release starts, and queries the migrated field at once. */
async function migrate(client: Client, { stage, tally }: TablesState, timeoutMs: number | undefined): Promise<void> {
  const purses = client.table<Purse & { readonly debt: number }>('purses', {
    perTenant: true,
    migrations: [{ name: 'debt', fields: ['debt'], up: (old) => ({ ...old, debt: 1 - old.balance }) }],
  })
  const migrating = purses.migrated(timeoutMs === undefined ? {} : { timeoutMs })
  const reporting = purses.acrossTenants().aggregate({ by: ['tenant'], sum: ['debt'] })
  const [groups] = await Promise.all([reporting, migrating])
  for (const { tenant, count, sum } of groups)
    if (count !== IDS.length || sum.debt !== IDS.length * (1 - OPENING_BALANCE))
      stage.problems.push(`table-migration: ${tenant} has ${count} accounts with a debt of ${sum.debt}`)
  tally.migrations++
}

const TEMPLATE: ScenarioTemplate<TablesState, readonly [stage: Stage]> = {
  name: 'tables',
  summary: 'tenants change, query and migrate a table, and are deleted',
  // Such a cache holds the columns of one tenant, so queries mix them with records.
  server: (seed) => (seed % 3 === 0 ? { tuning: { tableCacheBytes: 16_384 } } : {}),
  begin: (stage) => ({
    stage,
    tally: { openings: 0, transfers: 0, reports: 0, comparisons: 0, migrations: 0, deletions: 0, refusals: 0 },
  }),
  async act(turn, state) {
    const [choice, tenant] = [turn.fraction(0), TENANTS[turn.integer(1, TENANTS.length)] ?? '']
    try {
      if (choice < 0.4) return await transfer(turn, tenant, state)
      if (choice >= 0.78 && choice < 0.9) return await migrate(turn.client, state, 2_000)
      if (choice < 0.9) return await (choice < 0.6 ? report(turn.client, state) : compare(turn, tenant, state))
      // A report follows at once, to meet the deletion in progress.
      const deleting = turn.client.tenant(tenant).delete({ timeoutMs: 2_000 })
      await Promise.all([deleting, turn.sleep(turn.integer(2, 20)).then(async () => report(turn.client, state))])
      state.tally.deletions++
    } catch (error) {
      // The tenant is deleted, or is being deleted.
      if (!hasCode(error, 'precondition-failed')) throw error
      state.tally.refusals++
      await turn.client.tenant(tenant).reopen({ timeoutMs: 2_000 })
    }
    return undefined
  },
  async settle(client, state) {
    await report(client, state)
    await migrate(client, state, undefined)
    await report(client, state)
    const leaving = client.tenant(TENANTS[0])
    await leaving.delete()
    const { count } = await client.range({ prefix: `${leaving.prefix}~`, countOnly: true })
    if (count > 0) state.stage.problems.push(`table-leftover: a deleted tenant has ${count} keys`)
  },
  check: () => [],
  tally: ({ tally }) => tally,
}

export const TABLES: MixedWorkload = fromTemplate(TEMPLATE, {
  checkRestored: async ({ root, name }, state) => checkRestored(spaceOf(root, name), state),
})
