/** Properties of the compaction policy, for any facts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { COMPACTION_REASONS } from '../../../protocol/wire/index.ts'
import { decideCompaction, type AgeFacts, type HistoryFacts } from './compaction-policy.ts'

const NEWEST = 1_000
const BYTES_PER_REVISION = 100
const CASES = { word: 'compaction-policy', count: 3_000 } as const
const SIZES = {
  between: (after: number, through: number) => ({
    sizeBytes: Math.max(0, through - after) * BYTES_PER_REVISION,
    halfway: Math.ceil((after + through) / 2),
  }),
} as const

function factsOf(dice: Dice): HistoryFacts {
  const revision = (): number => dice.between(0, NEWEST)
  const sizeBytes = (): number => revision() * BYTES_PER_REVISION
  const flag = (): boolean => dice.chance(0.5)
  const perhaps = <T>(facts: T): T | undefined => (flag() ? facts : undefined)
  const age = (): AgeFacts => ({ expiredRevision: revision(), overdueRevision: revision(), isIntervalOver: flag() })
  const compactedRevision = revision()
  return {
    revision: NEWEST,
    compactedRevision,
    pinnedRevision: perhaps(dice.between(compactedRevision, NEWEST)),
    leads: flag(),
    isShard: flag(),
    isRetentionBinding: false,
    retention: perhaps(age()),
    garbage: perhaps({ ...age(), foundAtRevision: revision() }),
    quota: perhaps({
      limitBytes: NEWEST * BYTES_PER_REVISION,
      usedBytes: sizeBytes(),
      demand: dice.pick('none', 'none', 'waiting', 'full'),
      minuteOldRevision: revision(),
      hasTooManyChanges: flag(),
      pressedForMs: dice.between(0, 30_000),
      writtenSinceExhaustedBytes: sizeBytes() / 16,
    }),
    disk: perhaps({
      budgetBytes: sizeBytes(),
      measuredBytes: sizeBytes(),
      unmeasuredBytes: sizeBytes(),
      isLargest: flag(),
      isLeastKnown: flag(),
      halfwayRevision: revision(),
    }),
    snapshot: perhaps({
      roomBytes: sizeBytes(),
      isForVoter: flag(),
      scan: perhaps({ storedBytes: sizeBytes(), sizes: SIZES }),
    }),
  }
}

test('a binding retention is all that compacts, and never beyond its end', async () =>
  checkCases({ ...CASES, reaches: ['retention'] }, (dice, reach) => {
    const facts = { ...factsOf(dice), isRetentionBinding: true }
    const { compaction, needsScan } = decideCompaction(facts)
    assert.equal(needsScan, false)
    if (compaction === undefined) return
    reach(compaction.reason)
    assert.deepEqual(compaction, { reason: 'retention', revision: facts.retention?.expiredRevision })
  }))

test('a compaction advances, and passes a pin only in a shard that is three quarters full', async () =>
  checkCases({ ...CASES, reaches: COMPACTION_REASONS }, (dice, reach) => {
    const facts = factsOf(dice)
    const { compaction } = decideCompaction(facts)
    if (compaction === undefined) return
    reach(compaction.reason)
    const { isShard, quota, pinnedRevision = NEWEST } = facts
    const isNearlyFull = quota !== undefined && (quota.demand !== 'none' || quota.usedBytes >= 0.75 * quota.limitBytes)
    assert.ok(compaction.revision > facts.compactedRevision)
    assert.ok(compaction.revision <= (isShard && isNearlyFull ? NEWEST : pinnedRevision), 'DISK-14')
  }))

test('the reason names a limit that alone would compact as far', async () =>
  checkCases(CASES, (dice) => {
    const facts = factsOf(dice)
    const { compaction } = decideCompaction(facts)
    if (compaction === undefined) return
    const limit = compaction.reason === 'changes' ? 'quota' : compaction.reason
    const none = { retention: undefined, garbage: undefined, quota: undefined, disk: undefined, snapshot: undefined }
    assert.deepEqual(decideCompaction({ ...facts, ...none, [limit]: facts[limit] }).compaction, compaction)
  }))
