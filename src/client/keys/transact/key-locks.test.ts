/** Checks the key locks against a queue in which a holder waits for each earlier one that it conflicts with. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { keyStateOf, KeyLocks, LockHolder } from './key-locks.ts'

const NAMES = ['a', 'b', 'c']

type Request = {
  readonly holder: LockHolder
  readonly shared: readonly string[]
  readonly exclusive: readonly string[]
  readonly ahead: readonly Request[]
  isGranted: boolean
  isReleased: boolean
}

const blocks = ({ exclusive }: Pick<Request, 'exclusive'>, other: Pick<Request, 'shared' | 'exclusive'>): boolean =>
  exclusive.some((name) => other.shared.includes(name) || other.exclusive.includes(name))

/** One that gives up keeps its place until its turn. */
const isDue = ({ ahead }: Request): boolean => ahead.every((earlier) => earlier.isReleased && earlier.isGranted)

test('locks are granted in order, as soon as no earlier request conflicts', async () => {
  await checkCases({ word: 'key-locks', count: 60 }, async (dice) => {
    const all = new KeyLocks()
    const requests: Request[] = []
    const acquire = (): void => {
      const wanted = { shared: dice.subset(NAMES), exclusive: dice.subset(NAMES, 0.25) }
      const ahead = requests.filter((earlier) => blocks(earlier, wanted) || blocks(wanted, earlier))
      const holder = new LockHolder(all, manualClock())
      const acquired = holder.acquire(wanted.shared, new Set(wanted.exclusive))
      const request = { ...wanted, holder, ahead, isGranted: acquired === undefined, isReleased: false }
      assert.equal(request.isGranted, isDue(request), 'free locks cost no wait')
      void acquired?.then(() => (request.isGranted = true))
      requests.push(request)
    }
    for (let moves = 0; moves < 20; moves++) {
      const open = requests.filter(({ isReleased }) => !isReleased)
      if (open.length === 0 || dice.chance(0.55)) acquire()
      else Object.assign(dice.pick(...open), { isReleased: true }).holder.release()
      await yieldMacrotask()
      for (const request of requests) assert.equal(request.isGranted, isDue(request))
    }
    for (const { holder } of requests) holder.close()
    assert.equal(all.size, 0)
  })
})

test('the holders of a key share its newest state, until one has a conflict', async () => {
  await checkCases({ word: 'key-locks', count: 30 }, (dice) => {
    const all = new KeyLocks()
    const holders = dice.list(2, 3, () => new LockHolder(all, manualClock()))
    for (const holder of holders) holder.track('a')
    let newest: number | undefined
    for (const revision of dice.list(10, 10, () => dice.between(0, 9))) {
      if (revision === 0) dice.pick(...holders).forget()
      else dice.pick(...holders).learn('a', keyStateOf(new Uint8Array(1), undefined, revision))
      newest = revision === 0 ? undefined : Math.max(newest ?? 0, revision)
      for (const holder of holders) assert.equal(holder.latest('a')?.revision, newest)
    }
  })
})

test('the commit that ends a streak is not pipelined, so the key rests behind it', () => {
  const [all, clock] = [new KeyLocks(), manualClock()]
  const first = new LockHolder(all, clock)
  first.onCommitted('a', 1, 8)
  const states = new Map([['a', keyStateOf(Uint8Array.of(97), undefined, -1)]])
  const pipelined = Array.from({ length: 8 }, () => {
    const holder = new LockHolder(all, clock)
    const should = holder.shouldPipeline(['a'], 8)
    if (should) holder.pipeline(states, new Promise(() => undefined))
    return should
  })
  assert.deepEqual(pipelined, [true, true, true, true, true, true, false, false])
})

test('a streak continues if all its transactions end together, and is dropped when the key is idle', () => {
  const [all, clock] = [new KeyLocks(), manualClock()]
  const commitTogether = (count: number): boolean[] => {
    const holders = Array.from({ length: count }, () => new LockHolder(all, clock))
    for (const holder of holders) holder.onCommitted('a', 1, 8)
    const pipelined = holders.map((holder) => holder.shouldPipeline(['a'], 8))
    for (const holder of holders) holder.close()
    return pipelined
  }
  assert.deepEqual(commitTogether(4), [true, true, true, true])
  assert.deepEqual(commitTogether(3), [false, false, false])
  clock.advance(10)
  assert.equal(all.size, 0)
})

test('a key that has had a conflict is not pipelined after a moment without transactions', () => {
  const [all, clock] = [new KeyLocks(), manualClock()]
  const loser = new LockHolder(all, clock)
  for (let i = 0; i < 2; i++) loser.onCommitted('a', 1, 64)
  loser.forget()
  loser.close()
  const [first, second] = [new LockHolder(all, clock), new LockHolder(all, clock)]
  second.track('a')
  assert.equal(first.shouldPipeline(['a'], 64), false)
})

test('one waiter is enough for a rest, which is short even after a commit that waited for a failover', async () => {
  const [all, clock] = [new KeyLocks(), manualClock()]
  const [holder, waiter] = [new LockHolder(all, clock), new LockHolder(all, clock)]
  let isGranted = false
  void holder.acquire([], new Set(['a']))
  void waiter.acquire([], new Set(['a']))?.then(() => (isGranted = true))
  holder.onCommitted('a', 5_000, 1)
  holder.close()
  const isGrantedAfter = async (ms: number): Promise<boolean> => {
    clock.advance(ms)
    await yieldMacrotask()
    return isGranted
  }
  assert.deepEqual([await isGrantedAfter(499), await isGrantedAfter(1)], [false, true])
})

test('the next batch awaits the rest that the last one began', async () => {
  const [all, clock] = [new KeyLocks(), manualClock()]
  const [earlier, last, next] = [new LockHolder(all, clock), new LockHolder(all, clock), new LockHolder(all, clock)]
  earlier.onCommitted('a', 10, 2)
  void last.acquire([], new Set(['a']))
  last.onCommitted('a', 10, 2)
  for (const holder of [earlier, last]) holder.close()
  clock.advance(30)
  const acquired = next.acquire([], new Set(['a']))
  assert.notEqual(acquired, undefined)
  clock.advance(10)
  await acquired
})

test('quick commits that share a round trip lengthen a streak as one, up to four of them', () => {
  const states = new Map([['a', keyStateOf(Uint8Array.of(97), undefined, -1)]])
  const commitsUntilRest = (inFlight: number, latencyMs: number): number => {
    const [all, clock] = [new KeyLocks(), manualClock()]
    const holder = new LockHolder(all, clock)
    for (let i = 0; i < inFlight; i++) holder.pipeline(states, new Promise(() => undefined))
    for (let commits = 1; ; commits++) {
      holder.onCommitted('a', latencyMs, 4)
      if (all.get('a')?.streak.length === 0) return commits
    }
  }
  const countsAt = (latencyMs: number) => [0, 1, 2, 4, 16].map((inFlight) => commitsUntilRest(inFlight, latencyMs))
  assert.deepEqual(countsAt(1), [4, 4, 8, 16, 16])
  assert.deepEqual(countsAt(25), [4, 4, 8, 8, 8])
  assert.deepEqual(countsAt(500), [4, 4, 4, 4, 4])
})
