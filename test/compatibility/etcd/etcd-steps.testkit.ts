/**
 * fast-check generators of call sequences on keys, leases, watches, users and roles. Few names and passwords are used,
 * so that calls often collide.
 */
import fc from 'fast-check'
import { utf8 } from '../../../src/platform/base/index.ts'
import { PUT_DEFAULTS, RANGE_DEFAULTS } from '../../../src/protocol/etcd/index.ts'
import type { Plain } from './etcd-proto.ts'
import type { EtcdCall, Caller } from './etcd-side.testkit.ts'
import type { Operation } from '../../support/mvcc-operations.testkit.ts'
import { drawnRevision, etcdOperation, KEYS, LEASES, rangeEnd } from '../../support/mvcc-operations.testkit.ts'

export type WatchStep = {
  readonly type: 'watch'
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
  /** Either 0, or an offset that `placedRevision` turns into a revision. */
  readonly startRevision: number
  readonly prevKv: boolean
  readonly filters: readonly number[]
}

export type Step = { readonly who: Caller } & (
  | { readonly type: 'operation'; readonly operation: Operation }
  | { readonly type: 'question'; readonly question: EtcdCall }
  | WatchStep
  /** Cancels the user's open watch with the index `place`. */
  | { readonly type: 'cancel'; readonly place: number }
)

export type Sequence = { readonly isAuthEnabled: boolean; readonly steps: readonly Step[] }

const name = fc.constantFrom('root', 'ann', 'ann', 'bob', 'bob', 'eve', '')
const role = fc.constantFrom('root', 'keeper', 'keeper', 'reader', 'reader', 'nothing', '')
const password = fc.constantFrom('one', 'one', 'two', '')
const key = fc.oneof({ weight: 9, arbitrary: fc.constantFrom(...KEYS) }, fc.constant(utf8('')))
/**
 * No two ranges share a start key: if such a permission is granted again, etcd may keep the old one while Skein
 * replaces it.
 */
const RANGES: readonly (readonly [key: string, rangeEnd: string])[] = [
  ['a', 'b'],
  ['b', ''],
  ['aa', 'ab'],
  ['ab', 'c'],
  ['c', '\0'],
  ['\0', '\0'],
  ['\0\0', ''],
  ['', ''],
  ['a\0', 'a'],
]
const permission = fc
  .record({ permType: fc.constantFrom(0, 1, 2, 2), range: fc.constantFrom(...RANGES) })
  .map(({ permType, range: [first, end] }) => ({ permType, key: Buffer.from(first), rangeEnd: Buffer.from(end) }))

const ask = (service: EtcdCall['service'], method: string, request: fc.Arbitrary<Plain>): fc.Arbitrary<EtcdCall> =>
  request.map((drawn) => ({ service, method, request: drawn }))
const nothing = fc.constant({})
const leaseId = fc.constantFrom(...LEASES, 99n).map(String)

const login = ask('Auth', 'Authenticate', fc.record({ name, password }))
const authCall: fc.Arbitrary<EtcdCall> = fc.oneof(
  { weight: 3, arbitrary: login },
  ask('Auth', 'AuthEnable', nothing),
  ask('Auth', 'AuthDisable', nothing),
  // root always has a password, because the test must be able to authenticate as root.
  ask('Auth', 'UserAdd', fc.record({ name, password })),
  ask('Auth', 'UserAdd', fc.constant({ name: 'bob', options: { noPassword: true } })),
  ask('Auth', 'UserGet', fc.record({ name })),
  ask('Auth', 'UserList', nothing),
  ask('Auth', 'UserDelete', fc.record({ name })),
  ask('Auth', 'UserChangePassword', fc.record({ name, password })),
  { weight: 2, arbitrary: ask('Auth', 'UserGrantRole', fc.record({ user: name, role })) },
  ask('Auth', 'UserRevokeRole', fc.record({ name, role })),
  ask('Auth', 'RoleAdd', fc.record({ name: role })),
  ask('Auth', 'RoleGet', fc.record({ role })),
  ask('Auth', 'RoleList', nothing),
  ask('Auth', 'RoleDelete', fc.record({ role })),
  { weight: 3, arbitrary: ask('Auth', 'RoleGrantPermission', fc.record({ name: role, perm: permission })) },
  ask('Auth', 'RoleGrantPermission', fc.record({ name: role })),
  {
    weight: 2,
    arbitrary: ask(
      'Auth',
      'RoleRevokePermission',
      fc
        .record({ role, perm: permission })
        .map(({ role: name, perm }) => ({ role: name, key: perm.key, rangeEnd: perm.rangeEnd })),
    ),
  },
)

const leaseCall: fc.Arbitrary<EtcdCall> = fc.oneof(
  { weight: 3, arbitrary: ask('Lease', 'LeaseTimeToLive', fc.record({ ID: leaseId, keys: fc.boolean() })) },
  { weight: 2, arbitrary: ask('Lease', 'LeaseKeepAlive', fc.record({ ID: leaseId })) },
  ask('Lease', 'LeaseLeases', nothing),
  ask('Lease', 'LeaseGrant', fc.record({ ID: leaseId, TTL: fc.constantFrom('9000000001', '9000000000') })),
)

