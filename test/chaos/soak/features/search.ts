/** Text search: each page equals a filter over the records at its revision (SEARCH-1), and `best` has them first (SEARCH-14). */
import { isDeepStrictEqual } from 'node:util'
import { words, type Client, type View } from '../../../../src/client/index.ts'
import { matchesSearch, SEARCHED, TEXTS } from '../../../../src/lab/scenarios/searched-texts.ts'
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { retry } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { clearScopes, dump } from '../strong-workloads.ts'
import type { Soak, SoakWorkload } from '../windows.ts'

type Article = { readonly scope: string; readonly text: string; readonly status: string; readonly rank: number }
type Row = { readonly key: string; readonly value: Article }
type Found = { readonly entries: readonly Row[]; readonly count?: number | undefined }

const NAME = 'search'
const PREFIX = `${NAME}.`
const ARTICLES = 24
const RANKS = 8
const PAGE = { limit: 4, count: true } as const
/** A build waits without a limit by default. */
const BUILD_MS = 20_000

const articlesOf = (client: Client): View<Article> => client.with<Article>({ prefix: PREFIX })
const byTextOf = (client: Client) =>
  articlesOf(client).index(['scope', words(['text'], { filters: ['status'] }), 'rank'])
const searchIn = (client: Client, scope: string) =>
  byTextOf(client).where({ scope }).search(SEARCHED, { status: 'open' })
const scanOf = async (client: Client, scope: string, revision: number = 0): Promise<readonly Row[]> =>
  articlesOf(client)
    .scan({ prefix: scope.slice(PREFIX.length), ...(revision > 0 && { revision }) })
    .all()

const plain = (rows: readonly Row[]): readonly Row[] => rows.map(({ key, value }) => ({ key, value }))
const matchesIn = (all: readonly Row[]): readonly Row[] =>
  plain(all)
    .filter(({ value }) => value.status === 'open' && matchesSearch(value.text))
    .toSorted((a, b) => a.value.rank - b.value.rank)

export function checkSearch({ entries, count }: Found, all: readonly Row[]): readonly string[] {
  const matches = matchesIn(all)
  const found = { entries: plain(entries), count }
  const expected = { entries: matches.slice(0, PAGE.limit), count: matches.length }
  return isDeepStrictEqual(found, expected) ? [] : [`search: ${dump(found)} is not ${dump(expected)}`]
}

export function checkRanked(best: readonly Row[], all: readonly Row[]): readonly string[] {
  const keysOf = (rows: readonly Row[]): string => dump(rows.map(({ key }) => key).toSorted())
  const matches = matchesIn(all)
  const [found, expected] = [keysOf(best.slice(0, matches.length)), keysOf(matches)]
  return found === expected ? [] : [`ranking: the first are ${found}, not ${expected}`]
}

async function searchOnce(soak: Soak, client: Client, scope: string): Promise<readonly string[]> {
  const page = await searchIn(client, scope).page(PAGE)
  const problems = checkSearch(page, await scanOf(client, scope, page.revision))
  if (page.entries.length > 0) soak.reached('searches with matches')
  return problems
}

/** `best` has no revision, so it is compared only if no delayed write has arrived meanwhile. */
async function rankOnce(soak: Soak, client: Client, scope: string): Promise<readonly string[]> {
  const before = await scanOf(client, scope)
  const best = await searchIn(client, scope).best({ limit: ARTICLES })
  if (!isDeepStrictEqual(plain(before), plain(await scanOf(client, scope)))) return rankOnce(soak, client, scope)
  if (matchesIn(before).length > 0) soak.reached('ranked searches with matches')
  return checkRanked(best, before)
}

const SEARCHES: SoakWorkload = {
  name: NAME,
  clients: 2,
  pauseMs: 1_500,
  needsUpgrade: true,
  async open(context) {
    const { soak, client, scope } = context
    await byTextOf(client).build({ timeoutMs: BUILD_MS })
    const problems: string[] = []
    return {
      async act({ client: own, fraction, integer }) {
        const key = `${scope.slice(PREFIX.length)}${integer(0, ARTICLES)}`
        const text = TEXTS[integer(1, TEXTS.length)] ?? ''
        const status = fraction(2) < 0.75 ? 'open' : 'closed'
        if (fraction(3) < 0.2) await articlesOf(own).delete(key)
        else await articlesOf(own).put(key, { scope, text, status, rank: integer(4, RANKS) })
        problems.push(...(await searchOnce(soak, own, scope)))
      },
      check: async () => [...problems, ...(await rankOnce(soak, client, scope))],
      history: () => dump(problems),
      clear: async () => clearScopes(context),
    }
  },
}

export const SEARCH: Feature = {
  cases: ['searches with matches', 'ranked searches with matches'],
  start: (soak) => ({
    workloads: [SEARCHES],
    async afterRestore(restored) {
      const client = restored.connect(APPLICATION_USER)
      const problems = await retry(async () => {
        const [last] = await articlesOf(client).scan({ reverse: true, limit: 1 }).all()
        return last === undefined ? ['no article is left'] : searchOnce(soak, client, last.value.scope)
      })
      client.close()
      for (const problem of problems) soak.fail(`restored text index: ${problem}`)
    },
  }),
}
