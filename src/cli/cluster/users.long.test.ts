/** Tests passwords piped to `skein user`, and how permissions are printed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import bcrypt from 'bcryptjs'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { Skein } from '../../index.ts'
import { skein } from '../cli.testkit.ts'

test('a missing password neither creates nor changes a user', async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(async () => {
    client.close()
    await cluster.close()
  })
  const user = async (words: string, input: string): Promise<readonly [number | null, string]> => {
    const { code, stderr } = await skein(['user', ...words.split(' '), '--endpoints', cluster.endpoints.join()], {
      input,
    })
    return [code, stderr]
  }
  for (const input of ['', '\n', '\r\nsecret\r\n']) {
    const [code, said] = await user('add ann', input)
    assert.equal(code, 1)
    assert.match(said, /no password for ann\n.*--no-password/)
  }
  assert.deepEqual(await client.users.list(), [])
  assert.equal((await user('add ann --no-password', ''))[0], 0)
  // Windows writes a byte-order mark and CRLF.
  assert.equal((await user('add eve', '\uFEFFsecret\r\n'))[0], 0)
  assert.equal((await user('password eve', ''))[0], 1)
  assert.match((await user('add bob', 'x'.repeat(73)))[1], /bcrypt: password length exceeds 72 bytes/)
  // Users that earlier versions created with such long passwords must keep working.
  const long = 'x'.repeat(80)
  await client.users.add('old', { hash: bcrypt.hashSync(long, 4) })
  await client.users.add('root', 'secret')
  await client.users.grant('root', 'root')
  await client.users.enable()
  assert.notEqual(await client.users.login('eve', 'secret'), '')
  assert.notEqual(await client.users.login('old', long), '')
})

test('permissions are described in words, including one for all keys', async (t) => {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  const role = async (...words: readonly string[]): Promise<string> =>
    (await skein(['role', ...words, '--endpoints', cluster.endpoints.join()])).stdout
  await role('add', 'shop')
  assert.equal(await role('allow', 'shop', 'readwrite', '', '--prefix'), 'shop may read and write every key.\n')
  assert.equal(await role('show', 'shop'), 'readwrite every key\n')
  await role('add', 'desk')
  assert.equal(
    await role('allow', 'desk', 'read', 'orders/', '--prefix'),
    'desk may read every key that begins with orders/.\n',
  )
  assert.equal(await role('allow', 'desk', 'write', 'a', 'c'), 'desk may write a to c.\n')
})
