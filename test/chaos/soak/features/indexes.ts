/** Indexes and live queries: each page equals the records at its revision, also of an index that was built under load. */
import { isDeepStrictEqual } from 'node:util'
import type { Client, Page, Query, View } from '../../../../src/client/index.ts'
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { text } from '../../../../src/platform/base/index.ts'
import { eventually, retry } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { clearScopes, dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'

type Ticket = { readonly scope: string; readonly status: string; readonly rank: number }

const NAME = 'indexes'
const PREFIX = `${NAME}.`
const STATUSES = ['open', 'closed'] as const
const TICKETS = 24
const RANKS = 8
const PAGE = { limit: 5, count: true } as const
/** A build waits without a limit by default. */
const BUILD_MS = 20_000

const ticketsOf = (client: Client): View<Ticket> => client.with<Ticket>({ prefix: PREFIX })
const openIn = (client: Client, scope: string): Query<Ticket> =>
  ticketsOf(client).index(['scope', 'status', 'rank']).where({ scope, status: 'open' })

const contentOf = ({ entries, count }: Page<Ticket>): object => ({
  entries: entries.map(({ key, value }) => ({ key, value })),
  count,
})

/** Compares a page of a scope's open tickets with a plain range at its revision. */
async function checkPage(client: Client, scope: string, page: Page<Ticket>): Promise<readonly string[]> {
  const { kvs } = await client.range({ prefix: scope, revision: page.revision })
  const matches = kvs
    .map(({ key, value }) => ({ key: text(key).slice(PREFIX.length), value: JSON.parse(text(value)) as Ticket }))
    .filter(({ value }) => value.status === 'open')
    .toSorted((a, b) => a.value.rank - b.value.rank)
  const expected = { entries: matches.slice(0, PAGE.limit), count: matches.length }
  const found = contentOf(page)
  return isDeepStrictEqual(found, expected) ? [] : [`at ${page.revision}, ${dump(found)} is not ${dump(expected)}`]
}

const QUERIES: SoakWorkload = {
  name: NAME,
  clients: 2,
  pauseMs: 1_000,
  needsUpgrade: true,
  async open(context) {
    const { soak, client, scope } = context
    await ticketsOf(client).index(['scope', 'status', 'rank']).build({ timeoutMs: BUILD_MS })
    const pages: Page<Ticket>[] = []
    const problems: string[] = []
    const live = openIn(client, scope).follow({ ...PAGE, onError: (error) => problems.push(String(error)) })
    let shown: Page<Ticket> | undefined
    const collect = async (): Promise<void> => {
      for await (const page of live) {
        shown = page
        pages.push(page)
        soak.reached('live pages')
      }
    }
    collect().catch((error: unknown) => problems.push(`the live query has failed: ${String(error)}`))
    let checked = 0
    return {
      async act({ client: own, fraction, integer }) {
        const key = `${scope.slice(PREFIX.length)}${integer(0, TICKETS)}`
        const status = STATUSES[integer(1, STATUSES.length)] as string
        if (fraction(2) < 0.2) await ticketsOf(own).delete(key)
        else await ticketsOf(own).put(key, { scope, status, rank: integer(3, RANKS) })
        pages.push(await openIn(own, scope).page(PAGE))
      },
      async check() {
        const rebuilt = ticketsOf(client).index(['status', 'scope', 'rank'])
        await rebuilt.build({ timeoutMs: BUILD_MS })
        pages.push(await rebuilt.where({ scope, status: 'open' }).page(PAGE))
        await rebuilt.drop()
        soak.reached('indexes rebuilt')
        const stale = await eventually(async () => {
          const last = await openIn(client, scope).page(PAGE)
          const isCurrent = shown !== undefined && isDeepStrictEqual(contentOf(shown), contentOf(last))
          return isCurrent ? [] : ['the live query has not reached the last page']
        })
        for (; checked < pages.length; checked++)
          problems.push(...(await checkPage(client, scope, pages[checked] as Page<Ticket>)))
        live.close()
        return [...problems, ...stale]
      },
      history: () => dump(pages),
      clear: async () => clearScopes(context),
    }
  },
}

export const INDEXES: Feature = {
  cases: ['live pages', 'indexes rebuilt'],
  start: (soak) => ({
    workloads: [QUERIES],
    async afterRestore(restored) {
      const client = restored.connect(APPLICATION_USER)
      const [last] = await retry(async () => ticketsOf(client).scan({ reverse: true, limit: 1 }).all())
      const { scope } = last?.value ?? { scope: PREFIX }
      const problems = await retry(async () => checkPage(client, scope, await openIn(client, scope).page(PAGE)))
      client.close()
      for (const problem of last === undefined ? ['no ticket is left'] : problems)
        soak.fail(`restored index: ${problem}`)
    },
  }),
}
