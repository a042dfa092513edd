/** A guard on a disk that changes at random: what it admits, how far it shortens history, and when it warns. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { err, failure, ok, PHRASE, type Done, type Failure } from '../../../platform/base/index.ts'
import { createTasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { Compactor } from './compactor.ts'
import {
  availableBytes,
  fitOnDisk,
  historyBudgetBytes,
  historyBudgetWhileRejecting,
  reserveBytes,
  wantsReserveFile,
  warningBytes,
  type WriteClass,
} from './disk-budget.ts'
import { drawUsage, MIB } from './disk-usage.testkit.ts'
import { StorageGuard } from './storage-guard.ts'
import type { Storage } from './storage.ts'

const WORD = 'storage-guard'
const POLL_MS = 5_000
const DISK_BYTES = 96 * MIB

/** `state` is what the guard measures. Its compactor only notes the budget. */
function guardedDisk(t: TestContext, dice: Dice) {
  const clock = manualClock()
  const world = { clock, random: dice, diagnostics: { log() {} } } as unknown as World
  const state = {
    usage: drawUsage(dice, DISK_BYTES),
    isFull: false,
    hasTransientData: false,
    supersededBytes: 0,
    budgetBytes: Infinity,
    warnings: [] as unknown[],
    onEnginePressure: (_isUnderPressure: boolean): void => {},
  }
  const resize = (sizeBytes: number, done: Done<void>): void => {
    reserve.sizeBytes = sizeBytes
    done(ok())
  }
  const reserve = { sizeBytes: 0, create: resize, release: (done: Done<void>) => resize(0, done) }
  const usage = () => ({ ...state.usage, reservedBytes: reserve.sizeBytes })
  const storage = {
    reserve,
    diskUsage: usage,
    isFull: () => state.isFull,
    trimLog() {},
    listen: ({ onEnginePressure }: typeof state) => void Object.assign(state, { onEnginePressure }),
    log: { sizeBytes: () => 0, budgetBytes: () => MIB },
    engine: {
      dirtyBytes: () => state.usage.dirtyBytes,
      sizeBytes: () => DISK_BYTES,
      stats: () => state,
      isDiskFull: () => state.isFull,
      checkpoint: (done: () => void) => done(),
    },
  } as unknown as Storage
  t.mock.restoreAll()
  t.mock.method(Compactor, 'fitIntoDisk', (_all: unknown, budgetBytes: number) => {
    state.budgetBytes = budgetBytes
    return false
  })
  const onEvent = (event: object): void => void state.warnings.push(Reflect.get(event, 'code'))
  const guard = new StorageGuard({ world, storage, onEvent }, createTasks(world))
  guard.defragmenter.runIfNeeded = () => {}
  const compactor = { yieldsToDisk: () => true, pin() {}, supersededBytes: () => state.supersededBytes }
  guard.add({ compactor: compactor as unknown as Compactor, check() {} })
  return { guard, clock, state, usage }
}

type Write = { readonly costBytes: number; readonly writeClass: WriteClass }

function checkAdmissions(t: TestContext, dice: Dice, reach: Reach): void {
  const { guard, clock, state, usage } = guardedDisk(t, dice)
  const waiting = new Set<Write>()
  const inFlight = new Map<Write, Done<void>>()
  let lastOrdinaryMs = -Infinity
  const isOrdinary = ({ writeClass }: Write): boolean => writeClass === 'ordinary'
  const fitOf = ({ costBytes, writeClass }: Write) => {
    const inFlightBytes = [...inFlight.keys()].reduce((sum, write) => sum + write.costBytes, 0)
    return costBytes === 0 ? 'well' : fitOnDisk(usage(), costBytes, inFlightBytes, writeClass)
  }
  const mayGainRoom = (): boolean =>
    state.usage.dirtyBytes > MIB ||
    [...inFlight.keys()].some(isOrdinary) ||
    clock.monotonicMs() < lastOrdinaryMs + 1_200

  const onDecided = (write: Write, refusal: Failure | undefined): void => {
    if (isOrdinary(write)) assert.equal([...waiting].find(isOrdinary), write, 'ordinary writes keep their order')
    waiting.delete(write)
    if (refusal === undefined) {
      assert.notEqual(fitOf(write), 'full')
      if (write.costBytes > 0)
        inFlight.set(
          write,
          guard.track(write.costBytes, () => {}, write.writeClass),
        )
      return
    }
    assert.equal(fitOf(write), 'full')
    const isFinal = refusal.message.includes(PHRASE.diskReserve)
    assert.equal(isFinal, !mayGainRoom(), 'only a settled disk rejects for good')
    reach(`${write.writeClass} ${isFinal ? 'rejected' : 'timed out'}`)
  }

  // Otherwise a rejection could create or release the reserve file before it is compared.
  state.isFull = true
  for (let step = 0; step < 60; step++) {
    if (dice.chance(0.15)) state.usage = drawUsage(dice, DISK_BYTES)
    const writeClass = dice.pick('ordinary', 'ordinary', 'claimed', 'shrinking')
    const write = { costBytes: dice.pick(0, 300, 100_000, MIB), writeClass }
    const isThrottled = fitOf(write) !== 'well' || [...waiting].some(isOrdinary)
    const mustPass = isOrdinary(write) ? !isThrottled : fitOf(write) !== 'full'
    assert.equal(guard.isFullFor(write.costBytes, writeClass), fitOf(write) === 'full')
    waiting.add(write)
    if (isOrdinary(write)) guard.admitInOrder(write.costBytes, (refusal) => onDecided(write, refusal))
    else guard.admit(write.costBytes, (refusal) => onDecided(write, refusal), writeClass)
    if (mustPass) assert.ok(!waiting.has(write), 'a write with room does not wait')
    for (const [finished, done] of dice.subset([...inFlight])) {
      inFlight.delete(finished)
      if (isOrdinary(finished)) lastOrdinaryMs = clock.monotonicMs()
      done(dice.pick(ok(), err(failure('no-leader', 'the leader has changed'))))
    }
    clock.advance(dice.pick(0, 0, 30, 700, 2_000))
  }
  clock.advance(POLL_MS)
  assert.equal(waiting.size, 0, 'no write waits for ever')
}

