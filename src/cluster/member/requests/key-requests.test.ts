import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, failure, err, ok, utf8 } from '../../../platform/base/index.ts'
import { RANGE_DEFAULTS } from '../../../protocol/etcd/index.ts'
import type { Read } from '../requests.ts'
import { createKeyRequests, type Source } from './key-requests.ts'
import { createReadMemory, type ReadMemory } from './read-scheduler.ts'

/** The longest turn that the architecture rules allow. */
const TURN_MS = 20
/** Bytes that a range read accumulates per step. */
const BYTES_PER_STEP = 1_048_576

type RangeRequest = Exclude<Read['request'], { readonly compare: unknown }>

const REQUEST: RangeRequest = { ...RANGE_DEFAULTS, key: utf8('a'), rangeEnd: utf8('z'), serializable: true }

const memoryOf = (heldSteps: number): ReadMemory =>
  createReadMemory({ heldReadBytes: heldSteps * BYTES_PER_STEP, maxSelectBytes: 20 * BYTES_PER_STEP })

/** A fake clock that advances only during read steps, and a store whose ranges take `looks` steps. */
function scene(
  requestTimeoutMs = 1_000_000,
  memory = memoryOf(256),
  atEnd: (() => void)[] = [],
): {
  readonly read: (
    looks: number,
    done: (code: string) => void,
    how?: Partial<Pick<Read, 'client' | 'cancelled' | 'hasRoom' | 'deadlineMs' | 'request'>>,
  ) => void
  readonly close: () => void
  readonly replaceStore: () => void
  /** Simulates a shard split that keeps only the keys before `end`. */
  readonly keepUntil: (end: string) => void
  /** Runs turns until idle, and returns each turn's duration. */
  readonly turns: () => readonly number[]
  /** Peak memory held by partial results. */
  readonly mostHeldBytes: () => number
} {
  let nowMs = 0
  let heldBytes = 0
  let mostHeldBytes = 0
  const looksOf = new Map<Read['request'], number>()
  const storeOf = (): Source['store'] => ({
    readSliced: () => assert.fail('no read has a sink here'),
    read(request) {
      const looks = looksOf.get(request) ?? 0
      let left = looks
      return {
        sizeBytes: () => (looks - left) * BYTES_PER_STEP,
        step() {
          nowMs += 1
          heldBytes += BYTES_PER_STEP
          mostHeldBytes = Math.max(mostHeldBytes, heldBytes)
          if (--left > 0) return false
          heldBytes -= looks * BYTES_PER_STEP
          return true
        },
        result: () => ok({ body: new Uint8Array(0), revision: 1 }),
      }
    },
  })
  let store = storeOf()
  let bounds: Source['bounds']
  const source: Source = {
    get store() {
      return store
    },
    propose: (_request, answer) => answer(err(failure('internal', 'nothing is written here'))),
    linearizable: (_deadlineMs, answer) => answer(ok()),
    isCurrent: () => false,
    get bounds() {
      return bounds
    },
    splits: { highest: 0, handoffs: [] },
    watches: { open: () => assert.fail('nothing is watched here') },
  }
  const router = createKeyRequests(
    {
      clock: { monotonicMs: () => nowMs, wallMs: () => nowMs, setTimer: () => assert.fail('no timers here') },
      endOfTurn: (callback) => void atEnd.push(callback),
    },
    { requestTimeoutMs, memory },
    source,
    { callerOf: () => ok(undefined), refusalOfRead: () => undefined },
  )
  return {
    read(
      looks,
      done,
      {
        client = {},
        cancelled = () => false,
        hasRoom = () => true,
        deadlineMs = Infinity,
        request = { ...REQUEST },
      } = {},
    ) {
      looksOf.set(request, looks)
      router.read(
        {
          caller: { metadata: new Map() },
          request,
          serializable: true,
          deadlineMs,
          client,
          cancelled,
          hasRoom,
        },
        (result) => done(result.ok ? 'ok' : result.error.code),
      )
    },
    close: () => router.close(),
    mostHeldBytes: () => mostHeldBytes,
    replaceStore: () => (store = storeOf()),
    keepUntil: (end) => (bounds = { start: EMPTY, end: utf8(end) }),
    turns() {
      const lengths: number[] = [nowMs]
      while (atEnd.length > 0) {
        const startMs = nowMs
        const callbacks = atEnd.splice(0)
        for (const callback of callbacks) callback()
        lengths.push(nowMs - startMs)
      }
      return lengths
    },
  }
}

test('a long read fails if a split moves some of its keys', () => {
  const { read, keepUntil, turns } = scene()
  const answers: string[] = []
  keepUntil('z')
  read(10, (code) => answers.push(code))
  assert.deepEqual(answers, [])
  keepUntil('m')
  turns()
  assert.deepEqual(answers, ['part-moved'])
})

test('a long read lasts until its client’s deadline, and without one until the server’s', () => {
  const { read, turns } = scene(100)
  const answers: string[] = []
  read(200, (code) => answers.push(`none: ${code}`))
  read(200, (code) => answers.push(`short: ${code}`), { deadlineMs: 200 })
  read(200, (code) => answers.push(`long: ${code}`), { deadlineMs: 1_000 })
  turns()
  assert.deepEqual(answers, ['none: timed-out', 'short: timed-out', 'long: ok'])
})

