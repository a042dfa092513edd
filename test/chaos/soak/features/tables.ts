/**
 * Tables: two releases of an application transfer between the accounts of a tenant, and the newer one has a migration that
 * derives a field. Every report must find the total in both fields (TABLE-19, TABLE-20).
 */
import type { Client, PerTenantTable } from '../../../../src/client/index.ts'
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { retry } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'

type Account = { readonly branch: number; readonly euros: number; readonly cents?: number }
type Accounts = PerTenantTable<Account>

const ACCOUNTS = 40
const BRANCHES = 4
const FIRST_EUROS = 100

const olderOf = (client: Client): Accounts =>
  client.table<Account>('accounts', { perTenant: true, indexes: [['branch', 'euros']] })

const migrated = new WeakMap<Client, Accounts>()

async function newerOf(client: Client): Promise<Accounts> {
  const known = migrated.get(client)
  if (known !== undefined) return known
  const table = client.table<Account>('accounts', {
    perTenant: true,
    migrations: [{ name: 'add-cents', fields: ['cents'], up: (old) => ({ ...old, cents: old.euros * 100 }) }],
  })
  await table.migrated()
  migrated.set(client, table)
  return table
}

async function checkReport(client: Client, tenant: string): Promise<readonly string[]> {
  const accounts = (await newerOf(client)).of(tenant)
  const [all] = await accounts.aggregate({ sum: ['euros', 'cents'] })
  const found = [all?.count, all?.sum.euros, all?.sum.cents, await accounts.where({ branch: 0 }).count()].join()
  const expected = [ACCOUNTS, ACCOUNTS * FIRST_EUROS, ACCOUNTS * FIRST_EUROS * 100, ACCOUNTS / BRANCHES].join()
  return found === expected ? [] : [`report: accounts, euros, cents and one branch are ${found}, not ${expected}`]
}

/** The older release leaves `cents` as it was. */
async function transfer(client: Client, tenant: string, ids: readonly string[], isNewer: boolean): Promise<void> {
  const accounts = (isNewer ? await newerOf(client) : olderOf(client)).of(tenant)
  await client.transact(async (tx) => {
    for (const [at, account] of (await tx.getMany(accounts, ids)).entries()) {
      if (account === undefined) throw new Error(`the account ${ids[at]} of ${tenant} is missing`)
      const euros = account.euros + (at === 0 ? -1 : 1)
      tx.do(accounts.op.put(account.id, { ...account, euros, ...(isNewer && { cents: euros * 100 }) }))
    }
  })
}

export const TABLES: Feature = {
  cases: [
    'transfers by an older release',
    'transfers by a newer release',
    'reports of migrated records',
    'tenants deleted',
  ],
  start(soak) {
    let lastTenant: string | undefined
    const workload: SoakWorkload = {
      name: 'tables',
      clients: 3,
      pauseMs: 1_000,
      needsUpgrade: true,
      async open({ client, scope: tenant }) {
        const accounts = olderOf(client).of(tenant)
        // It reads first, because an attempt that has timed out may commit after the transfers have begun.
        await client.transact(async (tx) => {
          if ((await tx.get(accounts, '0')) !== undefined) return
          for (let n = 0; n < ACCOUNTS; n++)
            tx.do(accounts.op.put(String(n), { branch: n % BRANCHES, euros: FIRST_EUROS }))
        })
        lastTenant = tenant
        const problems: string[] = []
        return {
          async act({ client: own, fraction, integer }, index) {
            const isNewer = index > 0
            if (isNewer && fraction(0) < 0.4) {
              problems.push(...(await checkReport(own, tenant)))
              return soak.reached('reports of migrated records')
            }
            const from = integer(1, ACCOUNTS)
            await transfer(own, tenant, [from, (from + 1 + integer(2, ACCOUNTS - 1)) % ACCOUNTS].map(String), isNewer)
            return soak.reached(isNewer ? 'transfers by a newer release' : 'transfers by an older release')
          },
          check: async () => [...problems, ...(await checkReport(client, tenant))],
          history: () => dump(problems),
          async clear() {
            await client.tenant(tenant).delete()
            const left = await accounts.count()
            if (left > 0) soak.fail(`tables: the deleted tenant ${tenant} has ${left} accounts`)
            soak.reached('tenants deleted')
          },
        }
      },
    }
    return {
      workloads: [workload],
      async afterRestore(restored) {
        const [client, tenant] = [restored.connect(APPLICATION_USER), lastTenant]
        const problems = tenant === undefined ? [] : await retry(async () => checkReport(client, tenant))
        client.close()
        for (const problem of problems) soak.fail(`restored table: ${problem}`)
      },
    }
  },
}
