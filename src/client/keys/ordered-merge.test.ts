import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../platform/base/cases.testkit.ts'
import { forEachConcurrently, mergeOrdered, type PagedSource } from './ordered-merge.ts'

type Item = { readonly position: string; readonly source: number }

test('a merge yields each position once and in order, from the first source that has it', async () => {
  await checkCases({ word: 'ordered-merge', count: 300 }, async (dice) => {
    const reverse = dice.chance(0.5)
    const all = Array.from({ length: 60 }, (_, n) => String(n).padStart(2, '0'))
    if (reverse) all.reverse()
    const lists = dice.list(1, 20, () => dice.subset(all, dice.pick(0, 0.05, 0.5, 1)))
    const following = (list: readonly string[], after: string | undefined): string[] =>
      list.filter((position) => after === undefined || all.indexOf(position) > all.indexOf(after))
    const sources = lists.map((list, source): PagedSource<Item> => async (after, limit) => {
      assert.ok(limit >= 1 && limit <= 8)
      const rest = following(list, after)
      // A server ends a page early at its limit of bytes.
      const page = rest.slice(0, dice.chance(0.8) ? limit : 1)
      return { items: page.map((position) => ({ position, source })), more: rest.length > page.length }
    })
    const after = dice.pick(undefined, ...dice.subset(all, 0.03))
    const merged: Item[] = []
    const options = { after, reverse, expected: dice.pick(1, 10, Infinity), maxPageItems: 8 }
    for await (const run of mergeOrdered(sources, options)) merged.push(...run)
    const expected = following(all, after)
      .map((position) => ({ position, source: lists.findIndex((list) => list.includes(position)) }))
      .filter(({ source }) => source >= 0)
    assert.deepEqual(merged, expected)
  })
})

test('a merge with a budget ends with the first item beyond it', async () => {
  await checkCases({ word: 'ordered-merge', count: 300 }, async (dice) => {
    const reverse = dice.chance(0.5)
    const sourceIds = Array.from({ length: dice.pick(1, 3, 30) }, (_, source) => source)
    const all = Array.from({ length: 60 }, (_, n) => ({
      position: String(reverse ? 99 - n : 10 + n),
      source: dice.pick(0, ...sourceIds),
      sizeBytes: dice.pick(1, 1, 5, 40),
    }))
    const merged: Item[] = []
    const sources = sourceIds.map((id): PagedSource<(typeof all)[number]> => async (after, limit) => {
      assert.ok(
        after === undefined || merged.some(({ position }) => position === after),
        'it reads on behind a dropped item',
      )
      const rest = all.slice(all.findIndex(({ position }) => position === after) + 1).filter((one) => one.source === id)
      const items = rest.slice(0, dice.chance(0.8) ? limit : 1)
      return { items, more: rest.length > items.length }
    })
    const budget = { maxBytes: dice.pick(1, 40, 200, 10_000), sizeOf: (item: (typeof all)[number]) => item.sizeBytes }
    const options = { after: undefined, reverse, expected: dice.pick(1, 10, Infinity), maxPageItems: 8, budget }
    for await (const run of mergeOrdered(sources, options)) merged.push(...run)
    const bytesBefore = (at: number): number => all.slice(0, at).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    assert.deepEqual(
      merged,
      all.filter((_, at) => at === 0 || bytesBefore(at - 1) < budget.maxBytes),
    )
  })
})

test('a merge reads little more than its caller takes', async () => {
  let read = 0
  const sources = Array.from({ length: 10 }, (_, source): PagedSource<Item> => async (after, limit) => {
    read += limit
    const first = after === undefined ? 10_000 + source : Number(after) + 10
    return {
      items: Array.from({ length: limit }, (_item, i) => ({ position: `${first + 10 * i}`, source })),
      more: true,
    }
  })
  const { value } = await mergeOrdered(sources, {
    after: undefined,
    reverse: false,
    expected: 50,
    maxPageItems: 1_000,
  }).next()
  assert.deepEqual([(value as Item[]).length >= 50, read], [true, 120])
})

test('concurrent visits are bounded, and none starts after a failure', async () => {
  let started = 0
  const visiting = forEachConcurrently(
    Array.from({ length: 100 }, (_, n) => n),
    async (n) => {
      started++
      await Promise.resolve()
      if (n === 0) throw new Error('failed')
    },
  )
  assert.equal(started, 16)
  await assert.rejects(visiting, /failed/)
  await new Promise((resolve) => void setImmediate(resolve))
  assert.equal(started, 16)
})
