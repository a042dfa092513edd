/** Every page of a live query equals a filter over the records at its revision, and the last page is the newest. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { gte, oneOf, type Client, type Page, type Query } from '../../index.ts'
import { runScene } from '../../simulated.testkit.ts'
import { IntervalLookup } from './interval-lookup.ts'

type Row = { status: string; n: number; tags: string[] }
type Rows = ReadonlyMap<string, Row>

function queriesOf(client: Client): readonly (readonly [Query<Row>, (row: Row) => boolean])[] {
  const view = client.with<Row>({ prefix: 'r/' })
  const [byStatus, byTag] = [view.index(['status', 'n']), view.index(['tags[]', 'n'])]
  return [
    [byStatus.where({ status: 'a' }), ({ status }) => status === 'a'],
    [byStatus.where({ status: 'a', n: gte(3) }), ({ status, n }) => status === 'a' && n >= 3],
    [byStatus.where({ status: oneOf('a', 'b') }), ({ status }) => status !== 'c'],
    [byStatus.where({ status: 'b' }).filter(({ n }) => n % 2 === 0), ({ status, n }) => status === 'b' && n % 2 === 0],
    [byTag.where({ tags: oneOf('x', 'y') }), ({ tags }) => tags.length > 0],
  ]
}

function expectedPage(rows: Rows, matches: (row: Row) => boolean, limit: number, reverse: boolean) {
  const sorted = [...rows]
    .filter(([, row]) => matches(row))
    .toSorted(([a, left], [b, right]) => left.n - right.n || (a < b ? -1 : 1))
  const all = reverse ? sorted.toReversed() : sorted
  return { rows: all.slice(0, limit), hasNext: all.length > limit, count: all.length }
}

const rowOf = (dice: Dice): Row => ({
  status: dice.pick('a', 'a', 'b', 'c'),
  n: dice.between(0, 6),
  tags: [...dice.subset(['x', 'y'], 0.4)],
})

test('live pages and counts are states that existed, and end with the newest', async () => {
  await checkCases({ word: 'live-model', count: 3 }, async (dice) =>
    runScene(async ({ simulation, clients: [reader, writer] }) => {
      const queries = queriesOf(reader)
      for (const [query] of queries) await query.count()
      const view = writer.with<Row>({ prefix: 'r/' })
      const rows = new Map<string, Row>()
      const history: { revision: number; rows: Rows }[] = [{ revision: 0, rows: new Map() }]
      const checks: (() => void)[] = []
      const follow = (): void => {
        const [query, matches] = dice.pick(queries[0] ?? assert.fail(), ...queries)
        const [limit, reverse, count] = [dice.pick(1, 3), dice.chance(0.5), dice.chance(0.7)]
        const joinedAt = history.at(-1)?.revision ?? 0
        const pages: Page<Row>[] = []
        void (async () => {
          for await (const page of query.follow({ limit, reverse, count })) pages.push(page)
        })()
        const check = (page: Page<Row> | undefined, state: Rows | undefined): void => {
          const actual = page?.entries.map(({ key, value }) => [key, value])
          const expected = expectedPage(state ?? assert.fail(), matches, limit, reverse)
          assert.deepEqual([actual, page?.next !== undefined], [expected.rows, expected.hasNext])
          assert.equal(page?.count, count ? expected.count : undefined)
        }
        checks.push(() => {
          for (const page of pages) check(page, history.findLast(({ revision }) => revision <= page.revision)?.rows)
          check(pages.at(-1), rows)
          assert.ok((pages[0]?.revision ?? 0) >= joinedAt, 'the first page has the earlier writes')
        })
      }
      for (let step = 0; step < 120; step++) {
        if (dice.chance(0.15)) follow()
        const changes = dice
          .subset('01234567'.split(''), 0.2)
          .map((key) => [key, dice.chance(0.8) && rowOf(dice)] as const)
        const operations = changes.map(([key, row]) => (row ? view.op.put(key, row) : view.op.delete(key)))
        const { revision } = await writer
          .txn()
          .do(...operations)
          .commit()
        for (const [key, row] of changes) void (row ? rows.set(key, row) : rows.delete(key))
        history.push({ revision, rows: new Map(rows) })
        if (dice.chance(0.02)) await writer.compact(revision).catch(() => undefined)
        if (dice.chance(0.5)) await simulation.sleep(dice.pick(1, 20, 200))
      }
      await simulation.sleep(3_000)
      for (const check of checks) check()
    }),
  )
})

test('a record with an oversized array reloads only the queries that it matches', async () =>
  runScene(async ({ simulation, clients: [reader, writer], callsOf }) => {
    const byTag = reader.with({ prefix: 'r/' }).index(['status', 'tags[]'])
    const live = byTag.where({ status: 'a', tags: 2_500 }).follow({ count: true })
    await live.ready
    const put = async (status: string): Promise<void> => {
      await writer.put('r/1', JSON.stringify({ status, tags: Array.from({ length: 3_000 }, (_, n) => n) }))
      await simulation.sleep(500)
    }
    assert.deepEqual(await callsOf(async () => put('b')), ['KV/Put'])
    await put('a')
    assert.deepEqual([live.current.entries.length, live.current.count], [1, 1])
    await put('b')
    assert.deepEqual([live.current.entries.length, live.current.count], [0, 0])
  }))

test('the lookup finds exactly the intervals that contain an entry', async () => {
  await checkCases({ word: 'live-model', count: 50 }, async (dice) => {
    const word = (): string => Array.from({ length: dice.between(0, 4) }, () => dice.pick('a', 'b', 'c')).join('')
    const lookup = new IntervalLookup<number>()
    const intervals = Array.from({ length: 30 }, (_, id) => ({ from: word(), to: word(), id }))
    const removals = intervals.map((interval) => lookup.add(interval, interval.id))
    for (const remove of removals.slice(20)) remove()
    for (const entry of Array.from({ length: 20 }, word)) {
      const found = new Set<number>()
      lookup.forEachContaining(entry, (id) => found.add(id))
      const expected = intervals.slice(0, 20).filter(({ from, to }) => entry >= from && entry < to)
      assert.deepEqual(found, new Set(expected.map(({ id }) => id)))
    }
    for (const remove of removals) remove()
    assert.ok(lookup.isEmpty)
  })
})
