/** STEP-6, against a list of the waits that were spent in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import type { StepRecord } from './format.ts'
import { ShortWaits } from './short-waits.ts'

const RETRYING = { state: 'retrying' } as StepRecord
const reaches = ['backoffs of a step are spent', 'sleeps are spent', 'too long', 'short']

test('each step’s backoffs have a budget, and all sleeps share one', async () => {
  await checkCases({ word: 'short-waits', count: 30, reaches }, async (dice, reach) => {
    const waits = new ShortWaits()
    const spent: { isBackoff: boolean; name: string; ms: number }[] = []
    for (let step = 0; step < 60; step++) {
      const [isBackoff, name, nowMs] = [dice.chance(0.4), dice.pick('a', 'b', 'c'), dice.between(0, 100_000)]
      const ms = dice.pick(1, 500, 1_000, 1_000, 1_001, 5_000, 5_001)
      const isGuarded = dice.chance(0.1)
      const sharing = spent.filter((other) => other.isBackoff === isBackoff && (!isBackoff || other.name === name))
      const isTooLong = isGuarded || ms > (isBackoff ? 5_000 : 1_000)
      const isSpent = sharing.reduce<number>((sum, other) => sum + other.ms, ms) > 10_000
      const wait = { name, untilMs: nowMs + ms, ...(isGuarded && { guards: [] }) }
      assert.equal(waits.admit(wait, isBackoff ? RETRYING : undefined, nowMs), !isTooLong && !isSpent)
      if (isTooLong) reach('too long')
      else if (isSpent) reach(isBackoff ? 'backoffs of a step are spent' : 'sleeps are spent')
      else {
        reach('short')
        spent.push({ isBackoff, name, ms })
      }
    }
  })
})
