/**
 * `npm run bench -- search [RECORDS]`: a text index on one server, beside SQLite's FTS5, which has no network. It reports
 * CPU time, the server's plus the client's, the index's bytes, and the quality of `best` for known items.
 */
import assert from 'node:assert/strict'
import { Skein, words, type Client, type Search } from '../../src/index.ts'
import { cpuMs, startSkein, type Cluster } from '../cluster.ts'
import { medianOf, pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { CHECKPOINT_WAIT_MS, shown } from '../performance/section.ts'
import { hasDictionary, readDictionary, scrambled, type Article } from './corpus.ts'
import { openFts5, type Fts5 } from './fts5.ts'

const INPUTS = [
  'zygoma',
  'the',
  'water plant',
  'the of a zygoma',
  'music iron',
  's',
  'co',
  'inter',
  'water s',
  'the zq',
]
const PAGE_SIZE = 20
const RANKS = 10
const LOAD_BATCH = 500

type SearchFor = (input: string) => Search<Article>
/** A user looks for one article. */
type KnownItem = { readonly input: string; readonly id: number }

export async function benchSearch(records: number, isSmoke: boolean): Promise<void> {
  if (!hasDictionary('gcide'))
    return console.log('Skipped: it needs the GCIDE dictionary. On Debian or Ubuntu: sudo apt-get install dict-gcide')
  const articles = readDictionary('gcide').slice(0, records)
  const fts5 = await openFts5(articles)
  if (fts5 === undefined) return console.log('Skipped: it needs node:sqlite, as in Node.js 24')
  const cluster = await startSkein(1)
  try {
    await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
    const { searchFor, sizeBytes, buildCpuMs } = await load(cluster, client, articles)
    const textBytes = articles.reduce((sum, { title, body }) => sum + Buffer.byteLength(title + body), 0)
    const sizes = [textBytes, sizeBytes, fts5.sizeBytes].map((bytes) => shown(bytes / articles.length))
    console.log(
      tableOf([
        ['records', 'bytes of text', "Skein's index", "FTS5's index", "CPU ms of Skein's build"],
        [shown(articles.length), ...sizes, shown(buildCpuMs / articles.length)],
      ]),
    )
    console.log(tableOf(await compareCpuTime(cluster, searchFor, fts5, isSmoke ? 3 : 200)))
    console.log(tableOf(await compareQuality(articles, searchFor, fts5, isSmoke ? 10 : 300)))
  } finally {
    await cluster.stop()
  }
}

async function load(
  cluster: Cluster,
  client: Client,
  articles: readonly Article[],
): Promise<{ readonly searchFor: SearchFor; readonly sizeBytes: number; readonly buildCpuMs: number }> {
  const [endpoint = ''] = cluster.endpoints
  const view = client.with<Article>({ prefix: 'acme/articles/' })
  const put = (article: Article) => view.op.put(`${article.id}`.padStart(8, '0'), article)
  for (let at = 0; at < articles.length; at += LOAD_BATCH)
    await client.writeMany(articles.slice(at, at + LOAD_BATCH).map(put))
  const usedBytes = async (): Promise<number> => {
    await pause(CHECKPOINT_WAIT_MS)
    return (await client.status(endpoint)).dbSizeInUse
  }
  const bytesBefore = await usedBytes()
  const index = view.index([words(['title', 'body']), 'id'], { perPartition: true })
  const cpuBeforeMs = cpuMs(cluster)
  await index.build()
  const sizeBytes = (await usedBytes()) - bytesBefore
  return { searchFor: (input) => index.where().search(input), sizeBytes, buildCpuMs: cpuMs(cluster) - cpuBeforeMs }
}

/** The aim is a median ratio of at most 10 at 22,000 records, and at most three times that CPU time at 120,000. */
async function compareCpuTime(cluster: Cluster, searchFor: SearchFor, fts5: Fts5, calls: number): Promise<string[][]> {
  const ownMs = (): number => Object.values(process.cpuUsage()).reduce((sum, micros) => sum + micros, 0) / 1_000
  const costOf = async (call: () => unknown, spentMs: () => number, times: number): Promise<number> => {
    const beforeMs = spentMs()
    for (let left = times; left > 0; left--) await call()
    return (spentMs() - beforeMs) / times
  }
  const newest = async (input: string): Promise<readonly number[]> =>
    (await searchFor(input).page({ limit: PAGE_SIZE, reverse: true })).entries.map(({ value }) => value.id)
  // This also warms up the compilers.
  for (let round = 0; round < calls / 2; round++)
    for (const input of INPUTS) {
      const found = await newest(input)
      if (round === 0) assert.deepEqual(found, fts5.newest(input, PAGE_SIZE), input)
    }
  const costs: (readonly [ours: number, theirs: number, ratio: number])[] = []
  for (const input of INPUTS) {
    const ours = await costOf(
      async () => newest(input),
      () => ownMs() + cpuMs(cluster),
      calls,
    )
    const theirs = await costOf(() => fts5.newest(input, PAGE_SIZE), ownMs, Math.ceil(calls / 4))
    costs.push([ours, theirs, ours / theirs])
  }
  const medians = ([0, 1, 2] as const).map((column) => medianOf(costs.map((cost) => cost[column])))
  return [
    [`CPU ms for the newest ${PAGE_SIZE}`, 'Skein', 'FTS5', 'ratio'],
    ...costs.map((cost, at) => [INPUTS[at] ?? ''].concat(cost.map(shown))),
    ['median', ...medians.map(shown)],
  ]
}

/** The aim is at least FTS5's nDCG. With one relevant article, that is the mean of 1 / log2(1 + its rank). */
async function compareQuality(
  articles: readonly Article[],
  searchFor: SearchFor,
  fts5: Fts5,
  count: number,
): Promise<string[][]> {
  const wordsIn = (text: string, least: number): readonly string[] =>
    text.split(/[^\p{L}\p{N}]+/u).filter((word) => word.length >= least && /^[a-z]+$/i.test(word))
  const twoOf = (all: readonly string[], id: number): readonly string[] =>
    [2 * id, 2 * id + 1].flatMap((seed) => all[(scrambled(seed) >>> 8) % all.length] ?? [])
  const kinds: Readonly<Record<string, (article: Article) => readonly string[]>> = {
    'its title': ({ title }) => wordsIn(title, 1),
    'two of its words': ({ id, body }) => twoOf(wordsIn(body, 4), id),
  }
  const gainOf = (ids: readonly number[], { id }: KnownItem): number =>
    ids.includes(id) ? 1 / Math.log2(2 + ids.indexOf(id)) : 0
  const table = [[`nDCG@${RANKS} of an article, by`, 'Skein', 'FTS5']]
  const sample = articles.toSorted((a, b) => scrambled(a.id) - scrambled(b.id)).slice(0, count)
  for (const [kind, wordsOf] of Object.entries(kinds)) {
    const items = sample
      .map((article) => ({ input: wordsOf(article).join(' '), id: article.id }))
      .filter(({ input }) => input !== '')
    let [ours, theirs] = [0, 0]
    for (const item of items) {
      const best = await searchFor(item.input).best({ limit: RANKS })
      ours += gainOf(
        best.map(({ value }) => value.id),
        item,
      )
      theirs += gainOf(fts5.best(item.input, RANKS), item)
    }
    table.push([kind, ...[ours, theirs].map((sum) => (sum / items.length).toFixed(3))])
  }
  return table
}
