import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { codecs } from '../../client/index.ts'
import { skein, statusWith, temporaryDirectory } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'
import { saveSpaceFiles } from './space-files.testkit.ts'

test('a space is restored from its file, and all spaces from a directory', async (t) => {
  const cluster = await startCluster(3)
  const directory = temporaryDirectory()
  t.after(async () => {
    await cluster.close()
    await directory.remove()
  })
  const at = ['--endpoints', cluster.endpoints.join(',')]
  const run = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await skein([...args, ...at])
    assert.equal(code, 0, stderr)
    return stdout
  }
  await withWorld(async (connect) => {
    const client = connect({ endpoints: cluster.endpoints })
    await client.spaces.create('orders')
    await client.spaces.create('carts')
    const orders = client.space('orders')
    const lease = await orders.grantLease(600)
    const odd = Uint8Array.of(0, 1, 0, 0, 255)
    await orders.put(odd, 'first')
    await orders.put(odd, 'second', { lease })
    const { op } = orders.with({ codec: codecs.text })
    await orders.writeMany(Array.from({ length: 700 }, (_, i) => op.put(`key${i}`, `${i}`)))
    await orders.delete('key7')
    await client.space('carts').put('cart', '1')
    await client.put('of default', '1')
    const all = async (): Promise<readonly unknown[]> => {
      const { kvs } = await client.space('orders').range({ prefix: '' })
      return kvs.map(({ key, value, lease: held }) => [key, value, held])
    }
    const before = await all()
    assert.equal(before.length, 700)

    await statusWith(/Besides default there are 2 spaces; 2 can be written\./, at)
    const file = join(directory.path, 'orders.one')
    await run('backup', 'create', file, '--space', 'orders')
    const everything = join(directory.path, 'all')
    await saveSpaceFiles(everything, ['default', 'carts', 'orders'], at)

    const occupied = await skein(['restore', file, '--space', 'orders', ...at])
    assert.match(occupied.stderr, /has 700 keys already/)
    await run('space', 'delete', 'orders', '--yes')
    assert.match(
      await run('restore', file, '--space', 'orders', '--replicas', '2', '--dry-run'),
      /^orders would get 700 keys from .*, with their revisions, as a new strong space with 2 replicas\n/,
    )
    const planned = (await run('restore', everything, '--all-spaces', '--dry-run', '--json')).trim().split('\n')
    assert.deepEqual(
      planned.map((line) => (JSON.parse(line) as { readonly path: string }).path),
      ['in-use', 'revisions'],
    )
    assert.equal((await skein(['restore', file, '--space', 'carts', '--dry-run', ...at])).code, 1)
    assert.equal((await skein(['restore', everything, '--whole-cluster', '--dry-run', ...at])).code, 1)
    const local = await skein(['restore', everything, '--up-data', join(directory.path, 'local'), '--dry-run'])
    assert.match(local.stdout, /would be made: 5 servers of a new cluster, with 1 key in default/)
    assert.deepEqual(readdirSync(directory.path).toSorted(), ['all', 'orders.one'])
    assert.equal((await client.spaces.list()).length, 2)
    await run('restore', file, '--space', 'orders', '--replicas', '2')
    assert.deepEqual(await all(), before)
    assert.equal((await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas.length, 2)

    await run('space', 'delete', 'orders', '--yes')
    await run('space', 'delete', 'carts', '--yes')
    await run('restore', everything, '--all-spaces')
    assert.deepEqual(await all(), before)
    assert.equal(await run('get', 'cart', '--space', 'carts'), 'cart\n1\n')

    // The last restore was interrupted in `orders`, and `carts` is already in use.
    const { sha256 } = JSON.parse(
      (await skein(['backup', 'verify', join(everything, 'orders.skein'), '--json'])).stdout,
    ) as {
      readonly sha256: string
    }
    for (let i = 100; i < 300; i++) await client.space('orders').delete(`key${i}`)
    await client.space('orders').put('skein/restoring', sha256)
    await client.space('carts').put('cart', '2')
    const again = await run('restore', everything, '--all-spaces')
    assert.match(
      again,
      /carts stays as it is: the space carts has 1 key already\norders was restored in part.*\norders has 700 keys from/,
    )
    assert.deepEqual(await all(), before)
    assert.equal(await run('get', 'cart', '--space', 'carts'), 'cart\n2\n')
    await client.space('orders').put('skein/restoring', 'another')
    assert.match(
      (await skein(['restore', file, '--space', 'orders', ...at])).stderr,
      /is partly restored from another backup/,
    )

    // Half a space is saved with exit code 8, but replaces no file. Nor does a closed space stop the others.
    const half = join(directory.path, 'half.skein')
    assert.equal((await skein(['backup', 'create', half, '--space', 'orders', ...at])).code, 8)
    assert.equal((await skein(['restore', half, '--space', 'half', '--dry-run', ...at])).code, 1)
    await client.spaces.reserve('again')
    assert.equal((await skein(['backup', 'create', file, '--space', 'orders', '--force', ...at])).code, 1)
    const nightly = await skein(['backup', 'create', join(directory.path, 'nightly'), ...at])
    for (const name of ['again', 'orders'])
      assert.ok(nightly.stdout.includes(`Incomplete: the space ${name}`), nightly.stdout)
    assert.deepEqual([nightly.code, nightly.stdout.includes('carts')], [8, true])
    await run('space', 'delete', 'again', '--yes')
    await run('del', 'skein/restoring', '--space', 'orders')

    const asCluster = await skein(['restore', file, '--up-data', join(directory.path, 'again')])
    assert.match(asCluster.stderr, /is the backup of a single space/)
    const damaged = await skein(['restore', join(directory.path, 'nothing'), '--space', 'x', ...at])
    assert.match(damaged.stderr, /there is no file/)
  })
})

