/** Whose jobs a take may claim, planned on a stand-in for the queue's index, and the window of a rate. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../../platform/base/index.ts'
import type { FlowSettings, GroupRecord, Starts } from '../../../protocol/wire/index.ts'
import { turnAt, type Group, type GroupCounts } from './group-index.ts'
import { expiryMs, nextStartMs, startsLeft, withStarts } from './start-rate.ts'
import { planTake, QUEUE_RATE_NAME, UNGROUPED_NAME, type TakePlan } from './take-plan.ts'

const NOW_MS = 10_000
const RATE = { limit: 3, windowMs: 3_200 }

type GroupState = Partial<GroupCounts> & { readonly starts?: Starts; readonly list?: number }

type Queue = {
  /** In the order of their turns, which are the revisions 10, 20 and so on. */
  readonly groups?: Readonly<Record<string, GroupState>>
  /** When the key of each finished group expires. */
  readonly idle?: Readonly<Record<string, number>>
  /** The ungrouped jobs, the first of which has the revision 15. */
  readonly free?: number
  readonly packed?: number
  readonly ungroupedTurn?: number
  readonly active?: number
  readonly starts?: Starts
  readonly throttledUntilMs?: number
}

function plan(queue: Queue, flow: FlowSettings | undefined, most: number, parked?: number): TakePlan {
  const { groups = {}, idle = {}, free = 0, packed = 0, ungroupedTurn, active = 0, starts } = queue
  const names = Object.keys(groups)
  const group = (_: unknown, name: Uint8Array): Group => {
    const { starts: own, ...counts } = groups[text(name)] ?? {}
    const turn = turnAt(10 * (names.indexOf(text(name)) + 1), 0)
    const record = own && ({ starts: own } as GroupRecord)
    return { name, turn, record, counts: { ready: 0, readyWithSlot: 0, claimed: 0, delayed: 0, slots: 0, ...counts } }
  }
  const index = {
    totals: () => ({ active, groups: names.length + Object.keys(idle).length }),
    group,
    keyOf(_: unknown, name: Uint8Array) {
      if (name === QUEUE_RATE_NAME) return starts && { record: { rate: RATE, starts } }
      return ungroupedTurn === undefined ? undefined : { record: {}, turn: turnAt(ungroupedTurn, 0) }
    },
    visitCandidates(_: unknown, _limits: unknown, _ms: number, visit: (name: Uint8Array, list: number) => boolean) {
      for (const list of [0, 1]) names.every((name) => (groups[name]?.list ?? 0) !== list || visit(utf8(name), list))
      return queue.throttledUntilMs ?? Infinity
    },
    visitIdle: (_: unknown, visit: (name: Uint8Array, atMs: number) => boolean) =>
      Object.entries(idle).every(([name, atMs]) => visit(utf8(name), atMs)),
  }
  const queues = {
    groups: index,
    firstUngrouped: () => (free + packed > 0 ? 15 : undefined),
    segments: () => (packed > 0 ? [{ count: packed }] : []),
    visit: (_: unknown, list: string, visit: () => boolean) =>
      list === 'free' && Array.from({ length: free }).every(visit),
  }
  return planTake({ queues, timeMs: NOW_MS } as unknown as Parameters<typeof planTake>[0], flow, most, parked)
}

/** A letter for each claim, with `-` for an ungrouped job, and then the jobs that are left waiting. */
const turnsOf = ({ turns, waiting }: TakePlan): string =>
  `${turns.map((group) => (group === undefined ? '-' : text(group.name))).join('')} ${waiting}`

test('groups and ungrouped jobs take turns, within every limit', () => {
  const groups = { a: { ready: 3 }, b: { ready: 1 } }
  const ofGroup = (a: GroupState): Queue => ({ groups: { a } })
  const two = { groups: { concurrency: 2 } }
  const cases: readonly (readonly [Queue, FlowSettings | undefined, most: number, string])[] = [
    [{ groups }, undefined, 9, 'abaa 0'],
    [{ groups, free: 1, packed: 1 }, undefined, 9, 'a-ba-a 0'],
    [{ groups, free: 2, ungroupedTurn: 30 }, undefined, 2, 'ab 4'],
    // One job or group beyond `most` tells that more are waiting.
    [{ free: 9 }, { concurrency: 9 }, 2, '-- 1'],
    [{ groups: { a: { ready: 1 }, b: { ready: 1 }, c: { ready: 1 } } }, undefined, 1, 'a 1'],
    [{ groups: { a: { ready: 1, list: 1 }, b: { ready: 1 }, c: { ready: 1 } } }, undefined, 1, 'a 2'],
    [{ groups, active: 1 }, { concurrency: 3 }, 9, 'ab 0'],
    [{ groups, free: 1, active: 4 }, { concurrency: 3 }, 9, ' 0'],
    [{ groups, starts: [[9_000, 2]] }, { rate: RATE }, 9, 'a 0'],
    [{ groups }, two, 9, 'aba 0'],
    [ofGroup({ ready: 5, starts: [[9_000, 1]] }), { groups: { rate: RATE } }, 9, 'aa 0'],
    [ofGroup({ ready: 5 }), { groups: { rate: RATE } }, 9, 'aaa 0'],
    // A job that waits for its retry keeps its slot, and resumes in it.
    [ofGroup({ ready: 5, delayed: 1, slots: 1 }), two, 9, 'a 0'],
    [ofGroup({ ready: 5, readyWithSlot: 2, slots: 2 }), two, 9, 'aa 0'],
    [ofGroup({ ready: 1, readyWithSlot: 1, slots: 1 }), two, 9, 'a 0'],
    // The limit was lowered.
    [ofGroup({ ready: 5, readyWithSlot: 3, claimed: 1, slots: 4 }), two, 9, 'a 0'],
    [ofGroup({ ready: 5, readyWithSlot: 1, claimed: 3, slots: 4 }), two, 9, ' 0'],
  ]
  for (const [queue, flow, most, expected] of cases) {
    const found = plan(queue, flow, most)
    assert.deepEqual([turnsOf(found), found.isUnconstrained], [expected, false], JSON.stringify([queue, flow]))
  }
  assert.equal(turnsOf(plan({ groups, active: 3 }, { concurrency: 3 }, 9, 2)), 'ab 0', 'parked claims do not count')
  const ordinary = plan({ free: 5 }, undefined, 9)
  assert.deepEqual(ordinary, {
    ...ordinary,
    isUnconstrained: true,
    turns: [],
    blocked: [],
    expired: [],
    hasBacklog: false,
  })
})

