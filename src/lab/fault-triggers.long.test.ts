/** Tests that trigger points are detected and that faults wait for them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import type { MemberId } from '../platform/base/index.ts'
import type { RaftBasicStatus, RaftStart, Ready } from '../raft/index.ts'
import { type Fault, scenarioOf } from './index.ts'
import { createFaultTriggers, FAULT_TRIGGERS } from './fault-triggers.ts'

/** Returns when the first server gets paused, in a run with only that fault. */
async function pausedAt(when: Fault['when']): Promise<number> {
  const clash = scenarioOf('dense-faults')
  assert.ok(clash !== undefined)
  const { seed, workload } = clash.draw(1, { servers: 3, clients: 1, durationMs: 1_500 })
  const params = { targets: ['there'] } as const
  const plan = [{ kind: 'pause', atMs: 1_000, untilMs: 1_010, ...(when && { when }), params }] as const
  let atMs = -1
  const run = await clash.run(
    { seed, plan, workload },
    {
      yieldMacrotask,
      onEvent(event) {
        if (event.kind === 'fault' && atMs < 0) ({ atMs } = event)
      },
    },
  )
  assert.deepEqual([run.faults, run.problems], [{ pause: 1 }, []])
  return atMs
}

test('a fault waits for its trigger point, and fires later anyway if none is reached', async () => {
  const duringWrite = await pausedAt({ moment: 'write', afterMs: 0.25 })
  assert.ok(duringWrite > 1_000.25 && duringWrite < 1_400, String(duringWrite))
  assert.equal(await pausedAt({ moment: 'conflict', afterMs: 0 }), 1_400)
  assert.equal(await pausedAt(undefined), 1_000)
})

test('each trigger point is detected and reported once', () => {
  const moments = createFaultTriggers()
  const observer = moments.observer('S1')
  const seen: string[] = []
  for (const moment of FAULT_TRIGGERS) moments.await(moment, (server) => void seen.push(`${server} ${moment}`))
  moments.await('write', () => assert.fail('nobody waits any more'))()
  const config = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const comesTo = (ready: object, standing: object = {}): readonly string[] => {
    const nothing = { messages: [], entries: [], snapshot: undefined, change: undefined }
    observer.ready(
      { ...nothing, ...ready } as unknown as Ready,
      { role: 'follower', config, ...standing } as unknown as RaftBasicStatus,
    )
    return seen.splice(0)
  }
  observer.started(1n as MemberId, { lastIndex: 5, applied: 5 } as RaftStart)
  assert.deepEqual(comesTo({}), [])
  assert.deepEqual(comesTo({ entries: [{ index: 6 }, { index: 7 }] }), ['S1 write'])
  assert.deepEqual(comesTo({ entries: [{ index: 8 }] }), [])
  assert.deepEqual(comesTo({ entries: [{ index: 7 }] }), ['S1 conflict'])
  assert.deepEqual(comesTo({ change: { role: 'preCandidate' } }), ['S1 campaign'])
  assert.deepEqual(comesTo({ change: { role: 'leader' } }, { role: 'leader' }), ['S1 leads'])
  assert.deepEqual(comesTo({ messages: [{ type: 'snapshot' }] }, { role: 'leader' }), ['S1 gives-state'])
  assert.deepEqual(comesTo({ snapshot: { index: 20 } }), ['S1 takes-state'])
  const joint = { ...config, votersOutgoing: [1n] }
  assert.deepEqual(comesTo({}, { config: joint }), [])
  assert.deepEqual(comesTo({}, { role: 'leader', config: joint }), ['S1 joint'])
  assert.deepEqual(comesTo({ entries: [{ index: 21, type: 'config' }] }, { configIndex: 21 }), ['S1 regroups'])
  assert.deepEqual(comesTo({ committed: { to: 20 } }, { configIndex: 21 }), [])
  assert.deepEqual(comesTo({ committed: { to: 22 } }, { configIndex: 21 }), ['S1 regrouped'])
})
