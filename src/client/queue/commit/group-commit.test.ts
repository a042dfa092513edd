import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fc from 'fast-check'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { MAX_JOBS_PER_TAKE } from '../dispatch/server-dispatch.ts'
import { PREFETCH_THRESHOLD } from '../dispatch/dispatcher.ts'
import { createGroupCommit } from './group-commit.ts'

type Demand = { readonly most: number; readonly spare: number }
type Sent = {
  readonly session: object
  readonly jobs: readonly number[]
  readonly demand: Demand | undefined
  readonly respond: (claimed?: readonly string[]) => void
}

/** A worker with two dispatchers, as after a change of its session. Jobs are numbered in the order of completion. */
function open({ busySlots = 100, takeLimit = 64, backlog = 0, expectsPush = false } = {}) {
  const stopping = new AbortController()
  const [sent, behindPush, timers] = [[] as Sent[], [] as (() => void)[], new Set<{ fire: () => void }>()]
  const setTimer = (_ms: number, fire: () => void) => {
    const timer = { fire, cancel: () => timers.delete(timer) }
    timers.add(timer)
    return timer
  }
  const on = (signal: AbortSignal, listener: () => void) => {
    signal.addEventListener('abort', listener)
    return () => signal.removeEventListener('abort', listener)
  }
  const dispatchers = [0, 1].map(() => ({
    session: { world: { clock: { setTimer }, signals: { on } } },
    eagerTakes: {
      isPacing: () => false,
      expectsPush: () => expectsPush,
      sendBehindPush: (send: () => void) => behindPush.push(send),
    },
    takeLimit: () => takeLimit,
    backlog: () => backlog,
    piggyback: (most: number, spare: number) => ({ most, spare }),
  }))
  const write = async (session: object, jobs: number[], claimNext: () => Demand | undefined) =>
    new Promise((respond) => void sent.push({ session, jobs, demand: claimNext(), respond }))
  const commit = createGroupCommit(() => busySlots, stopping.signal, write as never)
  let count = 0
  const finish = ({ length = 1, spare = 0, dispatcher = 0 } = {}) => {
    const jobs = Array.from({ length }, () => count++)
    const next: Promise<readonly unknown[]> = commit(dispatchers[dispatcher] as never, jobs as never, spare)
    return { jobs, spare, next, session: dispatchers[dispatcher]?.session }
  }
  /** How many slots finish until a transaction is sent without the timer. */
  const groupSize = (spare = 0): number => {
    const before = sent.length
    while (sent.length === before) finish({ spare })
    return (sent[before] as Sent).jobs.length
  }
  return { finish, groupSize, sent, behindPush, timers, stopping, tick: () => timers.forEach(({ fire }) => fire()) }
}

const WORKER = fc.record({
  busySlots: fc.integer({ min: 1, max: 30 }),
  takeLimit: fc.constantFrom(16, 64),
  backlog: fc.constantFrom(0, PREFETCH_THRESHOLD),
  expectsPush: fc.boolean(),
})
const SLOTS = fc.array(
  fc.record({
    length: fc.integer({ min: 1, max: 12 }),
    spare: fc.nat(15),
    dispatcher: fc.constantFrom(0, 0, 0, 1),
    ticks: fc.constantFrom(false, false, false, true),
  }),
  { minLength: 30, maxLength: 30 },
)

test('jobs commit once, in order and in their session, and each claimed job reaches one slot that has room', async () => {
  const property = fc.asyncProperty(WORKER, SLOTS, async (options, steps) => {
    const { finish, tick, sent, timers, stopping } = open(options)
    const slots = steps.map((step) => {
      if (step.ticks) tick()
      return finish(step)
    })
    tick()
    assert.deepEqual(
      sent.flatMap(({ jobs }) => jobs),
      slots.flatMap(({ jobs }) => jobs),
    )
    assert.deepEqual([timers.size, getEventListeners(stopping.signal, 'abort').length], [0, 0])
    for (const { session, jobs, demand, respond } of sent.toReversed()) {
      const members = slots.filter((slot) => slot.jobs.every((job) => jobs.includes(job)))
      assert.ok(members.every((slot) => slot.session === session))
      assert.equal(demand?.most, members.length)
      const claimed = Array.from({ length: demand.most + demand.spare }, (_, i) => `${jobs[0]}/${i}`)
      assert.ok(Math.max(jobs.length, claimed.length) <= options.takeLimit)
      respond(claimed)
      const shares = await Promise.all(members.map(({ next }) => next))
      assert.deepEqual(shares.flat().map(String).toSorted(), claimed.toSorted())
      for (const [i, { spare }] of members.entries()) {
        assert.equal(shares[i]?.[0], claimed[i], 'the first jobs of the queue start first')
        assert.ok((shares[i]?.length ?? 0) <= 1 + spare)
      }
      const hasFullSlot = members.some(({ spare }, i) => shares[i]?.length === 1 + spare)
      assert.ok(hasFullSlot || claimed.length === options.takeLimit)
    }
  })
  await fc.assert(property, { seed: SEED, numRuns: 60, endOnFailure: true })
})

test('a group is sent at once when no other slot can join it', () => {
  assert.equal(open({ busySlots: 1 }).groupSize(), 1)
  assert.equal(open({ busySlots: 5 }).groupSize(), 5)
  assert.equal(open({ takeLimit: MAX_JOBS_PER_TAKE }).groupSize(), MAX_JOBS_PER_TAKE)
  assert.equal(open({ backlog: PREFETCH_THRESHOLD - 1 }).groupSize(15), MAX_JOBS_PER_TAKE)
  assert.equal(open({ backlog: PREFETCH_THRESHOLD }).groupSize(15), 4, 'each slot gets all that it may prefetch')
})

test('only slots that do not prefetch wait for those whose commit is in flight', async () => {
  for (const spare of [0, 1]) {
    const { finish, tick, groupSize, sent } = open({ busySlots: 5 })
    const early = [finish({ spare }), finish({ spare })]
    tick()
    assert.equal(groupSize(spare), spare === 0 ? 5 : 3)
    for (const { respond } of sent) respond()
    assert.deepEqual(await Promise.all(early.map(({ next }) => next)), [[], []])
    await nextTurn()
    assert.equal(groupSize(spare), 5)
  }
})

test('a full group waits for the push that its client is about to send', () => {
  const { finish, sent, behindPush } = open({ busySlots: 1, expectsPush: true })
  finish()
  assert.equal(sent.length, 0)
  for (const send of behindPush) send()
  assert.equal(sent.length, 1)
})

test('a stopping worker commits without a timer, and claims nothing', () => {
  const { finish, sent, stopping } = open()
  finish()
  stopping.abort()
  finish()
  assert.deepEqual(
    sent.map(({ jobs, demand }) => [jobs, demand]),
    [0, 1].map((job) => [[job], undefined]),
  )
})
