/** Random searches through the client, against a filter over all records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { gte, oneOf, words, type Client, type Operation, type Search, type View } from '../../index.ts'
import { runScene, type Scene } from '../../simulated.testkit.ts'

type Note = { team: string; title: string; body: string[]; status: string; tags: string[]; n: number; stock: number }
type Notes = Map<string, Note>
type Drawn = { readonly search: Search<Note>; readonly keysIn: (notes: Notes, reverse: boolean) => string[] }

/** As they are written, and as they are indexed. */
const FOLDED: Readonly<Record<string, string>> = { a: 'a', Ab: 'ab', ÀB: 'ab', abc: 'abc', b: 'b', Bß: 'bss', я: 'я' }
const WRITTEN = Object.keys(FOLDED)
const STATUSES = ['open', 'closed', 'x'.repeat(2_000)]
const TAGS = ['x', 'y', 'z']
const notesOf = (client: Client): View<Note> => client.with<Note>({ prefix: 'acme/notes/' })
const keysOf = (entries: readonly { readonly key: string }[]): string[] => entries.map(({ key }) => key)
const drawWords = (dice: Dice, most: number): string[] => dice.list(0, most, () => dice.pick(...WRITTEN))

function drawSearch(dice: Dice, view: View<Note>): Drawn {
  const typed = drawWords(dice, 2)
  const teams = dice.pick<string[][]>(['red'], ['red', 'blue'])
  const statuses = dice.chance(0.4) ? dice.subset(STATUSES, 0.6) : undefined
  const tags = dice.chance(0.3) ? dice.subset(TAGS, 0.6) : undefined
  const [least, minStock] = [dice.pick(undefined, 2), dice.pick(0, 0, 2)]
  const search = view
    .index(['team', words(['title', 'body[]'], { filters: ['status', 'tags[]'] }), 'n'], {
      perPartition: dice.chance(0.5),
    })
    .where({ team: oneOf(...teams), ...(least !== undefined && { n: gte(least).lt(least + 5) }) })
    .search(typed.join(', '), {
      ...(statuses && { status: oneOf(...statuses) }),
      ...(tags && { tags: oneOf(...tags) }),
    })
  const hasWords = ({ title, body }: Note): boolean => {
    const own = [...title.split(' '), ...body].flatMap((word) => FOLDED[word] ?? [])
    const wanted = typed.map((word) => FOLDED[word] as string)
    return wanted.every((word, at) =>
      own.some((one) => (at === typed.length - 1 ? one.startsWith(word) : one === word)),
    )
  }
  const matches = (note: Note): boolean =>
    hasWords(note) &&
    teams.includes(note.team) &&
    (statuses?.includes(note.status) ?? true) &&
    (tags?.some((tag) => note.tags.includes(tag)) ?? true) &&
    (least === undefined || (note.n >= least && note.n < least + 5)) &&
    note.stock >= minStock
  return {
    search: minStock === 0 ? search : search.filter(({ stock }) => stock >= minStock),
    keysIn(notes, reverse) {
      const found = [...notes].filter(([, note]) => matches(note))
      const keys = found.toSorted(([a, x], [b, y]) => x.n - y.n || (a < b ? -1 : 1)).map(([key]) => key)
      return reverse ? keys.toReversed() : keys
    },
  }
}

/** Changes the model, and returns the operation that does the same. Many change only the text or only a filter. */
function drawWrite(dice: Dice, view: View<Note>, notes: Notes): Operation<unknown> {
  const key = `${dice.between(0, 29)}`
  if (dice.chance(0.1)) return (notes.delete(key), view.op.delete(key))
  const text = { title: drawWords(dice, 2).join(' '), body: drawWords(dice, 3) }
  const filters = { status: dice.pick('open', 'closed', ...STATUSES), tags: dice.subset(TAGS) }
  const others = { team: dice.pick('red', 'red', 'blue'), n: dice.between(0, 9), stock: dice.between(0, 3) }
  const note = { ...text, ...filters, ...others, ...notes.get(key), ...dice.pick(text, text, filters, others) }
  notes.set(key, note)
  return view.op.put(key, note)
}

