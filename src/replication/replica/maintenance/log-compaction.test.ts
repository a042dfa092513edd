import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, groupId, logIndex, memberId, term, type GroupId } from '../../../platform/base/index.ts'
import { encodeConfig, encodeConfigEntry, type RaftStart } from '../../../raft/index.ts'
import { createLogCompaction } from './log-compaction.ts'

const MAX_BYTES = 1_000
const NEEDED_FROM = 10
const DURABLE_INDEX = 100
const config = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
const configOf = (voter: number) => ({ ...config, voters: [memberId(BigInt(voter))] })

/** A recovered log whose term and configuration change at the indexes 1, 15 and 25. */
function startWith(applied: number): RaftStart {
  const changes = [1, 15, 25].map((at) => ({ index: logIndex(at), term: term(at) }))
  return {
    hardState: { term: term(25), vote: undefined, commit: logIndex(applied) },
    snapshot: { index: logIndex(0), term: term(0), config },
    configEntries: changes.map((at) => ({ ...at, type: 'config', data: encodeConfigEntry(configOf(at.index), EMPTY) })),
    termRuns: changes.map((at) => ({ term: at.term, firstIndex: at.index })),
    lastIndex: logIndex(DURABLE_INDEX),
    applied: logIndex(applied),
  }
}

test('a long recovered log is compacted to its retention, with the term and configuration of that index', () => {
  const baseOf = (applied: number, neededFrom = Infinity) => {
    const options = { group: groupId(1), keepEntries: 10, maxHeldLogBytes: MAX_BYTES }
    const limits = { durableIndex: applied, neededFrom, firstIndex: logIndex(1), logBytes: 0, snapshotBytes: 0 }
    return createLogCompaction(options, startWith(applied)).take(limits)
  }
  assert.equal(baseOf(20), undefined)
  assert.deepEqual(baseOf(24), { index: 14, term: 1, config: encodeConfig(configOf(1)) })
  assert.deepEqual(baseOf(25), { index: 15, term: 15, config: encodeConfig(configOf(15)) })
  assert.equal(baseOf(25, 14), undefined, 'a follower needs entry 15')
})

/** Returns a function that says whether the entries that a follower needs are kept. */
function open(
  freeBytes: number | undefined,
  shared = { group: groupId(1), logAllowances: new Map<GroupId, number>() },
): (logBytes: number, snapshotBytes: number, neededFrom?: number) => boolean {
  const options = { ...shared, keepEntries: 1, maxHeldLogBytes: MAX_BYTES, freeDiskBytes: () => freeBytes }
  const compaction = createLogCompaction(options, startWith(0))
  const point = { index: logIndex(DURABLE_INDEX / 2), term: term(1), config }
  return (logBytes, snapshotBytes, neededFrom = NEEDED_FROM) => {
    compaction.onApplied(point, 0)
    const limits = { durableIndex: DURABLE_INDEX, neededFrom, firstIndex: logIndex(1) }
    return compaction.take({ ...limits, logBytes, snapshotBytes }) === undefined
  }
}

test('the log exceeds its limit by what a snapshot has sent, until the follower has caught up', () => {
  const isKept = open(10 * MAX_BYTES)
  assert.deepEqual([isKept(1_000, 0), isKept(1_001, 0)], [true, false])
  assert.deepEqual([isKept(1_500, 499), isKept(1_500, 500)], [false, true])
  assert.equal(isKept(1_400, 0), true, 'the follower catches up after the snapshot')
  assert.deepEqual([isKept(900, 0), isKept(1_400, 0)], [true, true])
  isKept(900, 0, DURABLE_INDEX)
  assert.equal(isKept(1_400, 0), false)
})

test('a few large entries are held too, until the follower has them all', () => {
  const isKept = open(10 * MAX_BYTES)
  isKept(1_500, 500)
  isKept(1_500, 0, DURABLE_INDEX - 1)
  assert.equal(isKept(1_500, 0), true)
})

test('the log that one group holds for a snapshot costs the followers of other groups no entries', () => {
  const logAllowances = new Map<GroupId, number>()
  const [sending, other] = [1, 2].map((number) => open(10 * MAX_BYTES, { group: groupId(number), logAllowances }))
  assert.deepEqual([sending?.(1_500, 500), other?.(1_500, 0), other?.(1_501, 0)], [true, true, false])
})

test('the log is not held for a snapshot on a disk that is nearly full, or whose space is unknown', () => {
  assert.deepEqual(
    [2 * MAX_BYTES + 1, 2 * MAX_BYTES, undefined].map((freeBytes) => open(freeBytes)(1_500, 500)),
    [true, false, false],
  )
})