const many = <T>(count: number, value: T): Record<string, T> =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`g${i}`, value]))

test('a take parks blocked groups and deletes finished ones, a bounded number at a time', () => {
  for (const [count, tidied] of [
    [63, 63],
    [64, 64],
    [65, 64],
  ] as const) {
    const full = plan({ groups: many(count, { ready: 1, claimed: 1, slots: 1 }) }, { groups: { concurrency: 1 } }, 1)
    const finished = plan({ idle: many(count, NOW_MS) }, undefined, 1)
    assert.deepEqual([full.blocked.length, finished.expired.length], [tidied, tidied])
    assert.deepEqual([full.hasBacklog, finished.hasBacklog], [count >= 64, count >= 64])
  }
})

test('a key is deleted only once it has no effect, and a plan says when time changes it', () => {
  const [ungrouped, rate] = [UNGROUPED_NAME, QUEUE_RATE_NAME].map((name) => text(name))
  const cases: readonly (readonly [Queue, readonly unknown[], nextMs: number])[] = [
    [{ idle: { a: NOW_MS, b: NOW_MS + 1 }, ungroupedTurn: 1 }, ['a'], NOW_MS + 1],
    [{ idle: { a: NOW_MS }, ungroupedTurn: 1 }, ['a', ungrouped], Infinity],
    [{ groups: { a: { ready: 1 } }, throttledUntilMs: 10_500 }, [], 10_500],
    [{ starts: [[NOW_MS - RATE.windowMs, 3]] }, [rate], Infinity],
    [
      {
        starts: [
          [8_000, 1],
          [9_000, 1],
        ],
      },
      [],
      9_000 + RATE.windowMs,
    ],
    [
      {
        starts: [
          [8_000, 1],
          [9_000, 2],
        ],
      },
      [],
      8_000 + RATE.windowMs,
    ],
  ]
  for (const [queue, expired, nextMs] of cases) {
    const found = plan(queue, { rate: RATE }, 1)
    assert.deepEqual([found.expired.map((name) => text(name)), found.nextMs], [expired, nextMs], JSON.stringify(queue))
  }
})

test('no window has more starts than the limit, and a start waits at most a 32nd of a window too long', () => {
  const startedMs: number[] = []
  let starts: Starts = []
  for (let nowMs = 0, step = 0; step < 400; nowMs += [7, 30, 110, 450][step++ % 4] as number) {
    const within = (windowMs: number): number => startedMs.filter((atMs) => atMs + windowMs > nowMs).length
    const left = startsLeft(RATE, starts, nowMs)
    assert.ok(
      left <= RATE.limit - within(RATE.windowMs) && left >= RATE.limit - within(RATE.windowMs + 100),
      `${nowMs}`,
    )
    assert.equal(nextStartMs(RATE, starts) <= nowMs, left > 0)
    const count = Math.min(left, step % 3)
    for (let i = 0; i < count; i++) startedMs.push(nowMs)
    starts = withStarts(RATE, starts, nowMs, count)
    assert.ok(starts.every(([atMs, started]) => started > 0 && atMs + RATE.windowMs > nowMs))
  }
  assert.ok(startedMs.length > 40)
  // Starts in one part of the window share a record, also if the cluster time has stepped back.
  assert.deepEqual(
    withStarts(
      RATE,
      [
        [5, 1],
        [150, 1],
      ],
      199,
      1,
    ),
    [
      [5, 1],
      [199, 2],
    ],
  )
  assert.deepEqual(withStarts(RATE, [[150, 1]], 20, 1), [[150, 2]])
  assert.deepEqual([withStarts(undefined, starts, 0, 1), nextStartMs(undefined, starts)], [[], 0])
  assert.deepEqual(
    [{ starts }, { rate: RATE, starts: [] }].map((record) => expiryMs(record as GroupRecord)),
    [0, 0],
  )
})
