/** What an application sees of text search: ranking, limits, mistakes, schemas and tenants. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { codecs, lower, words, type Client } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

type Article = { title: string; body?: unknown; status?: string; n: number }

const keysOf = (entries: readonly { readonly key: string }[]): string => entries.map(({ key }) => key).join()
const INVALID = { code: 'invalid-request' }

async function deskOf(client: Client, texts: readonly (readonly [title: string, body?: unknown])[], tenant = 'acme') {
  const articles = client.with<Article>({ prefix: `${tenant}/articles/` })
  await client.writeMany(texts.map(([title, body], n) => articles.op.put(`${n}`, { title, body, status: 'open', n })))
  const index = articles.index([words(['title', 'body'], { filters: ['status'] }), 'n'], { perPartition: true })
  return { articles, index, all: index.where() }
}

clusterTest(
  'best prefers the first field, whole words, short texts and then the newest',
  async ({ clients: [ann] }) => {
    const { all } = await deskOf(ann, [
      ['Refund', 'please'],
      ['Refunded', 'thanks'],
      ['Hello', 'refund'],
      ['Hello', 'a refund is what I have been waiting for'],
      ['Hello', 'a refund is what I have been waiting for'],
      ['Other', 'nothing'],
    ])
    assert.equal(keysOf(await all.search('refund').best()), '0,1,2,4,3')
    assert.equal(keysOf(await all.search('refund').best({ limit: 2 })), '0,1')
    assert.equal(keysOf(await all.search(' ').best({ limit: 2 })), '5,4')
  },
)

clusterTest('best fills a short result from the rarest words, within the filters', async ({ clients: [ann] }) => {
  const common = Array.from({ length: 450 }, () => ['Note', 'how do the'] as const)
  const { articles, all } = await deskOf(ann, [['Note', 'printer'], ['Note', 'printer jam'], ...common])
  await articles.put('closed', { title: 'printer jam', status: 'closed', n: 0 })
  const question = all.search('How do I fix the printer jam?', { status: 'open' })
  assert.equal(await question.count(), 0)
  assert.equal(keysOf(await question.best({ limit: 3 })), '1,0,451')
  assert.equal(keysOf(await question.filter((_value, key) => key !== '1').best({ limit: 1 })), '0')
  assert.equal(keysOf(await all.search('printer jam', { status: 'open' }).best()), '1,0')
})

clusterTest('no prefix is capped, and a tenant finds only its own records', async ({ clients: [ann] }) => {
  const texts = Array.from({ length: 300 }, (_, n) => [`w${n}a w${n}b w${n}c`] as const)
  const [{ all }, other] = [await deskOf(ann, texts), await deskOf(ann, [['w1a']], 'zeta')]
  assert.deepEqual([await all.search('w').count(), await other.all.search('w').count()], [300, 1])
  assert.equal((await ann.indexes()).length, 1)
})

clusterTest('no text fails a write or the index', async ({ clients: [ann] }) => {
  const many = Array.from({ length: 50_000 }, (_, n) => `w${n}`).join(' ')
  const { articles, all } = await deskOf(ann, [
    ['many', many],
    ['long', 'x'.repeat(500_000)],
    ['odd', { not: 'text' }],
    ['我的手机壳坏了', ['\0\ud800', null, 'last']],
  ])
  await articles.put('k'.repeat(1_800), { title: 'key', body: many, n: 4 })
  const counts = {
    w49999: 2,
    'w49999 many': 1,
    ['x'.repeat(1_000_000)]: 1,
    text: 1,
    '机 last': 1,
    手机壳: 1,
    手壳: 0,
    '"*(': 0,
  }
  for (const [text, count] of Object.entries(counts))
    assert.equal(await all.search(text).count(), count, text.slice(0, 20))
  const [status] = await ann.indexes()
  assert.deepEqual([status?.state, status?.oddRecords], ['ready', 0])
})

clusterTest('mistakes with words and search are refused', async ({ clients: [ann] }) => {
  const { articles, index, all } = await deskOf(ann, [['one two'], ['one two']])
  const { next } = await all.search('one').page({ limit: 1 })
  await assert.rejects(all.search('two').page({ after: next }), /another query/)
  await assert.rejects(all.search('one').best({ limit: 201 }), INVALID)
  const mistakes: readonly (() => unknown)[] = [
    () => words([]),
    () => words('title' as never),
    () => words(['a,b']),
    () => words(['a', 'a[]']),
    () => words([lower('a')]),
    () => words(['a'], { filter: ['b'] } as never),
    () => lower(words(['a'])),
    // @ts-expect-error The record has no such field.
    () => articles.index([words(['titel']), words(['title'])]),
    () => articles.index(['n']).where().search('one'),
    () => index.where({ status: 'open' } as never),
    () => all.search(undefined as never),
    // @ts-expect-error It is no filter.
    () => all.search('one', { n: 1 }),
    () => all.search('one', { status: undefined } as never),
    () => all.search('one', { status: { gt: '' } } as never),
    () => ann.with({ prefix: 'u/', unique: [[words(['title'])]] }),
  ]
  for (const mistake of mistakes) assert.throws(mistake, INVALID, String(mistake))
})

clusterTest('a schema may default a filter and trim a text, but not add words', async ({ clients: [ann] }) => {
  const schema = z.object({
    title: z.string().trim(),
    body: z.string().default('no description'),
    status: z.string().default('open'),
  })
  const notes = ann.with({ prefix: 'notes/', codec: codecs.json(schema) })
  const all = notes.index([words(['title', 'body'], { filters: ['status'] })]).where()
  await notes.put('1', { title: ' Refund ', body: '' } as never)
  assert.equal(await all.search('refund', { status: 'open' }).count(), 1)
  await assert.rejects(notes.put('2', { title: 'Other' } as never), /defaults or changes body/)
})

for (const beginsAsOlder of [false, true])
  clusterTest(
    `a count of a search conflicts with a record that gains or loses a word, in ${beginsAsOlder ? 'blocks' : 'segments'}`,
    async ({ clients: [ann, bob] }) => {
      const { articles, all } = await deskOf(ann, [['one'], ['two']])
      const theirs = bob.with<Article>({ prefix: 'acme/articles/' })
      const countsBeside = async (title: string): Promise<readonly number[]> => {
        const counts: number[] = []
        await ann.transact(async (tx) => {
          if (counts.push(await tx.count(all.search('one'))) === 1)
            await theirs.put('1', { title, status: 'open', n: 1 })
          tx.do(articles.op.delete('unrelated'))
        })
        return counts
      }
      assert.deepEqual(
        [await countsBeside('one'), await countsBeside('one more'), await countsBeside('two')],
        [[1, 2], [2], [2, 1]],
      )
    },
    { beginsAsOlder },
  )

clusterTest('a search covers one partition or all shards of a sharded space', async ({ clients: [ann] }) => {
  await ann.spaces.createSharded('desks', { splits: ['m/'] })
  const desks = ann.space('desks', { kind: 'sharded' })
  const everyone = desks.with<Article>({})
  const titles = { 'a/t/1': 'printer jam', 'z/t/2': 'printer', 'a/t/3': 'jam', 'z/t/4': 'the printer has a jam' }
  for (const [n, [key, title]] of Object.entries(titles).entries()) await everyone.put(key, { title, n })

  const search = everyone
    .index([words(['title']), 'n'], { under: 't/' })
    .where()
    .search('printer ja')
  const first = await search.page({ limit: 1, count: true })
  const second = await search.page({ after: first.next })
  assert.deepEqual([keysOf(first.entries), first.count, keysOf(second.entries)], ['a/t/1', 2, 'z/t/4'])
  assert.equal(keysOf(await search.best()), 'a/t/1,z/t/4,z/t/2,a/t/3')

  const own = desks.with<Article>({ prefix: 'z/t/', perPartition: true })
  const printers = own
    .index([words(['title']), 'n'])
    .where()
    .search('print')
  await desks.transact(async (tx) => tx.do(own.op.put('5', { title: 'printers', n: await tx.count(printers) })))
  assert.equal(keysOf((await printers.page()).entries), '2,5,4')
})
