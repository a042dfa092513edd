/** Which calls a handler may make against a stored journal, and when a replay warns. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { CallChecks } from './call-checks.ts'
import type { StepKind, StepRecord } from './format.ts'

const KINDS = ['step', 'sleep', 'waitFor', 'map', 'race', 'all'] as const
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']

function checksOf(records: Map<string, StepRecord>) {
  const warnings: string[] = []
  const replay = { expected: (): number | undefined => undefined }
  const session = { records: { name: 'q' }, warnSparingly: (code: string) => warnings.push(code) }
  const journal = { names: () => [...records.keys()], get: (name: string) => records.get(name), replay }
  return { checks: new CallChecks({ session, claim: {} } as never, journal as never), warnings, replay }
}

const recordOf = (kind: StepKind, isReset = false): StepRecord => ({ kind, state: 'running', startedMs: 0, isReset })

test('a name is called once, as the kind that is stored unless it was reset, and a diverging replay warns', async () => {
  await checkCases({ word: 'steps/call-checks', count: 300, reaches: ['renamed'] }, (dice, reach) => {
    const stored = new Map(
      dice.subset(NAMES, 0.7).map((name) => [name, recordOf(dice.pick(...KINDS), dice.chance(0.2))]),
    )
    const records = new Map(stored)
    const { checks, warnings, replay } = checksOf(records)
    const called = new Set<string>()
    for (const name of dice.list(0, 5, () => dice.pick(...NAMES))) {
      const binding = stored.get(name)?.isReset === false ? stored.get(name) : undefined
      const kind = dice.pick(binding?.kind ?? 'step', dice.pick(...KINDS))
      const [differs, isReplaying, skipIfPassed] = [dice.chance(0.3), dice.chance(0.5), dice.chance(0.3)]
      const plan = {
        kind,
        skipIfPassed,
        compare: () => (differs ? 'has other values' : undefined),
        execute: assert.fail,
      }
      if (called.has(name) || (binding?.kind ?? kind) !== kind) {
        assert.throws(() => checks.admit(name, plan, []), called.has(name) ? /two steps/ : /now calls it/)
        continue
      }
      replay.expected = () => (isReplaying ? 0 : undefined)
      checks.admit(name, plan, [])
      checks.onStart(name, plan as never)
      const repeatsWork = isReplaying && !stored.has(name) && !skipIfPassed && kind !== 'race' && kind !== 'all'
      assert.deepEqual(warnings.splice(0), repeatsWork || (differs && binding !== undefined) ? ['replay-diverged'] : [])
      called.add(name)
      if (!stored.has(name)) records.set(name, recordOf(kind))
    }
    const type = dice.pick('suspend', 'fail', 'complete')
    const unmatched = [...stored].filter(([name, { isReset }]) => !called.has(name) && isReset === false)
    const isRenamed = type !== 'complete' && records.size > stored.size && unmatched.length > 2
    if (isRenamed) reach('renamed')
    checks.onEnded({ type } as never)
    assert.deepEqual(warnings, isRenamed ? ['step-delayed'] : [])
  })
})

test('a job may have exactly 10,000 steps and 1,000 unfinished ones, and is warned at half', () => {
  for (const limit of [10_000, 1_000]) {
    const { checks, warnings } = checksOf(new Map())
    const admit = (count: number): void =>
      checks.admit(`step-${count}`, { kind: 'step' }, { length: limit === 1_000 ? count : 0 } as never)
    for (let count = 0; count < limit; count++) {
      admit(count)
      assert.equal(warnings.length, Number(count >= limit / 2))
    }
    assert.throws(() => admit(limit), new RegExp(`at most ${limit} `))
  }
})
