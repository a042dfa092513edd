/** Random queries with `oneOf`, bounds and filters, against a sort and a filter of all records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { gte, lower, oneOf, type Client, type Operation, type Query, type View } from '../../index.ts'
import { runScene, type Scene } from '../../simulated.testkit.ts'

type Item = { kind: string; tags: string[]; n: number; stock: number }
type Items = Map<string, Item>
type Drawn = { readonly query: Query<Item>; readonly keysIn: (items: Items, reverse: boolean) => string[] }

const KINDS = ['a', 'A', 'ab', 'b', '']
const TAGS = ['x', 'y', 'z']
const itemsOf = (client: Client): View<Item> => client.with<Item>({ prefix: 'i/' })

function drawQuery(dice: Dice, view: View<Item>): Drawn {
  const [kinds, tags] = [dice.subset(KINDS, 0.6), dice.chance(0.4) ? dice.subset(TAGS, 0.6) : undefined]
  const [least, minStock] = [dice.pick(undefined, 2), dice.pick(undefined, 1, 3)]
  const conditions = { kind: oneOf(...kinds), ...(least !== undefined && { n: gte(least).lt(least + 5) }) }
  const indexed =
    tags === undefined
      ? view.index([lower('kind'), 'n']).where(conditions)
      : view.index(['tags[]', lower('kind'), 'n']).where({ ...conditions, tags: oneOf(...tags) })
  const matches = (item: Item): boolean =>
    kinds.some((kind) => kind.toLowerCase() === item.kind.toLowerCase()) &&
    (tags === undefined || tags.some((tag) => item.tags.includes(tag))) &&
    (least === undefined || (item.n >= least && item.n < least + 5))
  const accepts = ({ stock }: Item, key: string): boolean =>
    minStock === undefined || (stock >= minStock && key !== '7')
  return {
    query:
      minStock === undefined
        ? indexed
        : indexed.filter(({ stock }) => stock >= minStock).filter((_, key) => key !== '7'),
    keysIn(items, reverse) {
      const found = [...items].filter(([key, item]) => matches(item) && accepts(item, key))
      const keys = found.toSorted(([a, x], [b, y]) => x.n - y.n || (a < b ? -1 : 1)).map(([key]) => key)
      return reverse ? keys.toReversed() : keys
    },
  }
}

/** Changes the model, and returns the operation that does the same. */
function drawWrite(dice: Dice, view: View<Item>, items: Items): Operation<unknown> {
  const key = `${dice.between(0, 39)}`
  if (dice.chance(0.15)) return (items.delete(key), view.op.delete(key))
  const fresh = { kind: dice.pick(...KINDS), tags: dice.subset(TAGS), n: dice.between(0, 9), stock: 0 }
  const item = { ...((dice.chance(0.5) && items.get(key)) || fresh), stock: dice.between(0, 3) }
  items.set(key, item)
  return view.op.put(key, item)
}

const keysOf = (entries: readonly { readonly key: string }[]): string[] => entries.map(({ key }) => key)

async function checkReads(dice: Dice, { query, keysIn }: Drawn, items: Items): Promise<void> {
  const [limit, reverse] = [dice.pick(1, 3, 8), dice.chance(0.5)]
  const expected = keysIn(items, reverse)
  let after: string | undefined
  for (let at = 0; at === 0 || after !== undefined; at += limit) {
    const count = dice.chance(0.2)
    const page = await query.page({ limit, reverse, after, count })
    const wanted = [expected.slice(at, at + limit), at + limit < expected.length, count ? expected.length : undefined]
    assert.deepEqual([keysOf(page.entries), page.next !== undefined, page.count], wanted)
    after = page.next
  }
  assert.deepEqual([(await query.first({ reverse }))?.key, await query.count()], [expected[0], expected.length])
}

/** Another client writes during the first run. The run that commits must have seen that, or be unaffected by it. */
async function checkTransaction(dice: Dice, { clients: [ann, bob] }: Scene, items: Items, reach: Reach): Promise<void> {
  const view = itemsOf(ann)
  const { query, keysIn } = drawQuery(dice, view)
  const [limit, reverse, call] = [dice.pick(1, 4, 100), dice.chance(0.5), dice.pick('range', 'range', 'first', 'count')]
  const foreign = drawWrite(dice, itemsOf(bob), items)
  const own = dice.list(1, 5, () => drawWrite(dice, view, items))
  let runs = 0
  const found = await ann.transact(async (tx) => {
    tx.do(...own)
    const reads = {
      range: async () => keysOf(await tx.range(query, { limit, reverse })),
      first: async () => (await tx.first(query, { reverse }))?.key,
      count: async () => tx.count(query),
    }
    const result = await reads[call]()
    if (runs++ === 0) await bob.writeMany([foreign])
    return result
  })
  reach(runs === 1 ? 'no conflict' : 'conflict')
  const keys = keysIn(items, reverse)
  assert.deepEqual(found, { range: keys.slice(0, limit), first: keys[0], count: keys.length }[call])
}

test('live pages of oneOf and filter catch up with a plain model', async () => {
  await checkCases({ word: 'query-model', count: 3 }, async (dice) =>
    runScene(async ({ simulation, clients: [ann, bob] }) => {
      const items: Items = new Map()
      const followed = dice.list(8, 8, () => {
        const { query, keysIn } = drawQuery(dice, itemsOf(ann))
        const shape = { limit: dice.pick(1, 3), reverse: dice.chance(0.5), count: dice.chance(0.5) }
        return { live: query.follow(shape), keysIn, ...shape }
      })
      for (let round = 0; round < 60; round++) {
        for (let left = dice.between(1, 3); left > 0; left--)
          await bob.writeMany([drawWrite(dice, itemsOf(bob), items)])
        await simulation.sleep(2_000)
        for (const { live, keysIn, limit, reverse, count } of followed) {
          const [keys, page] = [keysIn(items, reverse), live.current]
          assert.deepEqual(
            [page.entries.map(({ value }) => value), keysOf(page.entries), page.next !== undefined, page.count],
            [
              keys.slice(0, limit).map((key) => items.get(key)),
              keys.slice(0, limit),
              keys.length > limit,
              count ? keys.length : undefined,
            ],
          )
        }
      }
    }),
  )
})

test('pages, counts and transactions of oneOf and filter agree with a plain model', async () => {
  await checkCases({ word: 'query-model', count: 3, reaches: ['conflict', 'no conflict'] }, async (dice, reach) =>
    runScene(async (scene) => {
      const [ann] = scene.clients
      const items: Items = new Map()
      for (let i = 0; i < 60; i++) await ann.writeMany([drawWrite(dice, itemsOf(ann), items)])
      for (let round = 0; round < 60; round++) {
        if (round % 3 === 0) await checkReads(dice, drawQuery(dice, itemsOf(ann)), items)
        await checkTransaction(dice, scene, items, reach)
      }
      assert.deepEqual(scene.warnings, [])
    }),
  )
})
