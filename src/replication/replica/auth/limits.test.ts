/** Limits on users and roles, the auth revision, and access to available spaces. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, logIndex, spaceId, utf8, type Result } from '../../../platform/base/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import { openMemory } from '../../../storage/engine/memory.testkit.ts'
import { PERMISSION_TYPE, type Permission } from '../../../protocol/etcd/index.ts'
import { MAX_KEY_BYTES } from '../../../storage/mvcc/index.ts'
import type { AuthChange, SpacePermission } from '../../../protocol/wire/index.ts'
import { authorizeRoot, authorizeValues } from './authorization.ts'
import { openAuth, type Auth } from './auth.ts'

const HOME = spaceId(1)

/** Makes changes one after the other, and returns what became of each. */
function changer(engine: Engine): (auth: Auth, change: AuthChange) => Result<void> {
  let index = 0
  return (auth, change) => {
    const results: Result<void>[] = []
    engine.applyBatch(groupId(1), logIndex(++index), (writer) => void results.push(auth.apply(change, writer)))
    return results[0] as Result<void>
  }
}

const codeIn = (result: Result<void>): string => (result.ok ? 'ok' : result.error.code)
const keys = (first: string, last = ''): Permission => ({
  type: PERMISSION_TYPE.read,
  key: utf8(first.padEnd(MAX_KEY_BYTES, '.')),
  rangeEnd: utf8(last === '' ? '' : last.padEnd(MAX_KEY_BYTES, '.')),
})

test('the total size limit for users and roles is unaffected by earlier changes and removals', () => {
  const engine = openMemory()
  const change = changer(engine)
  let auth = openAuth(engine, HOME)
  const tell = (one: AuthChange): void => assert.equal(codeIn(change(auth, one)), 'ok', JSON.stringify(one.type))
  /** Creates roles with maximum-length keys until the size limit is reached. Returns their number. */
  const fill = (): number => {
    for (let count = 0; ; count++) {
      tell({ type: 'roleAdd', role: `r${count}` })
      const granted = change(auth, { type: 'roleGrantPermission', role: `r${count}`, permission: keys('a', 'b') })
      if (granted.ok) continue
      assert.equal(granted.error.code, 'invalid-request')
      return count
    }
  }
  const most = fill()
  assert.ok(most * 2 * MAX_KEY_BYTES > 4_000_000 && most * 2 * MAX_KEY_BYTES < 4_194_304, `${most} roles`)

  auth = openAuth(engine, HOME)
  const role = `r${most}`
  assert.equal(
    codeIn(change(auth, { type: 'roleGrantPermission', role, permission: keys('a', 'b') })),
    'invalid-request',
  )
  for (let i = 0; i <= most; i++) tell({ type: 'roleDelete', role: `r${i}` })

  const name = 'n'.repeat(256)
  for (let i = 0; i < 40; i++) {
    tell({ type: 'userAdd', user: name, passwordHash: 'x' })
    tell({ type: 'roleAdd', role: name })
    tell({ type: 'roleAdd', role: 'other' })
    tell({ type: 'userGrantRole', user: name, role: name })
    tell({ type: 'userGrantRole', user: name, role: 'other' })
    tell({ type: 'userChangePassword', user: name, passwordHash: 'y'.repeat(200) })
    for (const first of ['a', 'b', 'c']) tell({ type: 'roleGrantPermission', role: name, permission: keys(first, 'z') })
    tell({ type: 'roleRevokePermission', role: name, permission: keys('a', 'z') })
    tell({ type: 'userRevokeRole', user: name, role: 'other' })
    tell({ type: 'roleDelete', role: 'other' })
    tell({ type: 'roleDelete', role: name })
    tell({ type: 'userDelete', user: name })
  }
  assert.equal(fill(), most)
})

