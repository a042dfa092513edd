/** Replays a sequential handler while deploys add and remove its steps. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import type { StepRecord } from './format.ts'
import { Replay } from './replay.ts'

/** Does what the driver and the journal do, and returns the steps that it has waited for in vain. */
function runAttempt(records: Map<string, StepRecord>, names: readonly string[]): readonly string[] {
  const replay = new Replay(records)
  const missed: string[] = []
  for (const name of names) {
    replay.onCalled(name)
    assert.equal(replay.isResumed(name), records.has(name) && records.get(name)?.isInserted !== true)
    if (!records.has(name)) {
      const isInserted = replay.expected() !== undefined
      const [order, notes] = [replay.nextOrder(), replay.notesFor(name)]
      records.set(name, { kind: 'step', state: 'completed', startedMs: 0, order, isInserted, ...notes })
      replay.onStored(notes)
    }
    const order = Number(records.get(name)?.order)
    if (order > (replay.expected() ?? Infinity)) missed.push(...replay.passGap([name]))
    assert.ok(order <= (replay.expected() ?? Infinity))
    replay.onDelivered(name, order)
  }
  return missed
}

test('orders follow the handler, and only one replay waits for a removed step', async () => {
  await checkCases({ word: 'steps/replay', count: 200, reaches: ['gap'] }, (dice, reach) => {
    const records = new Map<string, StepRecord>()
    let names: string[] = []
    let count = 0
    const added = (most: number): string[] => dice.list(1, most, () => `step-${count++}`)
    for (let deploys = 0; deploys < 5; deploys++) {
      // The last step stays, so that the replay reaches its end.
      const removed = dice.subset(names.slice(0, -1), 0.15)
      const inserted = (): string[] => (dice.chance(0.2) && names.length < 30 ? added(dice.pick(1, 3, 60)) : [])
      names = [...names.flatMap((name) => (removed.includes(name) ? [] : [...inserted(), name])), ...added(3)]
      assert.deepEqual(runAttempt(records, names), removed)
      if (removed.length > 0) reach('gap')
      const orders = names.map((name) => Number(records.get(name)?.order))
      assert.deepEqual(
        orders,
        [...new Set(orders)].toSorted((a, b) => a - b),
      )
      assert.deepEqual(
        [...records.values()].flatMap(({ concurrent = [] }) => concurrent),
        [],
      )
    }
  })
})

test('an outcome lists the calls that are unfinished beside it, once', async () => {
  await checkCases({ word: 'steps/replay', count: 50 }, (dice) => {
    const records = new Map<string, StepRecord>()
    const replay = new Replay(records)
    const [pending, listed] = [new Set<string>(), new Set<string>()]
    for (let moves = 0; moves < 12; moves++) {
      const name = pending.size > 0 && dice.chance(0.4) ? dice.pick(...pending) : `call-${moves}`
      if (!pending.delete(name)) {
        replay.onCalled(name)
        pending.add(name)
      } else if (dice.chance(0.2)) replay.onInterrupted(name)
      else {
        const [order, notes] = [replay.nextOrder(), replay.notesFor(name)]
        assert.deepEqual(
          notes.concurrent ?? [],
          [...pending].filter((other) => !listed.has(other)),
        )
        records.set(name, { kind: 'step', state: 'completed', startedMs: 0, order, ...notes })
        replay.onStored(notes)
        replay.onDelivered(name, order)
        for (const other of pending) listed.add(other)
      }
    }
    const next = new Replay(records)
    for (const name of pending) assert.equal(next.isResumed(name), listed.has(name))
  })
})

test('a new outcome follows all stored ones, whatever gaps a retry has left, and each interruption is stored once', async () => {
  await checkCases({ word: 'steps/replay', count: 100 }, (dice) => {
    const orders = dice.subset([0, 0.5, 1, 2, 2.25, 3, 4, 9, 9.5])
    const recordOf = (order: number): StepRecord => ({ kind: 'step', state: 'completed', startedMs: 0, order })
    const replay = new Replay(new Map(orders.map((order) => [`${order}`, recordOf(order)])))
    const [interrupted, stored] = [dice.subset(orders), [] as string[]]
    const commit = (meanwhile: () => void): void => {
      const notes = replay.notesFor('new')
      meanwhile()
      replay.onStored(notes)
      stored.push(...(notes.passed ?? []))
    }
    for (const order of orders) {
      assert.equal(replay.expected(), order)
      if (!interrupted.includes(order)) replay.onDelivered(`${order}`, order)
      else if (dice.chance(0.5)) replay.onInterrupted(`${order}`)
      else commit(() => replay.onInterrupted(`${order}`))
    }
    commit(() => {})
    assert.deepEqual(stored, interrupted.map(String))
    assert.ok(replay.nextOrder() > Math.max(-1, ...orders))
  })
})
