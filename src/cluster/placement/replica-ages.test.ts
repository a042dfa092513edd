import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { processUptime } from '../../platform/tasks/index.ts'
import { createReplicaAges, isPinned } from './replica-ages.ts'

test('the cooldown of a rebalanced replica continues after a restart, and ends with the replica', () => {
  let nowMs = 0
  const uptime = processUptime({ monotonicMs: () => nowMs })
  const id = memberId(7n)
  const spaces = [{ number: 1, copies: [{ id, server: id, state: 'joining', reason: 'balance' } as const] }]
  createReplicaAges(() => nowMs, uptime).update(spaces)
  nowMs += 500_000
  const restarted = createReplicaAges(() => nowMs, uptime)
  restarted.update([])
  restarted.update(spaces)
  assert.equal(restarted.ageMs(id), 500_000)
  restarted.update([{ number: 1, copies: [] }])
  assert.deepEqual(uptime.timers('cooldowns')?.keys(), [])
})

test('frequent restarts do not pin a replica that an operator has moved for longer than an hour', () => {
  let nowMs = 0
  const uptime = processUptime({ monotonicMs: () => nowMs })
  const replica = { id: memberId(7n), server: memberId(1n), state: 'stays', reason: 'asked' } as const
  const pinned = [0, 30, 59, 61].map((minutes) => {
    nowMs = minutes * 60_000
    const restarted = createReplicaAges(() => nowMs, uptime)
    restarted.update([{ number: 1, copies: [replica] }])
    return isPinned(replica, restarted.ageMs)
  })
  assert.deepEqual(pinned, [true, true, true, false])
})
