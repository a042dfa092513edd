/** Tests write retention, batching and multi-part updates in the offline client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestStore } from './device.testkit.ts'
import { keyOf } from './keys.ts'
import { add, LIKES, play, put, refusals, shown, TITLE, type Stage } from './scripted-remote.testkit.ts'
import type { EntryUpdate, PushResponse } from './types.ts'

const holding = (cell: string, ...names: readonly string[]): EntryUpdate => ({
  cell,
  values: names.map((name) => ({ name, value: 'b25l', timeMs: 1, sum: 1n })),
})
const upTo = (number: number, run = '5') => [{ run, number }] as const
const taken = (name: string, isAlone = true): PushResponse => ({ type: 'taken', results: [{ name }], isAlone })
const behind = (known: number): PushResponse => ({ type: 'behind', known, isWhole: true, lacking: [] })
const lastWrites = ({ sent }: Stage): readonly string[] =>
  sent.at(-1)?.writes.map(({ kind, seen }) => [kind, ...seen.map(({ run, number }) => `${run}/${number}`)].join(' ')) ??
  []

/** Answers the next probe as if servers knew only `known` batches, and returns what is resent. */
function afterLoss(stage: Stage, known = 0): readonly string[] {
  const { length } = stage.sent
  stage.run(3_000)
  if (stage.sent.length === length) return []
  stage.answer(behind(known))
  return lastWrites(stage)
}

test('a batch has at most 64 writes, and fits into a request', () => {
  for (const [count, length, sizes] of [
    [130, 4, [64, 64, 2]],
    [7, 262_144, [3, 3, 1]],
    [3, 500_000, [1, 1, 1]],
  ] as const) {
    const stage = play(createTestStore(), false)
    for (let i = 0; i < count; i++)
      stage.device.write(
        { cell: keyOf('SET', 's', String(i)), kind: 'put', value: 'A'.repeat(length) },
        () => undefined,
      )
    stage.hear({})
    for (let i = 0; i < 3; i++) stage.answer({ type: 'taken', results: [] })
    assert.deepEqual(
      stage.sent.map(({ number, attempt, writes }) => [number, attempt, writes.length]),
      sizes.map((size, i) => [i + 1, i + 1, size]),
    )
  }
})

test('an update is applied only once complete, and dropped if its stream breaks', () => {
  const stage = play()
  const other = keyOf('REGISTER', 'other')
  const cells = (): readonly string[] => stage.device.keysOf('').toSorted()
  stage.hear({ cells: [holding(other, '4/1')], seen: upTo(1, '4'), whole: false })
  stage.cut()
  stage.device.connect()
  stage.hear({ cells: [holding(TITLE, '5/1')], seen: upTo(1), whole: false })
  assert.deepEqual(cells(), [])
  stage.hear({ cells: [holding(LIKES, '6/1')], seen: upTo(1, '6') })
  assert.deepEqual(cells(), [LIKES, TITLE])
  stage.changeNetwork()
  assert.deepEqual([...stage.streams][0]?.seen, [...upTo(1), ...upTo(1, '6')])
  stage.hear({ cells: [holding(other, '4/1')], whole: false })
  stage.hear({ cells: [holding(TITLE, '5/1')], reset: true, whole: false })
  stage.hear({ seen: upTo(1) })
  stage.hear({})
  stage.changeNetwork()
  assert.deepEqual([cells(), [...stage.streams][0]?.seen], [[TITLE], upTo(1)])
})

test('a recreated space resets the version vector and batch numbers, whether a push or pull reveals it', () => {
  for (const isAnswered of [false, true]) {
    const stage = play()
    put(stage, 'b25l')
    stage.answer(taken('5/1', false))
    add(stage, 1n)
    stage.answer(taken('5/2'))
    stage.hear({ cells: [holding(TITLE, '5/1'), holding(LIKES, '5/2')], seen: upTo(2) })
    put(stage, 'dHdv')
    if (isAnswered) stage.answer({ type: 'other-life' })
    else stage.hear({ life: '2' })
    assert.deepEqual(refusals(stage), ['put dHdv the space was deleted and recreated'])
    if (isAnswered) stage.hear({ life: '2' })
    else stage.answer(taken('5/3'))
    assert.deepEqual([stage.device.keysOf(''), [...stage.streams][0]?.seen], [[LIKES], []])
    stage.hear({ life: '2' })
    stage.run(10_000)
    put(stage, 'bmV3')
    assert.deepEqual([stage.sent.length, stage.sent[3]?.life, stage.sent[3]?.number], [4, '2', 1])
    stage.answer(taken('6/1'))
    stage.hear({ life: '2', cells: [holding(TITLE, '6/1')], seen: upTo(1, '6') })
    assert.deepEqual(afterLoss(stage), ['put'])
  }
})

