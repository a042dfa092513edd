/** The planner's decisions at boundaries that `matrix.long.test.ts` does not build a cluster for. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, LEVELS } from '../../platform/base/index.ts'
import { type ClusterLevel, type Destination, planSpace, type SpacePlan, type SpaceRequest } from './plan.ts'

function planOf(changes: Partial<SpaceRequest>, destination: Destination): SpacePlan {
  const defaults = { name: 'orders', kind: 'strong', digest: 'ab', hasAuth: false, isOneOfSeveral: false } as const
  return planSpace({ ...defaults, bumpRevision: 0, commandLine: (words) => `skein ${words}`, ...changes }, destination)
}

/** The plan's type, or the code with which it refuses. */
function decide(changes: Partial<SpaceRequest>, destination: Destination): string {
  const plan = planOf(changes, destination)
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

/** A plan in words: its path, whether it creates or resumes, and why it is no better one. */
function describe(plan: SpacePlan): string {
  if (plan.type === 'refused' || plan.type === 'in-use')
    return `${plan.type} ${plan.reason.code}: ${plan.reason.message} / ${plan.reason.hint}`
  const start = `${plan.type}${plan.creates ? ' creates' : ''}${plan.resumes ? ' resumes' : ''}`
  if (plan.type === 'merge') return `${start}: ${plan.round} ${plan.generation} ${plan.silence}`
  return plan.type === 'values' && plan.obstacle ? `${start}: ${plan.obstacle.why} / ${plan.obstacle.hint}` : start
}

const LEVEL = { keepsRevisions: true, supported: undefined }
const OLDER = { ...LEVEL, keepsRevisions: false }
const EMPTY = { marker: undefined, content: undefined, wasRestored: undefined }
const NEW = { type: 'missing', level: LEVEL, denial: undefined } as const
const STRONG = { ...EMPTY, type: 'strong', level: LEVEL, isRoot: true, hasAuth: false, history: 'unused' } as const
const USED = { ...STRONG, history: 'used' } as const
const WIDE = { ...EMPTY, type: 'wide' } as const
const MERGE = { isBegun: false, round: 2, generation: 5n }
const AVAILABLE = { ...EMPTY, type: 'available', isLinked: false, silence: undefined, merge: MERGE } as const
const [wide, available] = [{ kind: 'wide' }, { kind: 'available' }] as const

const PLANS: readonly (readonly [Partial<SpaceRequest>, Destination, RegExp])[] = [
  [{ bumpRevision: 9 }, NEW, /^revisions creates$/],
  [{}, { ...NEW, level: OLDER }, /^values creates: the upgrade .* skein upgrade finish$/],
  [wide, NEW, /^values creates$/],
  [available, NEW, /^merge creates: 0 0 undefined$/],
  [available, { ...NEW, level: OLDER }, /^values creates: a server is older .* is not restored/],
  [available, { ...NEW, level: { ...OLDER, supported: 0 } }, /^refused unimplemented: .* level 2 .* skein status$/],
  [{ name: '-' }, NEW, /^refused invalid-request: "-" is no name .* 63/],
  [{}, { ...NEW, denial: failure('permission-denied', 'no') }, /^refused permission-denied/],
  [{}, { type: 'other-kind', kind: 'wide' }, /^refused space-kind: .* is sharded, .* is strong . Choose/],
  [wide, { type: 'other-kind', kind: 'available' }, /^refused space-kind: .* is available, .* is sharded/],
  [{ ...wide, bumpRevision: 1 }, NEW, /^refused usage: --bump-revision is for strong spaces/],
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
  [{}, { ...STRONG, level: OLDER }, /^values: the upgrade/],
  [{}, { ...STRONG, isRoot: false }, /^values: only its user root .* does not exist yet/],
  [{ hasAuth: true }, USED, /^values: the space has been used before/],
  [{ bumpRevision: 1 }, USED, /^refused usage: .* because the space has been used before/],
  [{}, { ...USED, marker: 'ab', content: '7 keys' }, /^values resumes: /],
  [{ hasAuth: true }, { ...USED, marker: 'cd' }, /^refused already-exists: .* another backup/],
  [{ bumpRevision: 1 }, { ...USED, content: '7 keys' }, /^in-use already-exists: the space orders has 7 keys/],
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
  [available, { ...AVAILABLE, merge: undefined }, /^values: a server is older/],
]

test('a restore writes only to a space that is new, empty, or partly restored from the same backup', () => {
  for (const [request, destination, expected] of PLANS) assert.match(describe(planOf(request, destination)), expected)
})

test('a queue is restored only where its options are enforced', () => {
  const needs = { limitedQueue: 'lacksFlowControl', orderedQueue: 'lacksJobOrder', packedQueue: 'lacksJobPacking' }
  for (const [queue, needed] of Object.entries(needs))
    for (const lacking of Object.values(needs)) {
      const level: ClusterLevel = { ...LEVEL, [lacking]: true }
      const request = { [queue]: 'mails' }
      const expected =
        lacking === needed ? /^refused unimplemented: the queue "mails" .* skein upgrade finish$/ : /^revisions/
      for (const destination of [NEW, STRONG, { type: 'closed', backup: 'none' } as const])
        assert.match(describe(planOf(request, { ...destination, level })), expected)
      assert.equal(decide(request, { ...USED, content: '7 keys', level }), 'in-use')
      assert.equal(decide({ ...request, name: '-' }, { ...NEW, level }), 'invalid-request')
    }
})