test('a space is restored with its users, roles, passwords and authentication', async (t) => {
  const cluster = await startCluster(1, { bcryptCost: 4 })
  const directory = temporaryDirectory()
  t.after(async () => {
    await cluster.close()
    await directory.remove()
  })
  const at = ['--endpoints', cluster.endpoints.join(',')]
  const file = join(directory.path, 'orders')
  const run = async (code: number, ...args: readonly string[]): Promise<string> => {
    const ended = await skein([...args, ...at])
    assert.equal(ended.code, code, ended.stderr)
    return ended.stdout
  }
  await withWorld(async (connect) => {
    const client = connect({ endpoints: cluster.endpoints })
    await client.spaces.create('orders')
    const { users } = client.space('orders')
    await client.space('orders').put('ann/1', 'one')
    await users.add('root', 'secret')
    await users.grant('root', 'root')
    await users.add('ann', 'pa55')
    await users.add('bob')
    await users.roles.add('keeper')
    await users.roles.allow('keeper', 'readwrite', { prefix: 'ann/' })
    await users.roles.allow('keeper', 'read', { key: 'z', rangeEnd: Uint8Array.of(0) })
    await users.grant('ann', 'keeper')
    await users.enable()
  })
  await run(0, 'backup', 'create', file, '--space', 'orders', '--user', 'root:secret')
  assert.match(await run(0, 'restore', file, '--space', 'again'), /^again has 1 key and 3 users from /)
  await withWorld(async (connect) => {
    const as = (username: string, password: string): ReturnType<typeof connect> =>
      connect({ endpoints: cluster.endpoints, auth: { username, password } }).space('again')
    const [root, ann] = [as('root', 'secret'), as('ann', 'pa55')]
    await ann.put('ann/2', 'two')
    await assert.rejects(ann.put('z', 'x'), { code: 'permission-denied' })
    await assert.rejects(as('ann', 'other').get('z'), { code: 'authentication-failed' })
    await assert.rejects(connect({ endpoints: cluster.endpoints }).space('again').get('z'), {
      code: 'authentication-failed',
    })
    assert.deepEqual(await root.users.list(), ['ann', 'bob', 'root'])
    assert.equal((await root.users.roles.get('keeper')).length, 2)
    await assert.rejects(root.users.add('eve', { hash: 'no hash' }), { code: 'invalid-request' })
  })
})
