import assert from 'node:assert/strict'
import { test } from 'node:test'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { PushStream } from './push-stream.ts'

test('pacing pauses while other processes claim the jobs of a stream', async () => {
  const clock = manualClock()
  const stream = new PushStream({ clock, endOfTurn: () => undefined } as never)
  const pacesAfter = async (pushes: number, claimsEvery: number): Promise<boolean> => {
    for (let n = 0; n < pushes; n++) {
      stream.onPush(Promise.resolve(), 16)
      await Promise.resolve()
      if (n % claimsEvery === 0) stream.onClaimed(1)
    }
    return stream.isPacing()
  }
  assert.deepEqual([await pacesAfter(200, 1), await pacesAfter(60, 3), await pacesAfter(200, 1)], [true, false, false])
  clock.advance(30_000)
  assert.equal(await pacesAfter(5, 1), true)
})
