/** Which calls a handler may make against a stored journal. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { CallChecks } from './call-checks.ts'
import type { StepKind, StepRecord } from './format.ts'

const KINDS = ['step', 'sleep', 'waitFor', 'map', 'race', 'all'] as const
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']

function checksOf(records: Map<string, StepRecord>) {
  const warnings: string[] = []
  const replay = { isResumed: () => false }
  const session = { records: { name: 'q' }, warnSparingly: (code: string) => warnings.push(code) }
  const journal = { names: () => [...records.keys()], get: (name: string) => records.get(name), replay }
  return { checks: new CallChecks({ session, claim: {} } as never, journal as never), warnings }
}

const recordOf = (kind: StepKind, isReset = false): StepRecord => ({ kind, state: 'running', startedMs: 0, isReset })

test('a name is called once, as the kind that is stored unless it was reset', async () => {
  await checkCases({ word: 'steps/call-checks', count: 300, reaches: ['refused'] }, (dice, reach) => {
    const stored = new Map(
      dice.subset(NAMES, 0.7).map((name) => [name, recordOf(dice.pick(...KINDS), dice.chance(0.2))]),
    )
    const { checks } = checksOf(stored)
    const called = new Set<string>()
    for (const name of dice.list(0, 5, () => dice.pick(...NAMES))) {
      const binding = stored.get(name)?.isReset === false ? stored.get(name) : undefined
      const kind = dice.pick(binding?.kind ?? 'step', dice.pick(...KINDS))
      const compared: StepRecord[] = []
      const plan = { kind, compare: (_name: string, record: StepRecord) => void compared.push(record) }
      if (called.has(name) || (binding?.kind ?? kind) !== kind) {
        assert.throws(() => checks.admit(name, plan, []), called.has(name) ? /two steps/ : /now calls it/)
        reach('refused')
        continue
      }
      assert.equal(checks.admit(name, plan, []), name)
      assert.deepEqual(compared, binding === undefined ? [] : [binding])
      called.add(name)
    }
  })
})

test('a job may have exactly 10,000 steps and 1,000 unfinished ones, and is warned at half', () => {
  for (const limit of [10_000, 1_000]) {
    const { checks, warnings } = checksOf(new Map())
    const admit = (count: number): string =>
      checks.admit(`step-${count}`, { kind: 'step' }, { length: limit === 1_000 ? count : 0 } as never)
    for (let count = 0; count < limit; count++) {
      admit(count)
      assert.equal(warnings.length, Number(count >= limit / 2))
    }
    assert.throws(() => admit(limit), new RegExp(`at most ${limit} `))
  }
})
