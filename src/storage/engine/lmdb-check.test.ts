/** The startup check finds each kind of LMDB corruption and names its page, and accepts every valid file. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, utf8 } from '../../platform/base/index.ts'
import type { Page, Plan } from './lmdb-image.testkit.ts'
import * as image from './lmdb-image.testkit.ts'
import { BIG, HEADER_BYTES, OVERFLOW, PAGE_BYTES, type Tree, TREE } from './lmdb-pages.ts'
import { createSeparators } from './lmdb-separators.ts'

const { branch, chain, FULL_PAGE, imageOf, large, leaf, numbers, pair, recordOf, small, validPlan, verdictOn } = image

type Change = (plan: Plan) => unknown
const page =
  (number: number, content: Page): Change =>
  (plan) =>
    plan.pages.set(number, content)
const meta =
  (changes: Partial<Plan>): Change =>
  (plan) =>
    Object.assign(plan, changes)
const data =
  (changes: Partial<Tree>): Change =>
  (plan) =>
    plan.trees.set('data\0', { ...(plan.trees.get('data\0') as Tree), ...changes })
const free = (...list: readonly number[]): Change => page(15, leaf(small(numbers(5), numbers(...list))))
const EMPTY_TREE = validPlan().trees.get('empty\0') as Tree
const third =
  (name: string): Change =>
  (plan) =>
    plan.trees.delete('empty\0') && plan.trees.set(name, EMPTY_TREE)

function verdictAfter(...changes: readonly Change[]): string {
  const plan = validPlan()
  for (const change of changes) change(plan)
  return verdictOn(imageOf(plan)).replace(/^engine-damaged: data.mdb is damaged: page (\d+) should have /, '$1: ')
}

test('valid LMDB files pass the check', () => {
  const verify: readonly (readonly Change[])[] = [
    [],
    [meta({ transactions: [8, 7] })],
    // A copy has written only one of its meta pages.
    [meta({ transactions: [0, 7] })],
    [meta({ transactions: [8, 0] })],
    [meta({ lastPage: 19 + 2 ** 20 - 1 })],
    [free(0)],
    // A small value has taken the pages of a larger one.
    [
      page(16, leaf(large(numbers(256), 16, 17, 2))),
      page(17, { kind: OVERFLOW, pages: 2, data: numbers(0, 0) }),
      free(0),
      (plan) => (plan.free = { ...plan.free, overflowPages: 2 }),
    ],
    [page(14, branch(['', 16])), (plan) => (plan.free = { ...plan.free, leaves: 1, entries: 1 })],
  ]
  for (const [i, changes] of verify.entries()) assert.equal(verdictAfter(...changes), 'sound', `file ${i}`)
})

const DAMAGES: readonly (readonly [Change, string])[] = [
  [meta({ filePages: 1 }), '0: two meta pages'],
  [meta({ filePages: 2 }), '0: pages from 2 to 1'],
  [meta({ transactions: [4, 7] }), '1: consecutive transaction ids'],
  [meta({ transactions: [7, 8] }), '1: consecutive transaction ids'],
  [meta({ transactions: [6, 5] }), '2: a page written by transaction 6 or before'],
  [meta({ lastPage: 0 }), '1: a last page number within the file'],
  [meta({ lastPage: 19 + 2 ** 20 }), '1: a last page number within the file'],
  [meta({ lastPage: 20 }), '18: pages from 2 to 20, and names 21'],
  [meta({ filePages: 18 }), '16: pages from 2 to 17, and names 18'],
  [(plan) => (plan.free = { ...plan.free, flags: 0 }), '0: a tree of free'],
  [(plan) => (plan.main = { ...plan.main, flags: 4 }), '0: a tree of trees'],
  [data({ flags: 0x4000 }), '2: a tree of pairs, and has the flags'],
  [data({ depth: 0 }), '2: a tree with a depth'],
  [data({ depth: 33 }), '2: a tree with a depth'],
  [data({ depth: 32 }), '8: a branch'],
  [data({ depth: 2 }), '5: a leaf'],
  [data({ root: 1 }), '2: pages from 2 to 18, and names 1'],
  [data({ root: 19 }), '2: pages from 2 to 18, and names 19'],
  [data({ root: 2 ** 32 - 1 }), '2: pages from 2 to 18'],
  [data({ root: 2 }), '2: pages that nothing else uses'],
  ...(['branches', 'leaves', 'overflowPages', 'entries'] as const).map(
    (count) => [data({ [count]: 9 }), '4: a tree of pairs with'] as const,
  ),
  [(plan) => plan.trees.delete('empty\0') && (plan.main = { ...plan.main, entries: 2 }), '0: 3 trees, and has 2'],
  [third('other\0'), "2: records of the engine's trees"],
  [third('empty!'), "2: records of the engine's trees"],
  [page(2, leaf(small(utf8('empty\0'), Uint8Array.of(...recordOf(EMPTY_TREE), 0, 0), TREE))), '2: records of'],
  [page(2, leaf(small(utf8('empty\0'), recordOf(EMPTY_TREE)))), '2: values of trees'],
  [page(3, leaf(chain(2))), '3: the number of the last commit'],
  [page(3, leaf(chain(1, 0.5))), '3: the number of the last commit'],
  [page(3, leaf({ ...chain(), key: Uint8Array.of(1, 1) })), '3: the number of the last commit'],
  [page(3, leaf(small(chain().key, chain().data.subarray(0, 8)))), '3: the number of the last commit'],
  [page(3, leaf(large(chain().key, 9, 17, 1))), `3: values of chain, and has the flags ${BIG}`],
  [page(5, branch(['', 8])), '5: at least two branches'],
  [page(5, branch(['', 8], ['m', 7])), '5: keys in order'],
  [page(6, branch(['', 9], ['m', 10])), '6: keys in order'],
  [page(6, branch(['', 9], ['t', 10], ['s', 17])), '6: keys in order'],
  [page(6, branch(['', 9], ['t', 9])), '6: pages that nothing else uses, and names 9'],
  [page(6, branch(['', 9], ['t', 19])), '6: pages from 2 to 18, and names 19'],
  [page(8, leaf()), '8: at least one pair'],
  [page(8, leaf(pair('b'), pair('a'))), '8: keys in order'],
  [page(8, leaf(pair('a'), pair('a'))), '8: keys in order'],
  [page(8, leaf(pair(''), pair('a'))), '8: keys in order'],
  [page(8, leaf(pair('a'), pair('e'))), '8: keys before those of the next page'],
  [page(7, leaf(pair('e'), pair('m'))), '7: keys before those of the next page'],
  [page(9, leaf(pair('l'), pair('n'))), '9: keys in order'],
  [page(10, leaf(pair('s'), pair('u'))), '10: keys in order'],
  [page(8, leaf(pair('a'), { ...pair('b'), flags: TREE })), '8: values of pairs'],
  [page(8, leaf(pair('a'), small(utf8('b'), new Uint8Array(3)))), '8: values that fit their checksums'],
  [page(9, leaf(pair('m'), large(utf8('n'), FULL_PAGE + 1, 13, 1))), '9: 2 pages for a value, and says 1'],
  [page(9, leaf(pair('m'), large(utf8('n'), FULL_PAGE, 12, 1))), 'pages that nothing else uses, and names 12'],
  [page(9, leaf(pair('m'), large(utf8('n'), FULL_PAGE, 18, 2))), '9: pages from 2 to 18, and names 18'],
  [page(9, leaf(pair('m'), large(utf8('o'), FULL_PAGE, 13, 1))), '13: a value that fits its checksum'],
  [page(13, leaf(pair('n'))), '13: a large value'],
  [page(18, { kind: OVERFLOW, pages: 2, data: numbers(1, 21) }), '18: 1 pages, and says 2'],
  [page(18, { kind: OVERFLOW, pages: 1, data: numbers(1, 9) }), '18: pages that nothing else uses, and names 9'],
  [page(15, leaf(small(numbers(256), numbers(0)))), '15: keys before those of the next page'],
  [page(15, leaf(small(numbers(5), new Uint8Array(7)))), '15: a list of free pages that ends'],
  [free(2, 17), '15: a list of free pages that ends'],
  [free(1, -2, 19), '15: a list of free pages that ends'],
  [free(2, 17, 17), '15: pages that nothing else uses, and names 17'],
  [free(2, 0, 1), '15: pages from 2 to 21, and names 1'],
  [free(2, -3, 19), '18: pages that nothing else uses, and names 21'],
  [free(2, -4, 19), '15: pages from 2 to 21, and names 19'],
]

test('each kind of corruption is detected and reported with its page', () => {
  for (const [i, [change, expected]] of DAMAGES.entries()) {
    const verdict = verdictAfter(change)
    assert.ok(/^\d/.test(expected) ? verdict.startsWith(expected) : verdict.includes(expected), `${i}: ${verdict}`)
  }
})

test('corrupting any byte that LMDB relies on is detected, and never crashes the check', () => {
  const plan = validPlan()
  const bytes = imageOf(plan)
  const places: number[] = []
  const add = (number: number, from: number, length: number): void =>
    void places.push(...Array.from({ length }, (_, i) => number * PAGE_BYTES + from + i))
  for (const number of [0, 1]) {
    add(number, 18, 2)
    add(number, HEADER_BYTES, 4)
    add(number, HEADER_BYTES + 24, 4)
  }
  for (const [number, content] of plan.pages) {
    add(number, 0, 8)
    add(number, 9, 7)
    add(number, 18, 6)
    if (content.kind === OVERFLOW) for (const from of [1, content.data.length - 1]) add(number, HEADER_BYTES + from, 1)
    else
      for (const [i, { key, flags, data: value }] of content.nodes.entries()) {
        const node = HEADER_BYTES + bytes.readUInt16LE(number * PAGE_BYTES + HEADER_BYTES + 2 * i)
        add(number, HEADER_BYTES + 2 * i, 2)
        // The lowest byte of a size may change into another possible one if no checksum covers it.
        add(number, node + 1, 5)
        if (flags === 0 && number >= 7 && number <= 10) add(number, node + 6, 2 + key.length + value.length)
      }
  }
  for (const place of places)
    for (const bit of [1, 0x20]) {
      bytes[place] = (bytes[place] as number) ^ bit
      // A list of free pages may be shorter than its value, and this byte makes the value of page 16 longer.
      const isLonger = place === 17 * PAGE_BYTES - 39 && bit === 1
      if (!isLonger)
        assert.match(verdictOn(bytes), /^engine-damaged/, `page ${place >> 12}, byte ${place % PAGE_BYTES}`)
      bytes[place] = bytes[place] ^ bit
    }
})

test('nodes that leave a gap in their page or overrun it are rejected', () => {
  const at = 8 * PAGE_BYTES
  const upper = imageOf(validPlan()).readUInt16LE(at + 22)
  const changes: readonly (readonly [place: number, to: number])[] = [
    [20, 5],
    [20, upper + 2],
    [22, upper - 2],
    [22, FULL_PAGE + 2],
    [HEADER_BYTES, upper - 16],
    [HEADER_BYTES, FULL_PAGE - 6],
    [HEADER_BYTES, FULL_PAGE - 8],
  ]
  for (const [place, to] of changes) {
    const bytes = imageOf(validPlan())
    bytes.copy(bytes, at + HEADER_BYTES + upper - 16, at + PAGE_BYTES - 16, at + PAGE_BYTES)
    bytes.writeUInt16LE(to, at + place)
    assert.match(verdictOn(bytes), /page 8 should have nodes within the page$/, `${to} at ${place}`)
  }
})

test('a newer LMDB format is distinguished from an older one, and an oversized file gets only the meta page check', () => {
  for (const [format, verdict] of [
    [3, /^data-newer: data.mdb has LMDB's format 3/],
    [1, /^engine-damaged: .* LMDB's format 2$/],
  ] as const) {
    const bytes = imageOf(validPlan())
    bytes.writeUInt32LE(format, PAGE_BYTES + HEADER_BYTES + 4)
    assert.match(verdictOn(bytes, { wholeBytes: 0 }), verdict)
  }
  const bytes = imageOf(validPlan()).fill(0, 2 * PAGE_BYTES)
  assert.equal(verdictOn(bytes, { wholeBytes: bytes.length - 1 }), 'sound')
  assert.match(verdictOn(bytes, { wholeBytes: bytes.length }), /^engine-damaged/)
})

test('any failed read is reported unchanged, and stops further reads', () => {
  const bytes = imageOf(validPlan())
  for (let failing = 1; ; failing++) {
    let reads = 0
    const onRead = () => (++reads === failing ? err(failure('disk-failed', 'no answer')) : undefined)
    const verdict = verdictOn(bytes, { onRead })
    if (reads < failing) return assert.ok(failing > 8)
    assert.deepEqual([verdict, reads], ['disk-failed: no answer', failing])
  }
})

test('a large file is read in bounded runs, two at a time, and corruption is found in each', () => {
  const count = 600
  const keyOf = (i: number): string => `k${String(i).padStart(4, '0')}`
  const plan = validPlan()
  const [leaves, values] = [30, 30 + count]
  const all = Array.from({ length: count }, (_, i) => i)
  plan.pages.set(4, branch(['', 5], [keyOf(200), 6], [keyOf(400), 7]))
  for (const part of [0, 1, 2])
    plan.pages.set(
      5 + part,
      branch(...all.slice(200 * part, 200 * part + 200).map((i) => [keyOf(i), leaves + i] as const)),
    )
  for (const i of all) {
    plan.pages.set(leaves + i, leaf(large(utf8(keyOf(i)), 7, values + i, 1)))
    plan.pages.set(values + i, { kind: OVERFLOW, pages: 1, data: pair(keyOf(i)).data })
  }
  data({ branches: 4, leaves: count, overflowPages: count, entries: count })(plan)
  meta({ filePages: values + count, lastPage: values + count })(plan)
  const bytes = imageOf(plan)
  const reads: (readonly [number, number])[] = []
  assert.equal(verdictOn(bytes, { onRead: (...read) => void reads.push(read) }), 'sound')
  const most = (what: 0 | 1): number => Math.max(...reads.map((read) => read[what]))
  assert.deepEqual([most(0), most(1), reads.length < 20], [256 * PAGE_BYTES, 1, true])
  for (const number of [leaves, values].flatMap((first) => [0, 255, 256, count - 1].map((i) => first + i))) {
    bytes[number * PAGE_BYTES + 7] = 1
    assert.match(verdictOn(bytes), new RegExp(`page ${number} should have its own number`))
    bytes[number * PAGE_BYTES + 7] = 0
  }
})

test('separator keys are stored intact, whatever their number and length', () => {
  const separators = createSeparators()
  const keys = Array.from({ length: 2_100 }, (_, i) => utf8(`${i} `.repeat(i % 40)))
  assert.deepEqual(
    keys.map((key) => separators.add(key)),
    keys.map((_, i) => i),
  )
  assert.deepEqual(
    keys.map((_, i) => separators.get(i)),
    keys,
  )
})
