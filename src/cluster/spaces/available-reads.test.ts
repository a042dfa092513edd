import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok, utf8 } from '../../platform/base/index.ts'
import { createValueReads, type Reader } from './available-reads.ts'

const ASK = { start: utf8('a'), end: utf8('b'), prefixBytes: 0, maxBytes: 1_000 }
const READY: Reader = { client: {}, cancelled: false, hasRoom: () => true }

type Scene = {
  readonly readsOf: ReturnType<typeof createValueReads>
  /** A fake replica: 4 ms per page, 1 ms per value. While `holds` is true, it defers its responses. */
  readonly copy: Parameters<ReturnType<typeof createValueReads>>[0] & { holds: boolean; release: () => void }
  /** Runs one turn, and returns how long it took. */
  readonly turn: () => number
  /** The number of reads executed. */
  readonly readCount: () => number
}

/** The fake clock advances only during reads. */
function scene(): Scene {
  let nowMs = 0
  let reads = 0
  let atEnd: (() => void)[] = []
  let held: (() => void)[] = []
  const answer = (ms: number, tell: () => void): void => {
    const read = (): void => {
      nowMs += ms
      reads++
      tell()
    }
    if (copy.holds) held.push(read)
    else read()
  }
  const copy: Scene['copy'] = {
    holds: false,
    release() {
      copy.holds = false
      const now = held
      held = []
      for (const read of now) read()
    },
    read: (_cell, done) => answer(1, () => done(ok([]))),
    list: (_ask, done) => answer(4, () => done(ok({ names: [], hasMore: false }))),
  }
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs, setTimer: () => assert.fail('no timers here') }
  return {
    copy,
    readsOf: createValueReads({ clock, endOfTurn: (callback) => void atEnd.push(callback) }),
    turn() {
      const beganMs = nowMs
      const now = atEnd
      atEnd = []
      for (const callback of now) callback()
      return nowMs - beganMs
    },
    readCount: () => reads,
  }
}

test('concurrent page reads span many turns, and single values do not wait for them', () => {
  const { copy, readsOf, turn } = scene()
  const reads = readsOf(copy)
  const order: string[] = []
  for (let i = 0; i < 40; i++) reads.list(ASK, READY, () => order.push('page'))
  for (let i = 0; i < 3; i++) reads.read(utf8('a'), READY, () => order.push('value'))
  const lengths = Array.from({ length: 100 }, turn)
  assert.ok(Math.max(...lengths) <= 8, `a turn of ${Math.max(...lengths)} ms`)
  assert.equal(order.length, 43)
  assert.ok(order.lastIndexOf('value') < 6, order.slice(0, 10).join())
})

test('a stream of single-value reads does not starve pages', () => {
  const { copy, readsOf, turn } = scene()
  const reads = readsOf(copy)
  const again = (): void => reads.read(utf8('a'), READY, again)
  for (let i = 0; i < 100; i++) again()
  let pages = 0
  for (let i = 0; i < 10; i++) reads.list(ASK, READY, () => pages++)
  for (let i = 0; i < 10; i++) turn()
  assert.equal(pages, 10)
})

test('a client that asks for many pages does not keep others waiting', () => {
  const { copy, readsOf, turn } = scene()
  const reads = readsOf(copy)
  const order: string[] = []
  for (let i = 0; i < 100; i++) reads.list(ASK, READY, () => order.push('many'))
  for (let i = 0; i < 3; i++) reads.list(ASK, { ...READY, client: {} }, () => order.push('one'))
  for (let i = 0; i < 100; i++) turn()
  assert.equal(order.length, 103)
  assert.equal(order.lastIndexOf('one'), 3)
})

test('reads are skipped for cancelled calls, and deferred while responses are unread', () => {
  const { copy, readsOf, turn, readCount } = scene()
  const reads = readsOf(copy)
  const waiting: (() => void)[] = []
  let hasRoom = false
  const slow: Reader = { client: {}, cancelled: false, hasRoom: (callback) => hasRoom || waiting.push(callback) < 0 }
  let answers = 0
  for (let i = 0; i < 10; i++) reads.list(ASK, { ...READY, cancelled: true }, () => assert.fail('nobody reads this'))
  for (let i = 0; i < 3; i++) reads.list(ASK, slow, () => answers++)
  for (let i = 0; i < 20; i++) turn()
  assert.deepEqual([readCount(), answers], [0, 0])
  hasRoom = true
  for (const tell of waiting) tell()
  for (let i = 0; i < 20; i++) turn()
  assert.deepEqual([readCount(), answers], [3, 3])
})

test('reads queued on a blocked replica resume over several turns, and others continue', () => {
  const { copy, readsOf, turn, readCount } = scene()
  const other = scene()
  const reads = readsOf(copy)
  let answers = 0
  copy.holds = true
  for (let i = 0; i < 40; i++) reads.list(ASK, { ...READY, client: {} }, () => answers++)
  readsOf(other.copy).list(ASK, READY, () => answers++)
  for (let i = 0; i < 20; i++) turn()
  assert.deepEqual([answers, other.readCount()], [1, 1])
  copy.release()
  assert.equal(readCount(), 1)
  const lengths = Array.from({ length: 100 }, turn)
  assert.ok(Math.max(...lengths) <= 8, `a turn of ${Math.max(...lengths)} ms`)
  assert.equal(answers, 41)
})

test('reads beyond the queue limit are rejected until it drains', () => {
  const { copy, readsOf, turn } = scene()
  const reads = readsOf(copy)
  const answers: string[] = []
  const ask = (): void => reads.read(utf8('a'), READY, (found) => answers.push(found.ok ? 'ok' : found.error.code))
  for (let i = 0; i < 65_537; i++) ask()
  assert.deepEqual(answers, ['too-many-requests'])
  turn()
  ask()
  assert.deepEqual(new Set(answers.slice(1)), new Set(['ok']))
})
