import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Histogram } from '../../base/index.ts'
import { areCoresTaken, createCpu, machineTimesOf } from './cpu.ts'

test('a sample covers the period since the previous one', async () => {
  const delays = new Histogram([1])
  const cpu = createCpu(() => delays)
  // Node.js counts utilization only once the event loop has started.
  await setImmediate()
  delays.observe(9)
  assert.deepEqual(cpu.sample(), { busyShare: 0, waitMs: 0, isMachineFull: false })
  for (const seconds of [0.25, 0.75]) delays.observe(seconds)
  const startMs = performance.now()
  while (performance.now() < startMs + 2);
  const { busyShare, waitMs } = cpu.sample()
  assert.deepEqual({ busyShare, waitMs }, { busyShare: 1, waitMs: 500 })
})

test('a machine is full only if it has no idle time and other processes use it', () => {
  const after = (used: number, idle: number, ownMs: number): boolean => {
    const before = machineTimesOf('cpu  5 0 0 7 0 0 0 0 0 0\ncpu0 1', 0, 0)
    const now = machineTimesOf(`cpu  ${5 + used} 0 0 ${7 + idle} 0 0 0 0 0 0\ncpu0 1`, 1_000, ownMs)
    assert.ok(before !== undefined && now !== undefined)
    return areCoresTaken(before, now)
  }
  assert.equal(after(195, 5, 1_000), true, 'two cores, one taken by others')
  assert.equal(after(100, 0, 950), false, 'one core, all its own')
  assert.equal(after(300, 100, 1_000), false, 'a core is idle')
  assert.equal(machineTimesOf('', 0, 0), undefined)
})
