/** Checks authorization after random user, role and permission changes against a per-key model. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, EMPTY, groupId, logIndex, spaceId, utf8, type Result } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { PERMISSION_TYPE, type Permission, type RequestOp, type TxnRequest } from '../../../protocol/etcd/index.ts'
import type { AuthChange } from '../../../protocol/wire/index.ts'
import { authorizeLeaseUse, authorizeRead, authorizeRoot, authorizeWrite } from './authorization.ts'
import { openAuth, type Auth } from './auth.ts'
import { openMemory } from '../../../storage/engine/memory.testkit.ts'

const NAMES = ['a', 'aa', 'ab', 'b', 'ba', 'c']
/** Probe keys: no range starts or ends between two neighbours, so each represents its interval. */
const POINTS = NAMES.flatMap((name) => [name, `${name}\0`])
const USERS = ['root', 'ann', 'bob']
const ROLES = ['root', 'clerk', 'guest']
const LEASE = 7n

type Keys = { readonly key: string; readonly end: string }
type Wanted = Keys & { readonly user: string; readonly right: 'read' | 'write'; readonly attached: readonly string[] }

const keys = { key: fc.constantFrom(...NAMES), end: fc.constantFrom('', '', '\0', ...NAMES) }
const bytesOf = ({ key, end }: Keys): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } => ({
  key: utf8(key),
  rangeEnd: utf8(end),
})
/** Whether a range in request notation contains the key. */
const has = ({ key, end }: Keys, point: string): boolean =>
  end === '' ? point === key : point >= key && (end === '\0' || point < end)

const change: fc.Arbitrary<AuthChange> = fc.record({
  type: fc.constantFrom<AuthChange['type']>(
    ...(['userAdd', 'userAdd', 'userDelete', 'userChangePassword', 'userRevokeRole', 'roleAdd', 'roleAdd'] as const),
    ...(['userGrantRole', 'userGrantRole', 'userGrantRole', 'enable', 'enable', 'disable', 'roleDelete'] as const),
    ...(['roleGrantPermission', 'roleGrantPermission', 'roleGrantPermission', 'roleRevokePermission'] as const),
  ),
  user: fc.constantFrom(...USERS),
  role: fc.constantFrom(...ROLES),
  passwordHash: fc.constant('x'),
  permission: fc
    .record({ ...keys, type: fc.constantFrom(...Object.values(PERMISSION_TYPE)) })
    .map(({ type, key, end }) => ({ type, key: utf8(key), rangeEnd: utf8(end) })),
})
const wanted: fc.Arbitrary<Wanted> = fc.record({
  ...keys,
  user: fc.constantFrom(...USERS),
  right: fc.constantFrom('read', 'write'),
  attached: fc.subarray(NAMES),
})

/** Reference model of users and roles, without merging or sorting ranges. */
class Model {
  readonly users = new Map<string, Set<string>>()
  readonly roles = new Map<string, Map<string, Permission>>()
  isEnabled = false

  /** Applies the change. Returns false if it must be rejected. */
  apply({ type, user = '', role = '', permission }: AuthChange): boolean {
    const own = this.users.get(user)
    const permissions = this.roles.get(role)
    const range = permission === undefined ? '' : `${permission.key.join()} to ${permission.rangeEnd.join()}`
    switch (type) {
      case 'enable':
        return (this.isEnabled ||= this.users.get('root')?.has('root') === true)
      case 'disable':
        this.isEnabled = false
        return true
      case 'userAdd':
        return own === undefined && this.users.set(user, new Set()).size > 0
      case 'userDelete':
        return !(this.isEnabled && user === 'root') && this.users.delete(user)
      case 'userGrantRole':
        return (role === 'root' || permissions !== undefined) && own?.add(role) !== undefined
      case 'userRevokeRole':
        return !(this.isEnabled && user === 'root' && role === 'root') && own?.delete(role) === true
      case 'roleAdd':
        return permissions === undefined && this.roles.set(role, new Map()).size > 0
      case 'roleDelete':
        if ((this.isEnabled && role === 'root') || !this.roles.delete(role)) return false
        for (const roles of this.users.values()) roles.delete(role)
        return true
      case 'roleGrantPermission': {
        if (permission === undefined || permissions === undefined) return false
        const { key, rangeEnd } = permission
        const isOpen = rangeEnd.length === 0 || (rangeEnd.length === 1 && rangeEnd[0] === 0)
        return (isOpen || compareBytes(key, rangeEnd) < 0) && permissions.set(range, permission).size > 0
      }
      case 'roleRevokePermission':
        return permissions?.delete(range) === true
      case 'userChangePassword':
        return own !== undefined
      case 'begin':
        return false
      default:
        return type satisfies never
    }
  }

  may(user: string, right: 'read' | 'write', asked: Keys): boolean {
    if (!this.isEnabled) return true
    const roles = this.users.get(user)
    if (roles === undefined || roles.has('root')) return roles !== undefined
    const permissions = Array.from(roles).flatMap((role) => Array.from(this.roles.get(role)?.values() ?? []))
    const isAllowed = (point: string): boolean =>
      permissions.some(({ type, key, rangeEnd }) => {
        const range = { key: new TextDecoder().decode(key), end: new TextDecoder().decode(rangeEnd) }
        return (type === PERMISSION_TYPE.readWrite || type === PERMISSION_TYPE[right]) && has(range, point)
      })
    const points = POINTS.filter((point) => has(asked, point))
    // An empty range is authorized by its start key.
    return (points.length === 0 ? [asked.key] : points).every(isAllowed)
  }
}

