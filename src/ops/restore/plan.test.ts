/** The planner's decisions at boundaries that `matrix.long.test.ts` does not build a cluster for. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../platform/base/index.ts'
import { type Destination, planSpace, type SpaceRequest } from './plan.ts'

/** The plan's type, or the code with which it refuses. */
function decide(changes: Partial<SpaceRequest>, destination: Destination): string {
  const defaults = { name: 'orders', kind: 'strong', digest: 'ab', hasAuth: false, isOneOfSeveral: false } as const
  const plan = planSpace({ ...defaults, bumpRevision: 0, commandLine: (words) => words, ...changes }, destination)
  return plan.type === 'refused' ? plan.reason.code : plan.type
}

const missing = (supported: number | undefined): Destination => ({
  type: 'missing',
  level: { keepsRevisions: false, supported },
  denial: undefined,
})

test('a new space needs a valid name, and servers that support its kind', () => {
  assert.equal(decide({ name: 'Orders' }, missing(undefined)), 'invalid-request')
  const needs = { strong: LEVELS.spaces, available: LEVELS.available, wide: LEVELS.sharding }
  for (const kind of ['strong', 'available', 'wide'] as const) {
    assert.equal(decide({ kind }, missing(needs[kind] - 1)), 'unimplemented')
    assert.equal(decide({ kind }, missing(needs[kind])), 'values')
    assert.equal(decide({ kind }, missing(undefined)), 'values')
  }
})

test('an available space is merged from the first release that can', () => {
  assert.equal(decide({ kind: 'available' }, missing(LEVELS.restores - 1)), 'values')
  assert.equal(decide({ kind: 'available' }, missing(LEVELS.restores)), 'merge')
})

test('any bump of the revision is refused where it would have no effect', () => {
  assert.equal(decide({ bumpRevision: 1 }, missing(undefined)), 'usage')
  assert.equal(decide({ kind: 'wide', bumpRevision: 1 }, missing(undefined)), 'usage')
  assert.equal(decide({ kind: 'wide', bumpRevision: 1, isOneOfSeveral: true }, missing(undefined)), 'values')
})

test('a space in use is an error only if it lacks the backup’s authentication', () => {
  const used = (hasAuth: boolean): Destination => ({
    type: 'strong',
    level: { keepsRevisions: true, supported: undefined },
    isRoot: true,
    hasAuth,
    history: 'used',
    marker: undefined,
    content: '7 keys',
    wasRestored: undefined,
  })
  assert.equal(decide({ hasAuth: true }, used(false)), 'already-exists')
  assert.equal(decide({ hasAuth: true }, used(true)), 'in-use')
  assert.equal(decide({ hasAuth: false }, used(false)), 'in-use')
})