test('a thousand concurrent long reads all complete without a long turn', () => {
  const { read, turns } = scene()
  const answers: string[] = []
  for (let i = 0; i < 1000; i++) read(10, (code) => answers.push(code))
  const lengths = turns()
  assert.deepEqual(
    answers,
    Array.from({ length: 1000 }, () => 'ok'),
  )
  assert.ok(Math.max(...lengths) <= TURN_MS, `a turn of ${Math.max(...lengths)} ms`)
})

test('short reads do not wait for the long ones that came before', () => {
  const { read, turns } = scene()
  const order: string[] = []
  for (let i = 0; i < 20; i++) read(1000, () => order.push('long'))
  for (let i = 0; i < 50; i++) read(1, () => order.push('short'))
  turns()
  assert.deepEqual(order, [...Array.from({ length: 50 }, () => 'short'), ...Array.from({ length: 20 }, () => 'long')])
})

test('a stream of short reads does not starve a long one', () => {
  const { read, turns } = scene()
  const order: string[] = []
  let more = 5000
  const again = (): void => {
    order.push('short')
    if (more-- > 0) read(1, again)
  }
  read(1, again)
  read(100, () => order.push('long'))
  turns()
  assert.ok(order.indexOf('long') < 1000, `after ${order.indexOf('long')} short ones`)
})

test('a read restarts after a snapshot, and aborts on cancellation or shutdown', () => {
  const { read, turns, close, replaceStore } = scene()
  const answers: string[] = []
  read(100, (code) => answers.push(code))
  replaceStore()
  turns()
  assert.deepEqual(answers, ['ok'])
  read(100, (code) => answers.push(code), { cancelled: () => true })
  read(100, (code) => answers.push(code))
  close()
  turns()
  assert.deepEqual(answers, ['ok', 'timed-out', 'stopping'])
})

test('reads wait while their client has unread responses', () => {
  const { read, turns } = scene()
  const answers: string[] = []
  let callback: (() => void) | undefined
  const hasRoom = (later: () => void): boolean => {
    if (callback !== undefined) return true
    callback = later
    return false
  }
  read(3, () => answers.push('lazy'), { hasRoom })
  read(3, () => answers.push('quick'))
  turns()
  assert.deepEqual(answers, ['quick'])
  callback?.()
  turns()
  assert.deepEqual(answers, ['quick', 'lazy'])
})

test('one client’s long reads run in sequence at its pace, without timing out', () => {
  const { read, turns } = scene(300)
  const client = {}
  const answers: string[] = []
  let unread = 0
  let waiting: (() => void)[] = []
  const hasRoom = (later: () => void): boolean => {
    if (unread === 0) return true
    waiting.push(later)
    return false
  }
  const answered = (code: string): void => {
    answers.push(code)
    unread++
  }
  for (let i = 0; i < 5; i++) read(100, answered, { client, hasRoom })
  read(100, () => answers.push('other'))
  for (let i = 1; i <= 5; i++) {
    turns()
    assert.deepEqual([unread, answers.filter((code) => code === 'ok').length], [1, i])
    // Another client keeps the server busy.
    for (let j = 0; j < 4; j++) read(90, () => {})
    turns()
    unread = 0
    const told = waiting
    waiting = []
    for (const tell of told) tell()
  }
  assert.equal(answers.length, 6)
})

test('over the memory limit, long reads finish one at a time while short reads continue', () => {
  const { read, turns, mostHeldBytes } = scene()
  const order: string[] = []
  // 3,000 MB in total.
  for (let i = 0; i < 50; i++) read(60, () => order.push('long'))
  const again = (more: number): void => read(1, () => void (order.push('short'), more > 0 && again(more - 1)))
  again(100)
  turns()
  assert.equal(order.filter((each) => each === 'long').length, 50)
  assert.ok(order.indexOf('long') > 50, `after ${order.indexOf('long')} short ones`)
  assert.ok(mostHeldBytes() <= (256 + 64) * BYTES_PER_STEP, `${mostHeldBytes() / BYTES_PER_STEP} MiB`)
})

test('the spaces of a server share one limit on partial results', () => {
  const [memory, atEnd] = [memoryOf(40), [] as (() => void)[]]
  const spaces = Array.from({ length: 8 }, () => scene(undefined, memory, atEnd))
  const heldAtEnd: number[] = []
  for (const { read } of spaces) read(30, () => heldAtEnd.push(memory.heldBytes / BYTES_PER_STEP))
  spaces[0]?.turns()
  assert.deepEqual([heldAtEnd.length, memory.heldBytes, memory.holders.size], [8, 0, 0])
  assert.ok(Math.max(...heldAtEnd) <= 40 + spaces.length, `${heldAtEnd.join()} MiB`)
})

test('a query of a table fails before it outgrows the heap', () => {
  const { read, turns } = scene()
  const answers: string[] = []
  const select = { table: 't', conditions: [], search: undefined, goal: { type: 'count' }, isGuarded: false } as const
  for (const looks of [15, 30])
    read(looks, (code) => answers.push(code), { request: { ...REQUEST, indexCall: 'select', select } })
  turns()
  assert.deepEqual(answers, ['ok', 'invalid-request'])
})