test('names, keys and passwords are accepted up to their limits, and a passwordless user never gets one', () => {
  const engine = openMemory()
  const [auth, change] = [openAuth(engine, HOME), changer(engine)]
  const tell = (one: AuthChange): string => codeIn(change(auth, one))
  for (const [length, code] of [
    [0, 'authentication-failed invalid-request'],
    [256, 'ok ok'],
    [257, 'invalid-request invalid-request'],
  ] as const) {
    const name = 'ä'.repeat(Math.floor(length / 2)) + 'n'.repeat(length % 2)
    assert.equal(`${tell({ type: 'userAdd', user: name })} ${tell({ type: 'roleAdd', role: name })}`, code, `${length}`)
  }
  tell({ type: 'roleAdd', role: 'clerk' })
  const long = { ...keys('a'), key: utf8('a'.repeat(MAX_KEY_BYTES + 1)) }
  assert.equal(tell({ type: 'roleGrantPermission', role: 'clerk', permission: long }), 'invalid-request')
  for (const range of [keys('b', 'd'), keys('a', 'z'), keys('b', 'c'), keys('a', 'b')])
    assert.equal(tell({ type: 'roleGrantPermission', role: 'clerk', permission: range }), 'ok')
  const order = auth
    .role('clerk')
    ?.permissions.map(({ key, rangeEnd }) => String.fromCharCode(key[0] ?? 0, rangeEnd[0] ?? 0))
  assert.deepEqual(order, ['ab', 'az', 'bc', 'bd'])

  for (const [user, passwordHash] of [
    ['ann', 'old'],
    ['bob', ''],
  ] as const) {
    tell({ type: 'userAdd', user, passwordHash })
    assert.equal(auth.user(user)?.passwordRevision, auth.revision)
    tell({ type: 'userChangePassword', user, passwordHash: 'new' })
    // The password revision identifies auth tokens issued before the change.
    const changed = [passwordHash === '' ? '' : 'new', auth.revision]
    assert.deepEqual([auth.user(user)?.passwordHash, auth.user(user)?.passwordRevision], changed)
  }
})

test('every auth change except enabling bumps the auth revision', () => {
  const engine = openMemory()
  const [auth, change] = [openAuth(engine, HOME), changer(engine)]
  const grown = (one: AuthChange): number => {
    const before = auth.revision
    assert.equal(codeIn(change(auth, one)), 'ok')
    return auth.revision - before
  }
  const steps: readonly (readonly [AuthChange, number])[] = [
    [{ type: 'userAdd', user: 'root', passwordHash: 'x' }, 1],
    [{ type: 'userGrantRole', user: 'root', role: 'root' }, 1],
    [{ type: 'userGrantRole', user: 'root', role: 'root' }, 0],
    // As in etcd, enabling auth keeps the revision, so that existing tokens stay valid.
    [{ type: 'enable' }, 0],
    [{ type: 'enable' }, 0],
    [{ type: 'disable' }, 1],
    [{ type: 'disable' }, 0],
  ]
  for (const [one, by] of steps) assert.equal(grown(one), by, one.type)
})

test('an available space can be used by root, and by others as the catalogue says', () => {
  const engine = openMemory()
  const [auth, change] = [openAuth(engine, HOME), changer(engine)]
  const permissions = new Map<string, SpacePermission>([
    ['reader', 'read'],
    ['writer', 'write'],
    ['both', 'readwrite'],
    ['gone', 'readwrite'],
  ])
  const may = (name: string | undefined, revision = auth.revision): string =>
    (['read', 'write', 'any'] as const)
      .filter((wanted) => {
        const caller = name === undefined ? undefined : { name, revision }
        return authorizeValues(auth, caller, { name: 'carts', permissions }, wanted) === undefined
      })
      .join(' ')
  assert.equal(may(undefined), 'read write any')
  assert.equal(authorizeRoot(auth, undefined), undefined)
  for (const user of ['root', 'reader', 'writer', 'both', 'other'])
    change(auth, { type: 'userAdd', user, passwordHash: 'x' })
  change(auth, { type: 'userGrantRole', user: 'root', role: 'root' })
  change(auth, { type: 'enable' })
  const seen = ['root', 'both', 'reader', 'writer', 'other', 'gone', undefined].map((name) => may(name))
  assert.deepEqual(seen, ['read write any', 'read write any', 'read any', 'write any', '', '', ''])
  assert.equal(may('both', auth.revision - 1), '', 'users have changed since the caller was recognised')
  for (const caller of [undefined, { name: '', revision: auth.revision }])
    assert.equal(authorizeRoot(auth, caller)?.code, 'authentication-failed')
})
