/** Unique fields: accounts compete for a few names. No revision has one twice, and no swap is rejected (QUERY-14). */
import type { Client, View } from '../../../../src/client/index.ts'
import { hasCode, unless } from '../../../../src/lab/scenarios/mixed/retry.ts'
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { retry } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { clearScopes, dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'

type Account = { readonly name: string | null }

const NAME = 'unique'
const PREFIX = `${NAME}.`
const ACCOUNTS = 8
const NAMES = 5
/** A build waits without a limit by default. */
const BUILD_MS = 20_000

const accountsOf = (client: Client): View<Account> => client.with<Account>({ prefix: PREFIX, unique: [['name']] })

export function checkUnique(names: readonly Account['name'][]): readonly string[] {
  const taken = names.filter((name) => name !== null)
  return new Set(taken).size === taken.length ? [] : [`duplicate: the names are ${taken.join()}`]
}

async function checkAt(client: Client, at: { readonly revision?: number }): Promise<readonly string[]> {
  return checkUnique((await accountsOf(client).scan(at).all()).map(({ value }) => value.name))
}

/** Resolves with whether two names have changed places. */
async function swap(client: Client, keys: readonly [string, string]): Promise<boolean> {
  const accounts = accountsOf(client)
  return client.transact(async (tx) => {
    const [first, second] = await tx.getMany(accounts, keys)
    if (first === undefined || second === undefined) return false
    tx.do(accounts.op.put(keys[0], second), accounts.op.put(keys[1], first))
    return first.name !== second.name
  })
}

const CLAIMS: SoakWorkload = {
  name: NAME,
  clients: 3,
  pauseMs: 1_500,
  needsUpgrade: true,
  async open(context) {
    const { soak, client, scope } = context
    await accountsOf(client).index(['name']).build({ timeoutMs: BUILD_MS })
    const keyOf = (account: number): string => `${scope.slice(PREFIX.length)}${account % ACCOUNTS}`
    const problems: string[] = []
    return {
      async act({ client: own, fraction, integer }) {
        const account = integer(0, ACCOUNTS)
        if (fraction(1) < 0.3) {
          try {
            const other = account + 1 + integer(2, ACCOUNTS - 1)
            if (await swap(own, [keyOf(account), keyOf(other)])) soak.reached('unique values swapped')
          } catch (error) {
            if (!hasCode(error, 'unique-violation')) throw error
            problems.push(`spurious: a swap was rejected: ${error.message}`)
          }
          return
        }
        const name = fraction(3) < 0.2 ? null : `${scope}${integer(4, NAMES)}`
        const written = await accountsOf(own).put(keyOf(account), { name }).catch(unless('unique-violation'))
        if (written === undefined) return soak.reached('duplicates rejected')
        if (name !== null) soak.reached('unique values claimed')
        problems.push(...(await checkAt(own, { revision: written.revision })))
      },
      check: async () => [...problems, ...(await checkAt(client, {}))],
      history: () => dump(problems),
      clear: async () => clearScopes(context),
    }
  },
}

export const UNIQUE_FIELDS: Feature = {
  cases: ['unique values claimed', 'duplicates rejected', 'unique values swapped'],
  start: (soak) => ({
    workloads: [CLAIMS],
    async afterRestore(restored) {
      const client = restored.connect(APPLICATION_USER)
      const accounts = accountsOf(client)
      const problems = await retry(async () => {
        const holder = (await accounts.scan().all()).find(({ value }) => value.name !== null)
        if (holder === undefined) return ['no account has a name']
        const written = await accounts.put('twin', holder.value).catch(unless('unique-violation'))
        return written === undefined ? [] : [`duplicate: ${holder.value.name} was accepted twice`]
      })
      client.close()
      for (const problem of problems) soak.fail(`restored unique field: ${problem}`)
    },
  }),
}
