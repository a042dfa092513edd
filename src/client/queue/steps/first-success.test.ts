import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { firstSuccess, type PastVerdict } from './first-success.ts'

test('the search finds the event, unless it precedes the floor or the history', async () => {
  await checkCases({ word: 'first-success', count: 500, reaches: ['found', 'undated'] }, async (dice, reach) => {
    const scale = dice.pick(6, 1e9)
    const event = dice.between(2, scale)
    const newest = event + dice.pick(0, 0, dice.between(-1, scale))
    const created = dice.pick(0, Math.min(event, newest), dice.between(1, Math.min(event, newest)))
    const succeeded = Math.max(event, newest) + dice.pick(0, dice.between(0, scale))
    const [floor, compacted] = [dice.between(1, scale), dice.pick(0, 0, dice.between(0, event))]
    let runs = 0
    const verdictAt = async (revision: number): Promise<PastVerdict> => {
      runs++
      assert.ok(revision >= floor && revision < succeeded)
      return revision < compacted ? 'unknown' : revision < event ? 'failed' : 'succeeded'
    }
    const isKnown = event > floor && (event > compacted || event === created)
    reach(isKnown ? 'found' : 'undated')
    assert.equal(await firstSuccess({ floor, created, newest, succeeded }, verdictAt), isKnown ? event : undefined)
    assert.ok(runs <= (isKnown && newest === event ? 2 : 35), `${runs} runs`)
  })
})