test('a write is admitted if it fits beside those in flight, and rejected only once the disk has settled', async (t) => {
  const reaches = ['ordinary', 'claimed', 'shrinking'].flatMap((name) => [`${name} rejected`, `${name} timed out`])
  await checkCases({ word: WORD, count: 25, reaches }, (dice, reach) => checkAdmissions(t, dice, reach))
})

test('a rejection shortens history only while that may help, and never that of a later mistake', async (t) => {
  const causes = ['none', 'pinned', 'long ago', 'mistake', 'transient', 'fits again'] as const
  await checkCases({ word: WORD, count: 200, reaches: causes }, (dice, reach) => {
    const { guard, clock, state, usage } = guardedDisk(t, dice)
    // Too little stays outside the database file for a large write, however many pages are free.
    const full = { ...state.usage, freeBytes: 2 * MIB, dirtyBytes: 0, arePagesPinned: false }
    Object.assign(state, { usage: full, supersededBytes: dice.between(0, 50 * MIB) })
    guard.admit(MIB, (refusal) => assert.ok(refusal))
    const cause = dice.pick(...causes)
    if (cause === 'pinned') state.usage = { ...full, arePagesPinned: true }
    if (cause === 'fits again') {
      state.usage = { ...full, freeBytes: DISK_BYTES }
      state.onEnginePressure(false)
      state.usage = full
    }
    state.hasTransientData = cause === 'transient'
    state.supersededBytes += reserveBytes(full) / 2 + (cause === 'mistake' ? 1 : 0)
    clock.advance(2 * POLL_MS - (cause === 'long ago' ? 0 : 1))

    const [usual, shortened] = [historyBudgetBytes(usage()), historyBudgetWhileRejecting(usage())]
    if (shortened < usual) reach(cause)
    state.budgetBytes = Infinity
    guard.compactForDisk()
    const expected = cause === 'transient' ? Infinity : cause === 'none' ? Math.min(usual, shortened) : usual
    assert.equal(state.budgetBytes, expected, cause)
  })
})

test('each poll adjusts the reserve file, and warns once for each time that the disk fills', async (t) => {
  await checkCases({ word: WORD, count: 20 }, (dice) => {
    const { clock, state, usage } = guardedDisk(t, dice)
    const raised = new Set<string>()
    for (let poll = 0; poll < 60; poll++) {
      state.usage = { ...drawUsage(dice, DISK_BYTES), reusableBytes: 0 }
      state.isFull = dice.chance(0.1)
      const isReserved = wantsReserveFile(usage()) && !state.isFull
      const share = availableBytes(usage()) / warningBytes(usage())
      const causes = [...(share < 1 ? ['disk-filling'] : []), ...(state.isFull ? ['disk-full'] : [])]
      const expected = causes.filter((code) => !raised.has(code))
      for (const code of causes) raised.add(code)
      if (share > 1.25 && !state.isFull) raised.clear()
      clock.advance(POLL_MS)
      assert.deepEqual(state.warnings.splice(0), expected)
      assert.equal(usage().reservedBytes, isReserved ? reserveBytes(usage()) : 0)
    }
  })
})

test('applying is stuck while a checkpoint meets a full disk, or has taken ten seconds', async (t) => {
  await checkCases({ word: WORD, count: 10 }, (dice) => {
    const { guard, clock, state } = guardedDisk(t, dice)
    let sinceMs: number | undefined
    for (let step = 0; step < 30; step++) {
      if (dice.chance(0.3)) {
        sinceMs = sinceMs === undefined ? clock.monotonicMs() : undefined
        state.onEnginePressure(sinceMs !== undefined)
      }
      state.isFull = dice.chance(0.2)
      clock.advance(dice.pick(1, 4_999, 5_000))
      const isStuck = sinceMs !== undefined && (state.isFull || clock.monotonicMs() - sinceMs >= 10_000)
      assert.equal(guard.whyApplyingIsStuck() !== undefined, isStuck)
    }
  })
})