/** Checks authorization through every kind of request that names keys. */
function check(auth: Auth, model: Model, { user, right, attached, ...asked }: Wanted): void {
  const leases = {
    isAttached: (_lease: bigint, key: Uint8Array) => attached.includes(new TextDecoder().decode(key)),
    visitKeys(_lease: bigint, after: Uint8Array | undefined, most: number, visit: (key: Uint8Array) => void) {
      const left = attached.map(utf8).filter((key) => after === undefined || compareBytes(key, after) > 0)
      for (const key of left.sort(compareBytes).slice(0, most)) visit(key)
      return left.length > most
    },
  }
  const state = { auth, leases }
  const caller = { name: user, revision: auth.revision }
  const label = `${user} ${right} ${JSON.stringify(asked)} ${attached.join()}`
  const may = model.may(user, right, asked)
  const range = bytesOf(asked)
  const op = (right === 'read' ? { type: 'range', range } : { type: 'deleteRange', deleteRange: range }) as RequestOp
  const txn = (rest: Partial<TxnRequest>): TxnRequest => ({ compare: [], success: [], failure: [], ...rest })
  const inner: RequestOp = { type: 'txn', txn: txn({ success: [op] }) }
  const requests = [txn({ success: [op] }), txn({ failure: [op] }), txn({ success: [inner] })]
  if (right === 'read') {
    assert.equal(authorizeRead(state, caller, range) === undefined, may, label)
    requests.push(txn({ compare: [{ ...range, result: 0, target: 0, operand: undefined }] }))
  } else {
    const request = { ...range, prevKv: true }
    const both = may && model.may(user, 'read', asked)
    assert.equal(authorizeWrite(state, caller, { type: 'deleteRange', request }) === undefined, both, label)
  }
  for (const request of requests)
    assert.equal(authorizeWrite(state, caller, { type: 'txn', request }) === undefined, may, label)
  // A lease without keys needs no permission, but the caller must exist.
  const isKnown = !model.isEnabled || model.users.has(user)
  const ofLease = isKnown && attached.every((key) => model.may(user, right, { key, end: '' }))
  assert.equal(authorizeLeaseUse(state, caller, LEASE, right) === undefined, ofLease, label)
  const put = { key: range.key, value: EMPTY, lease: LEASE, prevKv: false, ignoreValue: false, ignoreLease: false }
  const mayPut = [asked.key, ...attached].every((key) => model.may(user, 'write', { key, end: '' }))
  assert.equal(authorizeWrite(state, caller, { type: 'put', request: put }) === undefined, mayPut, label)
  const isRoot = !model.isEnabled || model.users.get(user)?.has('root') === true
  assert.equal(authorizeRoot(auth, caller) === undefined, isRoot, label)
  // A caller authenticated before the last auth change must be rejected as stale.
  const earlier = authorizeRead(state, { ...caller, revision: auth.revision - 1 }, range)
  assert.equal(earlier?.code, model.isEnabled ? 'authentication-failed' : undefined)
}

/** Setup without which few runs would reach users whose permissions matter. */
const BEGINNING: readonly (readonly [AuthChange, readonly Wanted[]])[] = [
  [{ type: 'userAdd', user: 'root' }, []],
  [{ type: 'userGrantRole', user: 'root', role: 'root' }, []],
  [{ type: 'userAdd', user: 'ann' }, []],
  [{ type: 'userAdd', user: 'bob' }, []],
  [{ type: 'roleAdd', role: 'clerk' }, []],
  [{ type: 'roleAdd', role: 'guest' }, []],
  [{ type: 'userGrantRole', user: 'ann', role: 'clerk' }, []],
  [{ type: 'userGrantRole', user: 'ann', role: 'guest' }, []],
  [{ type: 'userGrantRole', user: 'bob', role: 'guest' }, []],
  [{ type: 'enable' }, []],
]

test('a user may do exactly what all roles together allow, at every moment and after a restart', () => {
  const engine = openMemory()
  let [space, index] = [0, 0]
  const round = fc.tuple(change, fc.array(wanted, { minLength: 1, maxLength: 4 }))
  fc.assert(
    fc.property(fc.array(round, { minLength: 10, maxLength: 60 }), (rounds) => {
      const home = spaceId(++space)
      const model = new Model()
      const auth = openAuth(engine, home)
      for (const [one, questions] of [...BEGINNING, ...rounds]) {
        const before = { changes: auth.changes, state: `${auth.revision} ${auth.isEnabled}` }
        const results: Result<void>[] = []
        engine.applyBatch(groupId(1), logIndex(++index), (writer) => void results.push(auth.apply(one, writer)))
        const isMade = model.apply(one)
        assert.equal(results[0]?.ok, isMade, JSON.stringify(one))
        // Ongoing reads are re-authorized whenever the change counter moves.
        const hasChanged = before.state !== `${auth.revision} ${auth.isEnabled}`
        assert.equal(auth.changes > before.changes, hasChanged)
        assert.ok(isMade || !hasChanged)
        for (const question of questions) check(auth, model, question)
      }
      const again = openAuth(engine, home)
      assert.deepEqual([again.isEnabled, again.revision], [auth.isEnabled, auth.revision])
      for (const [user, roles] of model.users) assert.deepEqual(new Set(again.user(user)?.roles), roles)
      assert.deepEqual(
        [again.userNames(), again.roleNames()],
        [[...model.users.keys()].sort(), [...model.roles.keys()].sort()],
      )
      for (const [, questions] of rounds) for (const question of questions) check(again, model, question)
    }),
    { seed: SEED, numRuns: 100 },
  )
})
