/** When a suspended run is due, and what may end its suspension earlier. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import type { Comparison } from '../../keys/transaction.ts'
import type { Claim } from '../claims.ts'
import { attemptEndingOf, withoutHeader } from './endings.ts'
import type { Journal } from './journal.ts'
import type { Wait } from './run.ts'

test('a suspension ends with the first of its waits, and keeps all their guards', async () => {
  await checkCases({ word: 'steps/endings', count: 300, reaches: ['100 guards', '101 guards'] }, (dice, reach) => {
    const waits = dice.list(1, 5, (i): Wait => {
      const count = dice.pick(undefined, undefined, 0, 1, 50)
      const guards = Array.from({ length: count ?? 0 }, (_, j) => ({ space: `${i}.${j}` }) as Comparison)
      return { name: String(i), untilMs: 1_000 * dice.fraction(), ...(count !== undefined && { guards }) }
    })
    const guards = waits.flatMap((wait) => wait.guards ?? [])
    const ending = attemptEndingOf({ type: 'suspend', waits }, new Map() as unknown as Journal)
    reach(`${guards.length} guards`)
    if (guards.length > 100) return assert.ok(ending.type === 'fail' && ending.isFinal === true)

    assert.ok(ending.type === 'requeue' && ending.atMs !== undefined)
    const { atMs } = ending
    assert.ok(waits.some(({ untilMs }) => untilMs <= atMs) && waits.every(({ untilMs }) => untilMs > atMs - 1))
    assert.deepEqual(ending.guards, guards)
    const timers = waits.filter((wait) => wait.guards === undefined)
    const { isWakeable, timer } = ending.run?.suspension ?? assert.fail()
    assert.equal(isWakeable, timers.length < waits.length)
    return assert.equal(
      timer,
      timers.find((one) => timers.every(({ untilMs }) => untilMs >= one.untilMs)),
    )
  })
})

test('a run without its header checks at least each minute, and dies after an hour', () => {
  const startMs = 5_000_000
  let [nowMs, metadata, checks] = [startMs, {}, 0]
  for (; ; checks++) {
    const ending = withoutHeader({ job: { key: 'a' }, about: { value: metadata } } as Claim, nowMs)
    if (ending.type === 'fail') break
    const pauseMs = Number(ending.atMs) - nowMs
    assert.ok(pauseMs >= 1_000 && pauseMs <= 60_000 && checks < 70, `${pauseMs} ms after ${checks} checks`)
    nowMs += pauseMs
    metadata = ending.run ?? {}
  }
  assert.equal(Math.floor((nowMs - startMs) / 60_000), 60)
})
