/** The planner's decisions at boundaries that `matrix.long.test.ts` does not build a cluster for. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../../platform/base/index.ts'
import { type Destination, planSpace, type SpacePlan, type SpaceRequest } from './plan.ts'

function planOf(changes: Partial<SpaceRequest>, destination: Destination): SpacePlan {
  const defaults = { name: 'orders', kind: 'strong', digest: 'ab', hasAuth: false } as const
  return planSpace(
    { ...defaults, skipsRevisions: false, commandLine: (words) => `skein ${words}`, ...changes },
    destination,
  )
}

/** The plan's type, or the code with which it refuses. */
function decide(changes: Partial<SpaceRequest>, destination: Destination): string {
  const plan = planOf(changes, destination)
  return plan.type === 'refused' ? plan.reason.code : plan.type
}

test('a restore by value that cannot skip the revisions is refused', () => {
  assert.equal(decide({ skipsRevisions: true }, { ...USED, isRoot: false }), 'permission-denied')
  assert.equal(decide({ skipsRevisions: false }, { ...USED, isRoot: false }), 'values')
})

test('a space in use is an error only if it lacks the backup’s authentication', () => {
  const used = (hasAuth: boolean): Destination => ({
    type: 'strong',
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

/** A plan in words: its path, whether it creates or resumes, and why it is no better one. */
function describe(plan: SpacePlan): string {
  if (plan.type === 'refused' || plan.type === 'in-use')
    return `${plan.type} ${plan.reason.code}: ${plan.reason.message} / ${plan.reason.hint}`
  const start = `${plan.type}${plan.creates ? ' creates' : ''}${plan.resumes ? ' resumes' : ''}`
  if (plan.type === 'merge') return `${start}: ${plan.round} ${plan.generation} ${plan.silence}`
  return plan.type === 'values' && plan.obstacle ? `${start}: ${plan.obstacle.why} / ${plan.obstacle.hint}` : start
}

const EMPTY = { marker: undefined, content: undefined, wasRestored: undefined }
const NEW = { type: 'missing', denial: undefined } as const
const STRONG = { ...EMPTY, type: 'strong', isRoot: true, hasAuth: false, history: 'unused' } as const
const USED = { ...STRONG, history: 'used' } as const
const WIDE = { ...EMPTY, type: 'sharded' } as const
const MERGE = { isBegun: false, round: 2, generation: 5n }
const AVAILABLE = { ...EMPTY, type: 'available', isLinked: false, silence: undefined, merge: MERGE } as const
const [wide, available] = [{ kind: 'sharded' }, { kind: 'available' }] as const

const PLANS: readonly (readonly [Partial<SpaceRequest>, Destination, RegExp])[] = [
  [{ skipsRevisions: true }, NEW, /^revisions creates$/],
  [wide, NEW, /^values creates$/],
  [available, NEW, /^merge creates: 0 0 undefined$/],
  [{ name: '-' }, NEW, /^refused invalid-request: "-" is no name .* 63/],
  [{}, { ...NEW, denial: failure('permission-denied', 'no') }, /^refused permission-denied/],
  [{}, { type: 'other-kind', kind: 'sharded' }, /^refused space-kind: .* is sharded, .* is strong . Choose/],
  [wide, { type: 'other-kind', kind: 'available' }, /^refused space-kind: .* is available, .* is sharded/],
  [{ ...wide, skipsRevisions: true }, NEW, /^values creates$/],
  [{}, { type: 'locked', isRestoring: true }, /^refused permission-denied: .* unfinished.* skein space delete orders$/],
  [
    {},
    { type: 'locked', isRestoring: false },
    /^in-use already-exists: .* authentication .* skein space delete orders$/,
  ],
  [{}, { type: 'closed', backup: 'none' }, /^revisions$/],
  [{}, { type: 'closed', backup: 'same' }, /^revisions resumes$/],
  [{}, { type: 'closed', backup: 'other' }, /^refused already-exists: .* another backup .* --at/],
  [{}, STRONG, /^revisions$/],
  [{}, { ...STRONG, history: 'restored' }, /^revisions$/],
  [{ name: 'default' }, STRONG, /^values: the cluster is running .* --up-data/],
  [{}, { ...STRONG, isRoot: false }, /^values: only its user root .* does not exist yet/],
  [{ hasAuth: true }, USED, /^values: the space has been used before/],
  [{ skipsRevisions: true }, USED, /^values: the space has been used before/],
  [{}, { ...USED, marker: 'ab', content: '7 keys' }, /^values resumes: /],
  [{ hasAuth: true }, { ...USED, marker: 'cd' }, /^refused already-exists: .* another backup/],
  [{ skipsRevisions: true }, { ...USED, content: '7 keys' }, /^in-use already-exists: the space orders has 7 keys/],
  [{ hasAuth: true }, { ...USED, content: '7 keys' }, /without authentication.* skein auth enable --space orders$/],
  [wide, WIDE, /^values$/],
  [wide, { ...WIDE, content: '7 keys' }, /^in-use/],
  [available, AVAILABLE, /^merge: 2 5 undefined$/],
  [available, { ...AVAILABLE, silence: 'S3' }, /^merge: 2 5 S3$/],
  [
    available,
    { ...AVAILABLE, silence: 'S3', content: '7', merge: { ...MERGE, isBegun: true } },
    /^merge resumes: 2 5 undefined$/,
  ],
  [available, { ...AVAILABLE, content: '7 values' }, /^in-use .* has 7 values/],
  [available, { ...AVAILABLE, content: '7 values', silence: 'S3' }, /^refused stale: .* S3 . Repeat/],
  [available, { ...AVAILABLE, isLinked: true }, /^in-use .* linked with other sites/],
  [available, { ...AVAILABLE, merge: undefined }, /^refused already-exists: .* another backup/],
]

test('a restore writes only to a space that is new, empty, or partly restored from the same backup', () => {
  for (const [request, destination, expected] of PLANS) assert.match(describe(planOf(request, destination)), expected)
})
