/** Tests that each workload's checker detects hand-made anomalies, and that a short run of each passes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { TOPOLOGIES, type TopologyName } from '../topologies.ts'
import { runScenario, scenarioOf } from '../scenario-registry.ts'
import { APPEND, elementOf } from './list-append.ts'
import { BANK } from './bank.ts'
import { COUNTER } from './counter.ts'
import { ELECTION } from './election.ts'
import { RATE_LIMIT } from './rate-limit.ts'
import { checkLock } from './lock.ts'
import { QUEUE } from './queue.ts'
import { createRecord, type Invocation } from './history-recorder.ts'
import { REGISTER } from './register.ts'
import { SET } from './set.ts'

async function recordOf(operations: readonly (readonly [Omit<Invocation, 'process'>, unknown])[]) {
  const record = createRecord()
  for (const [i, [asked, said]] of operations.entries())
    await record.run({ process: `p${i}`, ...asked }, () => Promise.resolve(said))
  return record
}

const isFound = (problems: readonly string[], ...expected: readonly RegExp[]): void => {
  assert.equal(problems.length, expected.length, problems.join('\n'))
  for (const [i, pattern] of expected.entries()) assert.match(problems[i] ?? '', pattern)
}

/** Returns a transaction's request (its result without the values read) and its result. */
function transaction(answer: readonly (readonly unknown[])[]): readonly [{ f: string; value: unknown }, unknown] {
  return [{ f: 'txn', value: answer.map(([f, key, value]) => [f, key, f === 'r' ? null : value]) }, answer]
}

test('valid histories pass, and each anomaly is reported by its own check', async () => {
  const set = new Set(['a', 'b'])
  isFound(SET.check({ ...SET.begin(), reads: [{ by: 'x', owed: set, found: set, asked: set }] }))
  const one = new Set(['b', 'c'])
  isFound(
    SET.check({ ...SET.begin(), reads: [{ by: 'x', owed: set, found: one, asked: set }] }),
    /^set-lost: x .* a,/,
    /^set-phantom: x sees c/,
  )

  isFound(BANK.check([{ by: 'x', balances: [500, 0, 0, 0, 0] }]))
  isFound(
    BANK.check([
      { by: 'x', balances: [100, 100] },
      { by: 'y', balances: [510, -10] },
    ]),
    /^sum: x /,
    /^overdraft: y /,
  )

  const bounds = { by: 'x', least: 3, most: 5 }
  isFound(
    COUNTER.check({
      ...COUNTER.begin(),
      answers: [
        { ...bounds, count: 3 },
        { ...bounds, count: 5 },
      ],
    }),
  )
  isFound(
    COUNTER.check({
      ...COUNTER.begin(),
      answers: [
        { ...bounds, count: 2 },
        { ...bounds, count: 6 },
      ],
    }),
    /^counter: .* 2,/,
    /^counter: .* 6,/,
  )

  const inOrder = {
    led: [{ holder: 'x', token: 4 }],
    writes: [{ revision: 5, token: 4 }],
    answers: [{ by: 'x', token: 4, known: 4 }],
  }
  isFound(ELECTION.check(inOrder))
  const overlapping = {
    led: [...inOrder.led, { holder: 'y', token: 4 }],
    writes: [
      { revision: 9, token: 4 },
      { revision: 8, token: 7 },
    ],
    answers: [{ by: 'x', token: 4, known: 7 }],
  }
  isFound(
    ELECTION.check(overlapping),
    /^lock-token: x and y/,
    /^leader-overlap: leader 4 wrote at 9/,
    /^leader-order: x /,
  )

  const line = [3, 4].map((revision) => ({ revision, key: `lock/${revision}`, isThere: true }))
  isFound(checkLock([{ holder: 'x', token: 3 }], { line, writes: [{ revision: 5, token: 3 }] }))
  isFound(checkLock([], { line, writes: [{ revision: 5, token: 4 }] }), /^lock-overlap: token 4 wrote at revision 5/)

  const drained = { ...QUEUE.begin(), end: { isDrained: true } }
  const jobs = new Set(['a', 'b'])
  const asked = new Map([...jobs].map((id) => [id, { notBeforeMs: 1000, attempts: 1 }]))
  isFound(
    QUEUE.check({
      ...drained,
      asked,
      acknowledged: jobs,
      results: new Map([
        ['a', 1],
        ['b', 1],
      ]),
    }),
  )
  const results = new Map([
    ['b', 2],
    ['c', 1],
  ])
  isFound(
    QUEUE.check({ ...drained, asked, acknowledged: jobs, results }),
    /^queue-lost: .* a/,
    /^queue-twice: b /,
    /^queue-strange: c/,
  )
  const begun = [
    { id: 'a', atMs: 299 },
    { id: 'b', atMs: 300 },
    { id: 'b', atMs: 1000 },
  ]
  const tries = /^queue-tries: b was attempted 2 times, but the limit is 1/
  isFound(
    QUEUE.check({ ...drained, asked, acknowledged: jobs, dead: jobs, begun }),
    /^queue-early: a was started 701 ms/,
    tries,
  )
  isFound(QUEUE.check({ ...drained, asked, acknowledged: jobs, dead: jobs, begun, aheadMs: [5, 6] }), tries)

  const limit = RATE_LIMIT.begin()
  isFound(RATE_LIMIT.check({ ...limit, allowed: 59, maybe: 1 }))
  isFound(RATE_LIMIT.check({ ...limit, allowed: 61 }), /^limit-over: 61 /)
  isFound(RATE_LIMIT.check({ ...limit, allowed: 58, maybe: 1, refusedAt: 57 }), /^limit-under/, /^limit-early/)

  const write = [{ f: 'write', key: 'k', value: 1 }, 1] as const
  const read = { f: 'read', key: 'k', value: null, isRead: true }
  isFound(REGISTER.check(await recordOf([write, [read, 1]])))
  isFound(REGISTER.check(await recordOf([write, [read, null]])), /^linearizable: no: /)

  const [x, y] = [
    ['append', 'x', 1],
    ['append', 'y', 2],
  ]
  const skewed = [
    [x, ['r', 'y', []]],
    [y, ['r', 'x', []]],
    [
      ['r', 'x', [1]],
      ['r', 'y', [2]],
    ],
  ].map(transaction)
  isFound(APPEND.check(await recordOf(skewed)), /^serializable: no: G2/)
  const stale = [[x], [['r', 'x', []]]].map(transaction)
  isFound(APPEND.check(await recordOf(stale)), /^serializable: no: G-single-realtime/)
})

