/** The RPCs that grant and list permissions on a space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, ok, type Result } from '../../platform/base/index.ts'
import { permissionToNumber, type SpacePermission } from '../../protocol/wire/index.ts'
import { createSpacePermissions, type SpacePermissionsContext } from './permissions.ts'

const SPACES = [
  { name: 'plain', number: 2 },
  { name: 'carts', number: 3, kind: 'available' },
  // A sharded space's permissions are stored under its first shard's number.
  { name: 'users.5', number: 5, part: { first: 4 } },
]
const [READ, WRITE] = [permissionToNumber('read'), permissionToNumber('write')]
const NO_LEADER = failure('no-leader', 'no leader')

/** A fake home group that applies permission changes at once, unless `fails` says otherwise. */
function open(fails: { reading?: boolean; changing?: boolean } = {}) {
  const permissions = new Map<number, Map<string, SpacePermission>>()
  const asked: string[] = []
  const { allow, users } = createSpacePermissions({
    home: {
      spaces: () => SPACES,
      permissionsIn: (number: number) => permissions.get(number) ?? new Map(),
      linearizable(_deadlineMs: number, done: (fresh: Result<void>) => void) {
        asked.push('newest')
        done(fails.reading === true ? err(NO_LEADER) : ok())
      },
    },
    limit: (deadlineMs: number) => deadlineMs,
    change(
      one: { number: number; user: string; right: SpacePermission | undefined },
      _session: unknown,
      _deadlineMs: number,
      done: (changed: Result<void>) => void,
    ) {
      asked.push('change')
      if (fails.changing === true) return done(err(NO_LEADER))
      const users = permissions.get(one.number) ?? new Map<string, SpacePermission>()
      if (one.right === undefined) users.delete(one.user)
      else users.set(one.user, one.right)
      permissions.set(one.number, users)
      return done(ok())
    },
  } as unknown as SpacePermissionsContext)
  /** Returns the users with their permissions, or the error code. Each call must complete once. */
  const told = (call: (done: (result: Result<readonly { name: string; right: number }[]>) => void) => void): string => {
    const answers: string[] = []
    call((result) =>
      answers.push(result.ok ? result.value.map(({ name, right }) => `${name} ${right}`).join() : result.error.code),
    )
    assert.equal(answers.length, 1)
    return answers[0] as string
  }
  return {
    asked,
    allow: (name: string, user: string, right: number) =>
      told((done) => allow({ name, user, right }, undefined, 0, done)),
    users: (name: string, serializable = false) => told((done) => users({ name, serializable }, 0, done)),
  }
}

test('a permission applies to the named space, and responses list users sorted by name', () => {
  const { allow, users } = open()
  assert.equal(allow('carts', 'bob', READ), `bob ${READ}`)
  assert.equal(allow('carts', 'ann', WRITE), `ann ${WRITE},bob ${READ}`)
  assert.equal(allow('users', 'eve', READ), `eve ${READ}`)
  assert.equal(allow('carts', 'bob', 0), `ann ${WRITE}`)
  assert.deepEqual([users('carts'), users('users')], [`ann ${WRITE}`, `eve ${READ}`])
})

test('permission calls reject default and unknown spaces', () => {
  const { asked, allow, users } = open()
  for (const [name, code] of [
    ['default', 'space-kind'],
    ['other', 'space-unknown'],
    ['users.5', 'space-unknown'],
  ] as const)
    assert.deepEqual([allow(name, 'ann', READ), users(name), users(name, true)], [code, code, code], name)
  assert.equal(allow('carts', 'ann', 99), 'invalid-request')
  assert.ok(!asked.includes('change'))
})

test('only serializable listings may be stale, and failed calls change nothing', () => {
  const reading = open({ reading: true })
  assert.deepEqual([reading.users('carts', true), reading.asked], ['', []])
  assert.deepEqual([reading.users('carts'), reading.allow('carts', 'ann', READ)], ['no-leader', 'no-leader'])
  const changing = open({ changing: true })
  assert.deepEqual([changing.allow('carts', 'ann', READ), changing.users('carts')], ['no-leader', ''])
})
