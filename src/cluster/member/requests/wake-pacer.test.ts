import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WakePacer } from './wake-pacer.ts'

/** A pacer after three wake-ups, of which the last was at the time 0. */
function streaming(): WakePacer {
  const pacer = new WakePacer()
  for (const nowMs of [-2, -1, 0]) assert.equal(pacer.delayMs(1, nowMs), 0)
  return pacer
}

test('lone jobs wake a worker at once', () => {
  const pacer = new WakePacer()
  for (let nowMs = 0; nowMs < 100; nowMs += 5) assert.equal(pacer.delayMs(1, nowMs), 0)
})

test('the jobs of a stream gather for 8 ms, or until there are 14', () => {
  const [slow, quick] = [streaming(), streaming()]
  assert.deepEqual(
    [1, 2, 3, 4, 5].map((jobs) => slow.delayMs(jobs, 2 * jobs)),
    [4, 4, 4, 2, 0],
  )
  assert.deepEqual(
    [1, 13, 14].map((jobs) => quick.delayMs(jobs, 1)),
    [4, 4, 0],
  )
  assert.equal(quick.delayMs(1, 2), 4)
})

test('jobs that were pushed together do not wait for more', () => {
  assert.equal(streaming().delayMs(3, 1), 0)
})

test('the time in which all workers are busy does not end a stream', () => {
  const pacer = streaming()
  pacer.onIdle(50)
  assert.equal(pacer.delayMs(1, 51), 4)
})

test('a producer that awaits each job’s result is delayed once a second', () => {
  const pacer = streaming()
  let delays = 0
  for (let nowMs = 1; nowMs < 2_500; nowMs++)
    for (let delayMs = pacer.delayMs(1, nowMs); delayMs > 0; delayMs = pacer.delayMs(1, (nowMs += delayMs))) delays++
  assert.equal(delays, 3)
})