const watch: fc.Arbitrary<WatchStep> = fc.record({
  type: fc.constant('watch' as const),
  key,
  rangeEnd,
  startRevision: fc.oneof({ weight: 2, arbitrary: fc.constant(0) }, drawnRevision),
  prevKv: fc.boolean(),
  filters: fc.constantFrom([], [], [], [0], [1], [0, 1]),
})

/** The caller matters only with auth enabled. It is mostly a user with permissions. */
const who: fc.Arbitrary<Caller> = fc.oneof(
  { weight: 8, arbitrary: fc.constant('root' as const) },
  { weight: 8, arbitrary: fc.constant('ann' as const) },
  { weight: 3, arbitrary: fc.constant('bob' as const) },
  fc.constant('nobody' as const),
  fc.constant('forger' as const),
)

const asked = (question: fc.Arbitrary<EtcdCall>): fc.Arbitrary<Step> =>
  fc.record({ who, type: fc.constant('question' as const), question })

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 20, arbitrary: fc.record({ who, type: fc.constant('operation' as const), operation: etcdOperation }) },
  { weight: 6, arbitrary: asked(authCall) },
  { weight: 4, arbitrary: asked(leaseCall) },
  {
    weight: 3,
    arbitrary: fc.record({ who, watch }).map(({ who: user, watch: drawn }) => Object.assign({ who: user }, drawn)),
  },
  { weight: 1, arbitrary: fc.record({ who, type: fc.constant('cancel' as const), place: fc.nat(3) }) },
)

export function sequences(maxSteps: number): fc.Arbitrary<Sequence> {
  return fc.record({
    isAuthEnabled: fc.boolean(),
    steps: fc.array(step, { minLength: 1, maxLength: maxSteps, size: 'max' }),
  })
}

const auth = (method: string, request: Plain): EtcdCall => ({ service: 'Auth', method, request })
const grant = (role: string, permType: number, key: string, end: string): EtcdCall =>
  auth('RoleGrantPermission', { name: role, perm: { permType, key: Buffer.from(key), rangeEnd: Buffer.from(end) } })

/** Creates users with different permissions, enables auth and authenticates each user. */
export const AUTH_SETUP: readonly EtcdCall[] = [
  auth('UserAdd', { name: 'root', password: 'one' }),
  auth('UserGrantRole', { user: 'root', role: 'root' }),
  auth('UserAdd', { name: 'ann', password: 'one' }),
  auth('UserAdd', { name: 'bob', password: 'two' }),
  auth('RoleAdd', { name: 'keeper' }),
  auth('RoleAdd', { name: 'reader' }),
  grant('keeper', 2, 'a', 'b'),
  grant('keeper', 1, 'b', ''),
  grant('reader', 0, '\0', '\0'),
  auth('UserGrantRole', { user: 'ann', role: 'keeper' }),
  auth('UserGrantRole', { user: 'bob', role: 'reader' }),
  auth('AuthEnable', {}),
  auth('Authenticate', { name: 'root', password: 'one' }),
  auth('Authenticate', { name: 'ann', password: 'one' }),
  auth('Authenticate', { name: 'bob', password: 'two' }),
]

const by = (user: Caller, question: EtcdCall): Step => ({ who: user, type: 'question', question })
const watching = { type: 'watch', key: utf8('a'), rangeEnd: utf8('b'), prevKv: false, filters: [] } as const
const emptyTxn: Operation = { type: 'txn', request: { compare: [], success: [], failure: [] } }

/** Calls that random sequences rarely produce. Every run starts with them, so that they are always compared. */
export const RARE: Sequence = {
  isAuthEnabled: true,
  steps: [
    { who: 'nobody', type: 'operation', operation: emptyTxn },
    by('ann', auth('UserGet', { name: 'ann' })),
    by('nobody', auth('UserGet', { name: '' })),
    by('ann', auth('RoleGet', { role: 'keeper' })),
    by('root', grant('keeper', 0, '', '')),
    { who: 'ann', ...watching, startRevision: -1 },
    { who: 'ann', ...watching, startRevision: 0 },
    { who: 'root', type: 'operation', operation: { type: 'compact', request: { revision: 1_000, physical: true } } },
    // A user without read permission must not learn that the revision is compacted.
    {
      who: 'ann',
      type: 'operation',
      operation: { type: 'range', request: { ...RANGE_DEFAULTS, key: utf8('c'), revision: 1 } },
    },
    // This watch starts in the past, and Skein usually cancels it before etcd has delivered any event.
    { who: 'root', type: 'operation', operation: { type: 'put', request: { ...PUT_DEFAULTS, key: utf8('a') } } },
    { who: 'ann', ...watching, startRevision: 1_000 },
    by('root', auth('RoleRevokePermission', { role: 'keeper', key: Buffer.from('a'), rangeEnd: Buffer.from('b') })),
    // These calls give Skein time to cancel the watch before the test checks it.
    by('root', auth('RoleGet', { role: 'keeper' })),
    by('root', auth('UserList', {})),
  ],
}
