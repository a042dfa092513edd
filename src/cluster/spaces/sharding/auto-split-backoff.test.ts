/** When a large shard is split and when it waits, with a stubbed catalogue and shard. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, err, failure, groupId, memberId, ok, utf8 } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { ALARM_TYPE } from '../../../protocol/etcd/index.ts'
import { createTasks } from '../../../platform/tasks/index.ts'
import { startAutoSplit } from './auto-split.ts'

const PART = groupId(2)
const HOUR_MS = 3_600_000
const COPY = { id: memberId(9n), server: memberId(1n), state: 'stays', reason: 'created' }
const RECORD = {
  number: PART,
  name: 'users.2',
  part: { first: PART, start: EMPTY, end: EMPTY },
  wanted: 1,
  version: 1,
  copies: [COPY],
  founders: [],
}
const childOf = (parent: number, number: number): object => ({
  ...RECORD,
  number,
  part: { ...RECORD.part, cutFrom: { parent, isOpen: false } },
})

/** Returns the times, in seconds, of the split requests within two hours. */
function asked({ spaces = [RECORD], splits = {}, fails = false, bytes = 2_000, alarm = 0 }): readonly number[] {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const keys = ['a/1', 'b/1'].map((key) => ({ key: utf8(key), bytes: bytes / 2, revision: 1, isNew: false }))
  const replica = {
    status: () => ({ role: 'leader' }),
    bounds: RECORD.part,
    alarms: () => (alarm === 0 ? [] : [{ memberId: 1n, alarm }]),
    splits: { highest: 0, handoffs: [], ...splits },
    store: { addedBytes: 0, sample: () => keys },
  }
  const settings = { electionTimeoutMs: 1_000, requestTimeoutMs: 5_000 }
  const tasks = createTasks(world)
  const member = {
    self: COPY.server,
    world,
    tasks,
    settings,
    options: { tuning: { cutBytes: 1_000 } },
    groups: { get: (group: number) => (group === PART ? replica : undefined) },
  }
  const times: number[] = []
  const keeping = {
    member,
    home: { spaces: () => spaces },
    served: { setUnsplittableShards() {}, statsOf: () => undefined },
  }
  startAutoSplit(keeping as never, {
    cut({ at }, _session, _deadlineMs, done) {
      assert.deepEqual(at, utf8('b/'))
      times.push(Math.round(world.clock.monotonicMs() / 1_000))
      done(fails ? err(failure('timed-out', 'no answer')) : ok(undefined as never))
    },
  })
  simulation.run({ until: () => simulation.nowMs > 2 * HOUR_MS })
  tasks.close()
  return times
}

test('a large shard is split once, and not again until it has grown', () => {
  assert.deepEqual(asked({}), [1])
  assert.deepEqual(asked({ bytes: 900 }), [])
  // A shard slightly over the limit may be the idle remainder of a split at its end.
  assert.deepEqual(asked({ bytes: 1_100 }), [])
})

test('rejected splits are retried with growing backoff', () => {
  const times = asked({ fails: true })
  const pauses = times.slice(1).map((at, n) => at - (times[n] ?? 0))
  // Jitter takes up to half off each pause, and shards are checked once a second.
  for (const [at, mostS] of [10, 20, 40, 80].entries())
    assert.ok((pauses[at] ?? 0) >= mostS / 2 && (pauses[at] ?? 0) <= mostS + 2, `pauses of ${pauses.join()} s`)
  assert.ok(times.length < 30, `${times.length} attempts`)
})

test('an aborted split is not retried for ten minutes', () => {
  const [first = 0, ...others] = asked({ splits: { highest: 7 } })
  assert.ok(first >= 600 && first < 610, `after ${first} s`)
  assert.deepEqual(others, [])
  assert.deepEqual(asked({ splits: { highest: 7, handoffs: [{ child: 7 }] } }), [1])
})

test('a split waits for replica moves, the shard’s running split, and the concurrency limit', () => {
  assert.deepEqual(asked({ spaces: [{ ...RECORD, copies: [{ ...COPY, state: 'joining' }] }] }), [])
  assert.deepEqual(asked({ spaces: [RECORD, childOf(PART, 3) as typeof RECORD] }), [])
  const others = (count: number): (typeof RECORD)[] =>
    Array.from({ length: count }, (_, n) => childOf(100 + n, 200 + n) as typeof RECORD)
  assert.deepEqual(asked({ spaces: [RECORD, ...others(8)] }), [])
  assert.deepEqual(asked({ spaces: [RECORD, ...others(7)] }), [1])
})

test('a shard is split under NOSPACE, but not under CORRUPT', () => {
  assert.deepEqual(asked({ alarm: ALARM_TYPE.nospace }), [1])
  assert.deepEqual(asked({ alarm: ALARM_TYPE.corrupt }), [])
})