test('only lost batches are resent, in order and under the same client id', () => {
  for (const hasComeBack of [0, 2, 3]) {
    const stage = play()
    const cells = ['a', 'b', 'c'].map((name) => keyOf('REGISTER', name))
    for (const [i, cell] of cells.entries()) {
      stage.device.write({ cell, kind: 'put', value: 'b25l' }, () => undefined)
      stage.answer(taken(`5/${i + 1}`))
    }
    stage.hear({
      cells: cells.slice(0, hasComeBack).map((cell, i) => holding(cell, `5/${i + 1}`)),
      seen: upTo(hasComeBack),
    })
    assert.deepEqual(afterLoss(stage, 3), [])
    stage.run(6_000)
    stage.answer(behind(1))
    const again = stage.sent.at(-1)
    assert.deepEqual(
      [again?.device, again?.number, again?.writes.map(({ cell }) => cell)],
      [stage.sent[0]?.device, 2, cells.slice(1)],
    )
  }
})

test('a write is retained even if pulled before its push response, unless it is replicated', () => {
  for (const isAlone of [true, false]) {
    const stage = play()
    put(stage, 'b25l')
    stage.hear({ cells: [holding(TITLE, '5/1')], seen: upTo(1) })
    stage.answer(taken('5/1', isAlone))
    assert.deepEqual([shown(stage), afterLoss(stage)], [['b25l'], isAlone ? ['put'] : []])
  }
})

test('a resent increment keeps its counter generation', () => {
  const stories = [
    { before: [], after: ['4/1', '5/1'], last: ['5/1'], again: ['add'] },
    { before: [], after: ['4/1', '5/1'], last: ['4/1'], again: [] },
    { before: [], after: ['4/1'], last: ['4/1'], again: ['add 4/1'] },
    { before: ['4/1'], after: ['3/1', '4/1'], last: ['4/1'], again: ['add 4/1'] },
    { before: ['4/1'], after: ['3/1', '4/1'], last: ['3/1'], again: [] },
  ]
  for (const { before, after, last, again } of stories) {
    const stage = play()
    stage.hear({ cells: [holding(LIKES, ...before)] })
    add(stage, 1n)
    stage.answer(taken('5/1'))
    for (const lives of [after, last]) stage.hear({ cells: [holding(LIKES, ...lives)], seen: upTo(1) })
    assert.deepEqual(afterLoss(stage), again, JSON.stringify([before, after, last]))
  }
})

test('a write outside the subscribed prefixes is resent unchanged', () => {
  for (const [keep, again] of [
    [['other'], 'put'],
    [['other', 'ti'], 'remove'],
  ] as const) {
    const stage = play(createTestStore(), true, keep)
    put(stage, 'b25l')
    stage.answer(taken('5/1'))
    stage.hear({ seen: upTo(1) })
    assert.deepEqual(afterLoss(stage), [again])
  }
})

test('the client retains at most 4,096 writes and 1,000 former names', () => {
  const store = createTestStore()
  const write = { cell: TITLE, kind: 'remove', value: '', amount: '0', timeMs: 0, seen: [], name: '5/1', batch: 1 }
  const first = play(store)
  first.hear({ seen: upTo(9) })
  for (let id = 1; id <= 4_096; id++) store.records.set(`kept ${id}`, JSON.stringify({ id, ...write }))
  for (const id of [3_097, 3_098]) store.records.set(`renamed ~${id}`, JSON.stringify({ from: `a:${id}`, names: [] }))
  store.records.set('identity', JSON.stringify({ ...JSON.parse(store.records.get('identity') ?? ''), nextId: 4_097 }))
  const stage = play(store, true)
  stage.device.write({ cell: TITLE, kind: 'remove', from: 'a:4097' }, () => undefined)
  stage.answer(taken('5/9'))
  const names = ['kept 1', 'kept 2', 'kept 4097', 'renamed ~3097', 'renamed ~3098', 'renamed ~4097']
  assert.deepEqual(
    names.map((name) => store.records.has(name)),
    [false, true, true, false, true, true],
  )
})

