import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isOutpaced, nextWindow, withLag, type CatchUp } from './split-pacing.ts'

/** The second at which the split cuts over, and the lag that clients then wait for. */
function cutover(lagAt: (second: number) => number): readonly number[] {
  let catchUp: CatchUp | undefined
  for (let second = 0; ; second++) {
    catchUp = withLag(catchUp, lagAt(second), second * 1_000)
    if (lagAt(second) === 0 || isOutpaced(catchUp, second * 1_000)) return [second, lagAt(second)]
  }
}

test('a split waits for a child that is catching up, and only a minute for one that is not', () => {
  assert.deepEqual(
    cutover((second) => 3_000 - 10 * second),
    [300, 0],
  )
  assert.deepEqual(
    cutover((second) => 3_000 + 10 * second),
    [61, 3_610],
  )
  assert.deepEqual(
    cutover((second) => 3_000 - (second % 2)),
    [61, 2_999],
  )
})

test('the pipeline doubles up to its limit, and halves down to one entry', () => {
  assert.deepEqual(
    [1, 8, 16].map((entries) => nextWindow(entries, true)),
    [2, 16, 16],
  )
  assert.deepEqual(
    [16, 3, 1].map((entries) => nextWindow(entries, false)),
    [8, 2, 1],
  )
})