test('a store that fails every compare-and-set is detected', async () => {
  const refusing = {
    with: () => refusing,
    when: () => ({ value: { equals: () => ({}) } }),
    op: { put: () => ({}) },
    put: () => Promise.resolve({}),
    txn: () => ({ if: () => ({ do: () => ({ commit: () => Promise.resolve({ succeeded: false }) }) }) }),
  }
  const record = createRecord()
  const act = async (id: string, fraction: number): Promise<void> =>
    REGISTER.act(
      {
        client: refusing as unknown as Client,
        id,
        number: 1,
        fraction: () => fraction,
        integer: () => 3,
        sleep: () => Promise.resolve(),
        wallMs: () => 0,
        passedMs: () => 0,
        aheadMs: () => 0,
      },
      record,
    )
  await act('writer', 0.5)
  isFound(REGISTER.check(record))
  await act('swapper', 0.9)
  isFound(REGISTER.check(record), /^linearizable: no: /)
})

test('no two transactions append the same element', () => {
  const ids = Array.from({ length: 12 }, (_, client) =>
    Array.from({ length: 120 }, (_, n) => `client${client}-${n + 1}`),
  )
  const elements = ids.flat().flatMap((id) => [0, 1, 2, 3].map((step) => elementOf(id, step)))
  assert.equal(new Set(elements).size, elements.length)
})

/** One short run per workload; a run without responses would fail. Campaigns run longer ones. */
const RUNS: readonly (readonly [name: string, planet: TopologyName])[] = [
  ['register', 'regions'],
  ['append', 'lan'],
  ['bank', 'edge'],
  ['set', 'mars'],
  ['counter', 'edge'],
  ['election', 'regions'],
  ['queue', 'edge'],
  ['rate-limit', 'lan'],
]

for (const [name, planet] of RUNS)
  test(`${name}, ${TOPOLOGIES[planet].summary}`, async () => {
    const scenario = scenarioOf(name)
    assert.ok(scenario !== undefined)
    const given = scenario.draw(1, { planet, servers: 3, clients: 3, durationMs: 2_000 })
    const run = await runScenario(scenario, given, { yieldMacrotask })
    assert.deepEqual(run.problems, [])
  })

for (const [seed, kind, leastSwitches] of [
  [2, 'batched', 1],
  [3, 'switched', 3],
] as const)
  test(`queue, ${kind}`, async () => {
    const scenario = scenarioOf('queue')
    assert.ok(scenario !== undefined)
    const given = scenario.draw(seed, { planet: 'lan', servers: 3, clients: 3, durationMs: 4_000 })
    const { problems, tally } = await runScenario(scenario, given, { yieldMacrotask })
    assert.deepEqual(problems, [])
    assert.ok((tally['packed'] ?? 0) > 0 && (tally['switches'] ?? 0) >= leastSwitches, JSON.stringify(tally))
  })

test('queue, with groups and limits', async () => {
  const scenario = scenarioOf('queue') ?? assert.fail()
  const given = scenario.draw(4, { planet: 'lan', servers: 3, clients: 3, durationMs: 4_000 })
  const { problems, tally } = await runScenario(scenario, given, { yieldMacrotask })
  assert.deepEqual(problems, [])
  assert.ok((tally['limitedClaims'] ?? 0) > 0, JSON.stringify(tally))
})

const LEAP = { kind: 'clock-leap', atMs: 5_400, params: { targets: ['leader'], byMs: 7_600 } } as const
const CRASH = {
  kind: 'crash',
  atMs: 6_900,
  untilMs: 8_500,
  params: { targets: [0, 1, 2, 3, 4], keepWrites: true, silent: false },
} as const

// The seed chooses only the kind of queue.
for (const [seed, planet, fault, what] of [
  [47_000_054, 'lan', LEAP, 'the leader’s monotonic clock leaps'],
  [47_000_058, 'regions', CRASH, 'all servers crash early on a slow network'],
] as const)
  test(`the queue’s checks hold if ${what}`, async () => {
    const scenario = scenarioOf('queue') ?? assert.fail()
    const given = { ...scenario.draw(seed, { planet, servers: 5 }), plan: [fault] }
    const { problems, faults } = await runScenario(scenario, given, { yieldMacrotask })
    assert.deepEqual([problems, faults], [[], { [fault.kind]: 1 }])
  })
