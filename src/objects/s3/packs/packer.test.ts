/** Tests the packer's state machine: what it packs, when it scans, and when objects must spill. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromLatin1, latin1 } from '../../../platform/base/index.ts'
import { createPacker, type PackerInput } from './packer.ts'

const LIMITS = { packBytes: 2_000, maxBacklogBytes: 20_000, pageRecords: 2 }

function begin(wasBehind: boolean = false) {
  const packer = createPacker(LIMITS, wasBehind)
  const stored = (key: string, modRevision: number, sizeBytes: number = 1_000) => {
    const value = new Uint8Array(sizeBytes)
    return { key: fromLatin1(key), value, createRevision: 1, modRevision, version: 1, lease: 0n }
  }
  const next = (): string => {
    const action = packer.next()
    assert.equal(packer.hasWork(), action.type !== 'wait')
    if (action.type === 'pack')
      return action.packs.map((pack) => pack.map(({ key, revision }) => `${key}@${revision}`).join(' ')).join(', ')
    return action.type === 'scan' ? `scan ${latin1(action.page.key).replace('\0', '+')}` : 'wait'
  }
  const packed = (): PackerInput => {
    const action = packer.next()
    return {
      type: 'packed',
      contents: (action.type === 'pack' ? action.packs[0] : undefined) ?? assert.fail(action.type),
    }
  }
  const change = (...given: Parameters<typeof stored>): void =>
    packer.step({ type: 'changed', stored: stored(...given) })
  const scanned = (...page: ReturnType<typeof stored>[]): void => packer.step({ type: 'scanned', page })
  return { packer, stored, next, packed, change, scanned }
}

test('a pack has the newest revision of each key, oldest first, and nothing too small', () => {
  const table: readonly (readonly [readonly (readonly [string, number, number?])[], string])[] = [
    [[['a', 1]], 'wait'],
    [
      [
        ['a', 1],
        ['b', 2],
        ['c', 3],
      ],
      'a@1 b@2',
    ],
    [
      [
        ['a', 1],
        ['b', 2],
        ['a', 3],
      ],
      'b@2 a@3',
    ],
    [
      [
        ['a', 3],
        ['a', 1],
        ['b', 4],
      ],
      'a@3 b@4',
    ],
    [
      [
        ['a', 1],
        ['a', 2, 0],
        ['b', 3],
      ],
      'wait',
    ],
    [
      [
        ['a', 1, 1_500],
        ['b', 2, 512],
      ],
      'wait',
    ],
    [
      [
        ['a', 1, 1_500],
        ['b', 2, 513],
      ],
      'a@1',
    ],
    [[['a', 1, 9_000]], 'a@1'],
  ]
  for (const [changes, expected] of table) {
    const { next, change } = begin()
    for (const given of changes) change(...given)
    assert.equal(next(), expected, JSON.stringify(changes))
  }
})

test('up to four full packs are written at once, and the rest waits', () => {
  const { next, change } = begin()
  const actions = Array.from('abcdefghij', (key, at) => (change(key, at + 1), next().replaceAll(/@\d+| (?=\w@)/g, '')))
  assert.deepEqual(actions.slice(2), ['ab', 'ab,cd', 'ab,cd', 'ab,cd,ef', 'ab,cd,ef', ...Array(3).fill('ab,cd,ef,gh')])
})

test('while objects spill, a scan collects four packs, or as many as end that', () => {
  const { packer, stored, next, scanned } = begin(true)
  packer.step({ type: 'gap' })
  const actions = [0, 2, 4, 6].map((at) => (scanned(stored(`d/${at}`, at + 1), stored(`d/${at + 1}`, at + 2)), next()))
  assert.deepEqual(actions.slice(0, 3), ['scan d/1+', 'scan d/3+', 'scan d/5+'])
  assert.equal(actions[3]?.split(', ').length, 4)
  const small = createPacker({ ...LIMITS, maxBacklogBytes: 4_000 }, true)
  small.step({ type: 'gap' })
  small.step({ type: 'scanned', page: [stored('d/a', 1), stored('d/b', 2)] })
  assert.equal(small.next().type, 'pack')
})

test('a scan gets a page between packs, unless four are full', () => {
  const { packer, stored, next, packed, change, scanned } = begin()
  packer.step({ type: 'gap' })
  for (const [at, key] of Array.from('abcde').entries()) change(key, at + 1, LIMITS.packBytes)
  packer.step(packed())
  assert.equal(next(), 'b@2, c@3, d@4, e@5')
  packer.step(packed())
  assert.equal(next(), 'scan d/')
  scanned(stored('d/x', 6, 30), stored('d/y', 7, 30))
  assert.equal(next(), 'c@3, d@4, e@5')
})

test('content that changes while it is packed is packed again', () => {
  const { packer, next, packed, change } = begin()
  change('a', 1)
  change('b', 2)
  const first = packed()
  change('a', 3)
  change('c', 4)
  packer.step(first)
  assert.equal(next(), 'a@3 c@4')
})

test('a scan covers both kinds of content, pauses for full packs, and repeats after a gap', () => {
  const { packer, stored, next, packed, scanned } = begin()
  packer.step({ type: 'gap' })
  assert.equal(next(), 'scan d/')
  scanned(stored('d/a', 1), stored('d/b', 2))
  assert.equal(next(), 'd/a@1 d/b@2')
  packer.step(packed())
  assert.equal(next(), 'scan d/b+')
  packer.step({ type: 'gap' })
  const rest = [0, 1, 2, 3].map(() => (scanned(), next()))
  assert.deepEqual(rest, ['scan w/', 'scan d/', 'scan w/', 'wait'])
  assert.throws(() => scanned(), /page-of-running-scan/)
})

test('objects spill above the backlog and until half is left, and a scan finds what memory could not hold', () => {
  const { packer, stored, next, packed, change, scanned } = begin()
  const behind = Array.from({ length: 21 }, (_, at) => (change(`d/${at}`, at + 1), packer.isBehind()))
  assert.equal(behind.indexOf(true), 20)
  const drain = (packs: number) => Array.from({ length: packs }, () => (packer.step(packed()), packer.isBehind()))
  assert.deepEqual([drain(5).at(-1), next()], [true, 'scan d/'])
  scanned(stored('d/16', 17), stored('d/17', 18))
  // Now the queue has all that must be packed for the spilling to end.
  assert.deepEqual([next().split(', ').at(-1), drain(1)], ['d/16@17 d/17@18', [false]])
})

test('old content makes no object spill, and an inherited backlog lasts until a scan disproves it', () => {
  const migrating = begin()
  migrating.packer.step({ type: 'gap' })
  migrating.scanned(migrating.stored('d/a', 1, 60_000), migrating.stored('d/b', 2, 60_000))
  assert.equal(migrating.packer.isBehind(), false)
  const { packer, scanned } = begin(true)
  packer.step({ type: 'gap' })
  assert.deepEqual(
    [0, 1].map(() => (scanned(), packer.isBehind())),
    [true, false],
  )
})

test('content that a scan reports again while it is packed is packed once', () => {
  const { packer, stored, next, packed, change, scanned } = begin()
  packer.step({ type: 'gap' })
  change('d/a', 1)
  change('d/b', 2)
  const first = packed()
  scanned(stored('d/a', 1), stored('d/b', 2))
  packer.step(first)
  assert.equal(next(), 'scan d/b+')
})

test('the watch fills the queue up to eight packs, but a scan keeps all that it has found', () => {
  const { packer, stored, next, packed, change, scanned } = begin()
  packer.step({ type: 'gap' })
  change('d/full', 1, 8 * LIMITS.packBytes)
  change('d/dropped', 2, LIMITS.packBytes)
  scanned(stored('d/found', 3, LIMITS.packBytes))
  assert.equal(next(), 'd/full@1, d/found@3')
  packer.step(packed())
  scanned()
  packer.step(packed())
  assert.equal(next(), 'scan d/')
})

test('a backlog holds at least two packs, or spilling could never end', () => {
  createPacker({ ...LIMITS, maxBacklogBytes: 4_000 }, false)
  assert.throws(() => createPacker({ ...LIMITS, maxBacklogBytes: 3_999 }, false), /backlog-ends-above-a-pack/)
})
