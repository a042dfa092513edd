import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../platform/base/index.ts'
import { checkIndexDefinition } from '../../../protocol/wire/index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { lower, withDefault } from './field-options.ts'
import { startsWith } from './operators.ts'
import { keysOf } from './tickets.testkit.ts'

type User = { email: string; role?: string | null; tags?: string[] }

test('a field has one spelling', () => {
  assert.equal(lower(withDefault('a.b', 'X]')), '[lower]a.b[default="X]"]')
  assert.equal(withDefault(lower('a.b'), 'X]'), '[lower]a.b[default="X]"]')
  for (const field of [
    'a[default=1.0]',
    'a[default=null]',
    'a[default={}]',
    'a[][default=1]',
    '[lower][lower]a',
    'a[x]',
  ])
    assert.match(
      checkIndexDefinition({ prefix: utf8('t/'), fields: [field] }) ?? '',
      /an indexed field is a path/,
      field,
    )
  assert.match(checkIndexDefinition({ prefix: utf8('t/'), fields: ['a', lower('a')] }) ?? '', /each field once/)
  for (const value of [Number.NaN, null, {}, 'x'.repeat(199)])
    assert.throws(() => withDefault('a', value as string), { code: 'invalid-request' })
  assert.throws(() => withDefault('tags[]', 'x'), /a missing array is empty/)
  assert.throws(() => lower(''), { code: 'invalid-request' })
})

clusterTest('servers apply lower and defaults, and conditions are folded', async ({ clients: [ann] }) => {
  const users = ann.with<User>({ prefix: 'u/' })
  await users.put('1', { email: 'Zoe@Example.com', tags: ['Red', 'RED'] })
  await users.put('2', { email: 'ann@example.com', role: null })
  await users.put('3', { email: 'Émile@example.com', role: 'admin' })
  const byEmail = users.index([lower('email')])
  assert.equal(keysOf(await byEmail.where().page()), '2,1,3')
  assert.equal(keysOf(await byEmail.where({ email: 'zOE@example.COM' }).page()), '1')
  assert.equal(keysOf(await byEmail.where({ email: 'émile@example.com' }).page()), '3')
  assert.equal(keysOf(await byEmail.where({ email: startsWith('AN') }).page()), '2')
  assert.equal(
    await users
      .index([lower('tags[]')])
      .where({ tags: 'reD' })
      .count(),
    1,
  )
  const byRole = users.index([lower(withDefault('role', 'Member'))])
  assert.equal(keysOf(await byRole.where({ role: 'member' }).page()), '1')
  assert.equal(keysOf(await byRole.where({ role: null }).page()), '2')
  // @ts-expect-error: a user has no such field.
  users.index([lower('mail')])
})
