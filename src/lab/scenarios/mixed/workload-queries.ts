/**
 * Accounts that compete for a few unique names. No revision may have a name twice (`unique-duplicate`, QUERY-14), and a
 * write that makes no duplicate must not be rejected as one (`unique-spurious`). A page of `oneOf` and `filter` must equal
 * a scan at its revision (`query-page`, QUERY-8).
 */
import { oneOf, type Client, type Entry } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import type { Stage } from '../../run-case.ts'
import type { OperationContext, ScenarioTemplate } from '../scenario-template.ts'
import { spaceOf } from './operator.ts'
import { hasCode, unless } from './retry.ts'
import { fromTemplate } from './template-workload.ts'
import type { MixedWorkload } from './workload.ts'

type Account = { readonly name: string | null; readonly visits: number }
type State = {
  readonly stage: Stage
  readonly tally: Record<'claims' | 'rejections' | 'swaps' | 'pages' | 'refusals', number>
}

const KEYS = 8
const NAMES = ['ann', 'bob', 'cy', 'dee', 'eve'] as const
const LISTED = NAMES.slice(0, 3)

const accountsOf = (client: Client) => client.with<Account>({ prefix: 'unique-accounts/', unique: [['name']] })
const isListed = ({ visits }: Account): boolean => visits % 3 !== 0

function checkUnique(entries: readonly Entry<Account>[], { stage }: State): void {
  const names = entries.flatMap(({ value }) => value.name ?? [])
  if (new Set(names).size < names.length) stage.problems.push(`unique-duplicate: the names are ${names.join()}`)
}

async function claim({ client, fraction, integer }: OperationContext, state: State): Promise<void> {
  const accounts = accountsOf(client)
  const key = `${integer(1, KEYS)}`
  const account = { name: NAMES[integer(2, NAMES.length + 1)] ?? null, visits: integer(3, 6) }
  const [put, way] = [accounts.op.put(key, account), fraction(4)]
  const write = async (): Promise<{ readonly revision: number }> => {
    if (way < 0.3) return accounts.put(key, account, { ttlSeconds: 3 })
    if (way < 0.6) return accounts.update(key, () => account, { keepTtl: false })
    return client.txn().if(accounts.when(key).missing()).do(put).else(put).commit()
  }
  const written = await write().catch(unless('unique-violation'))
  state.tally[written === undefined ? 'rejections' : 'claims']++
  if (written === undefined) return
  checkUnique((await accounts.scan({ revision: written.revision }).all().catch(unless('compacted'))) ?? [], state)
}

async function swap({ client, integer }: OperationContext, { stage, tally }: State): Promise<void> {
  const accounts = accountsOf(client)
  const keys = [...new Set([`${integer(1, KEYS)}`, `${integer(2, KEYS)}`])]
  try {
    await client.transact(async (tx) => {
      const found = (await tx.getMany(accounts, keys)).toReversed()
      tx.do(
        ...keys.map((key, i) => (found[i] === undefined ? accounts.op.delete(key) : accounts.op.put(key, found[i]))),
      )
    })
    tally.swaps++
  } catch (error) {
    if (!hasCode(error, 'unique-violation')) throw error
    stage.problems.push(`unique-spurious: a swap was rejected: ${error.message}`)
  }
}

async function checkPage(client: Client, state: State): Promise<void> {
  const accounts = accountsOf(client)
  const listed = accounts
    .index(['name'])
    .where({ name: oneOf(...LISTED) })
    .filter(isListed)
  const { entries, count, revision } = await listed.page({ limit: 2, count: true })
  const all = await accounts.scan({ revision }).all().catch(unless('compacted'))
  if (all === undefined) return
  checkUnique(all, state)
  const matches = all.filter(({ value }) => LISTED.some((name) => name === value.name) && isListed(value))
  const describe = (some: readonly Entry<Account>[], total = 0): string =>
    `${some.map(({ key }) => key).join()} of ${total}`
  const [found, expected] = [describe(entries, count), describe(matches.slice(0, 2), matches.length)]
  if (found !== expected) state.stage.problems.push(`query-page: ${found} at revision ${revision}, not ${expected}`)
  state.tally.pages++
}

/** The restored space must reject a name that it has, or else be unable to write at all. */
async function checkRestored(client: Client, state: State): Promise<void> {
  const accounts = accountsOf(client)
  // A writer beside a restore replaces some records with plain text.
  const all = (await accounts.scan().all()).filter(({ bytes }) => text(bytes).startsWith('{'))
  checkUnique(all, state)
  const holder = all.find(({ value, lease }) => value.name !== null && lease === 0n)
  if (holder === undefined) return
  try {
    await accounts.put('twin', holder.value)
    state.stage.problems.push(`unique-duplicate: a restored space has accepted ${holder.value.name} twice`)
  } catch (error) {
    if (!hasCode(error, 'unique-violation', 'index-unavailable', 'quota-exceeded')) throw error
  }
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'queries',
  summary: 'clients claim and swap unique names, and list them with oneOf and filter',
  begin: (stage) => ({ stage, tally: { claims: 0, rejections: 0, swaps: 0, pages: 0, refusals: 0 } }),
  async act(turn, state) {
    const choice = turn.fraction(0)
    try {
      if (choice < 0.6) await claim(turn, state)
      else await (choice < 0.8 ? swap(turn, state) : checkPage(turn.client, state))
    } catch (error) {
      // After a build without room.
      if (!hasCode(error, 'index-unavailable')) throw error
      state.tally.refusals++
    }
  },
  async settle(client, state) {
    checkUnique(await accountsOf(client).scan().all(), state)
  },
  check: () => [],
  tally: ({ tally }) => tally,
}

export const QUERIES: MixedWorkload = fromTemplate(TEMPLATE, {
  checkRestored: async ({ root, name }, state) => checkRestored(spaceOf(root, name), state),
})