async function checkReads(dice: Dice, { search, keysIn }: Drawn, notes: Notes): Promise<void> {
  const [limit, reverse] = [dice.pick(1, 3, 8), dice.chance(0.5)]
  const expected = keysIn(notes, reverse)
  let after: string | undefined
  for (let at = 0; at === 0 || after !== undefined; at += limit) {
    const count = dice.chance(0.2)
    const page = await search.page({ limit, reverse, after, count })
    const wanted = [expected.slice(at, at + limit), at + limit < expected.length, count ? expected.length : undefined]
    assert.deepEqual([keysOf(page.entries), page.next !== undefined, page.count], wanted)
    after = page.next
  }
  const best = keysOf(await search.best({ limit: 100 }))
  assert.deepEqual(best.slice(0, expected.length).toSorted(), expected.toSorted())
  assert.deepEqual([new Set(best).size, await search.count()], [best.length, expected.length])
}

/** Another client writes during the first run. The run that commits must have seen that, or be unaffected by it. */
async function checkTransaction(dice: Dice, { clients: [ann, bob] }: Scene, notes: Notes, reach: Reach): Promise<void> {
  const view = notesOf(ann)
  const { search, keysIn } = drawSearch(dice, view)
  const [limit, reverse, isCount] = [dice.pick(1, 4, 100), dice.chance(0.5), dice.chance(0.5)]
  const foreign = drawWrite(dice, notesOf(bob), notes)
  const own = dice.list(0, 1, () => drawWrite(dice, view, notes))
  let runs = 0
  const found = await ann.transact(async (tx) => {
    tx.do(...own, ann.with({ prefix: 'log/' }).op.put('done', 'yes'))
    const result = isCount ? await tx.count(search) : keysOf(await tx.range(search, { limit, reverse }))
    if (runs++ === 0) await bob.writeMany([foreign])
    return result
  })
  reach(runs === 1 ? 'no conflict' : 'conflict')
  const keys = keysIn(notes, reverse)
  assert.deepEqual(found, isCount ? keys.length : keys.slice(0, limit))
}

test('pages, counts and transactions of searches agree with a plain model', async () => {
  await checkCases({ word: 'search-model', count: 3, reaches: ['conflict', 'no conflict'] }, async (dice, reach) =>
    runScene(async (scene) => {
      const [ann] = scene.clients
      const notes: Notes = new Map()
      for (let i = 0; i < 50; i++) await ann.writeMany([drawWrite(dice, notesOf(ann), notes)])
      for (let round = 0; round < 100; round++) {
        if (round % 4 === 0) await checkReads(dice, drawSearch(dice, notesOf(ann)), notes)
        await checkTransaction(dice, scene, notes, reach)
      }
      assert.deepEqual(scene.warnings, [])
    }),
  )
})

test('live searches catch up with a plain model', async () => {
  await checkCases({ word: 'search-model', count: 3 }, async (dice) =>
    runScene(async ({ simulation, clients: [ann, bob] }) => {
      const notes: Notes = new Map()
      const followed = dice.list(10, 10, () => {
        const { search, keysIn } = drawSearch(dice, notesOf(ann))
        const shape = { limit: 3, reverse: dice.chance(0.5), count: dice.chance(0.7) }
        return { live: search.follow(shape), keysIn, ...shape }
      })
      for (let round = 0; round < 50; round++) {
        for (let left = dice.between(1, 3); left > 0; left--)
          await bob.writeMany([drawWrite(dice, notesOf(bob), notes)])
        await simulation.sleep(2_000)
        for (const { live, keysIn, limit, reverse, count } of followed) {
          const [keys, page] = [keysIn(notes, reverse), live.current]
          assert.deepEqual(
            [page.entries.map(({ key, value }) => [key, value]), page.count],
            [keys.slice(0, limit).map((key) => [key, notes.get(key)]), count ? keys.length : undefined],
          )
        }
      }
    }),
  )
})