test('the pull stream restarts if a replica restarted or has writes that the cache lacks', () => {
  const answers: readonly (readonly [answer: PushResponse, pulls: number])[] = [
    [behind(0), 2],
    [{ type: 'behind', known: 0, isWhole: false, lacking: [] }, 1],
    [{ type: 'behind', known: 0, isWhole: true, lacking: ['4/1'] }, 1],
    [taken('5/1'), 1],
  ]
  for (const [answer, pulls] of answers) {
    const stage = play()
    put(stage, 'b25l')
    stage.answer(answer)
    assert.equal(stage.counts.pulls, pulls)
  }
  for (const hasComeBack of [false, true]) {
    const stage = play()
    put(stage, 'b25l')
    stage.answer(taken('5/1'))
    if (hasComeBack) stage.hear({ cells: [holding(TITLE, '5/1')], seen: upTo(1) })
    stage.run(3_000)
    stage.answer({ type: 'taken', results: [], isAlone: true })
    assert.deepEqual([stage.sent.length, stage.counts.pulls], [2, hasComeBack ? 1 : 2])
  }
})

test('the probe backoff resets when a server has restarted', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.answer(taken('5/1'))
  for (let i = 0; i < 30; i++) {
    stage.run(4_000)
    stage.answer({ type: 'failed', why: 'a copy is away' })
    stage.hear({})
  }
  stage.hear({ door: '10' })
  assert.deepEqual(afterLoss(stage), ['put'])
})

test('a write inherits the causal context of a rejected write that it had seen', () => {
  const stage = play()
  stage.hear({ cells: [holding(TITLE, '4/1')] })
  put(stage, 'dHdv')
  put(stage, 'bmV3')
  stage.answer({ type: 'taken', results: [{ refusal: 'too large' }] })
  assert.deepEqual([lastWrites(stage), shown(stage)], [['put 4/1'], ['bmV3']])
})

test('a counter delete covers local increments, and an increment names only generations', () => {
  const stage = play(createTestStore(), false)
  for (const amount of [1n, 2n]) add(stage, amount)
  stage.device.write({ cell: LIKES, kind: 'remove' }, () => undefined)
  stage.device.write({ cell: LIKES, kind: 'add', amount: 4n, seen: ['~1', '4/1'] }, () => undefined)
  stage.hear({})
  assert.deepEqual(
    [stage.sent[0]?.writes.map(({ own }) => own), lastWrites(stage)],
    [
      [[], [], [0, 1], []],
      ['add', 'add', 'remove', 'add 4/1'],
    ],
  )
})

test('resending an overwritten put does not remove other clients’ values', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.answer(taken('5/1'))
  stage.hear({ cells: [holding(TITLE, '6/1')], seen: [...upTo(1), ...upTo(1, '6')] })
  assert.deepEqual(afterLoss(stage), ['remove'])
})

test('after a disk loss, writes are retained again even if they had been replicated', () => {
  for (const wasSafe of [false, true]) {
    const stage = play()
    const cells = ['a', 'b'].map((name) => keyOf('REGISTER', name))
    for (const [i, cell] of cells.entries()) {
      stage.device.write({ cell, kind: 'put', value: 'b25l' }, () => undefined)
      stage.answer(taken(`5/${i + 1}`, !wasSafe))
    }
    assert.deepEqual(afterLoss(stage, 1), ['put'])
    stage.answer(taken('6/1'))
    const news = cells.map((cell, i) => holding(cell, `${5 + i}/1`))
    stage.hear({ cells: news, seen: [...upTo(1), ...upTo(1, '6')] })
    assert.deepEqual(afterLoss(stage), wasSafe ? ['put'] : ['put', 'put'])
  }
})

test('writes accepted under an old client id are not retained, probed or rejected', () => {
  for (const hasComeBack of [false, true]) {
    const stage = play()
    const news = { cells: [holding(LIKES, '5/1')], seen: upTo(1) }
    add(stage, 1n)
    stage.answer(taken('5/1'))
    if (hasComeBack) stage.hear(news)
    put(stage, 'b25l')
    stage.answer({ type: 'copied' })
    stage.answer({ type: 'taken', results: [{}], isAlone: true })
    assert.deepEqual([stage.sent[2]?.number, afterLoss(stage)], [1, []])
    stage.hear(news)
    stage.run(20_000)
    assert.deepEqual([stage.sent.length, refusals(stage), stage.device.visibleEntry(LIKES).sum], [3, [], 1n])
  }
})

test('a write drops only the lost value from its causal context', () => {
  const stage = play()
  stage.hear({ cells: [holding(TITLE, '4/1', '4/2')] })
  put(stage, 'b25l')
  stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: ['4/2'] })
  stage.run(200)
  assert.deepEqual([lastWrites(stage), stage.sent[1]?.device], [['put 4/1'], stage.sent[0]?.device])
})
