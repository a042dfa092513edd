/** Creates, lists, backs up and restores sharded spaces with the CLI. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { EMPTY, text } from '../../platform/base/index.ts'
import { codecs } from '../../client/index.ts'
import { temporaryDirectory, skein } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'

test('a sharded space is backed up to one file and restored with its shards', async (t) => {
  const cluster = await startCluster(1)
  const directory = temporaryDirectory()
  t.after(async () => {
    await cluster.close()
    await directory.remove()
  })
  const at = ['--endpoints', cluster.endpoints.join(',')]
  const run = async (line: string, code = 0): Promise<string> => {
    const ran = await skein([...line.split(' '), ...at])
    assert.equal(ran.code, code, `${line}: ${ran.stderr}`)
    return code === 0 ? ran.stdout : ran.stderr
  }
  await withWorld(async (connect) => {
    const client = connect({ endpoints: cluster.endpoints })
    assert.match(await run('space create users --sharded --replicas 1 --splits g/ --splits p/'), /users has 3 shards/)
    assert.match(await run('space create users --sharded --splits g/1', 1), /inside the partition key "g\/"/)
    const listed = await run('space list')
    assert.match(listed, /users\.2 +sharded .*to "g\/"/)
    assert.match(listed, /users\.3 +sharded .*from "g\/" to "p\/"/)
    assert.match(await run('space list --json'), /"shard":{"of":"users","from":"g\/","to":"p\/"}/)
    assert.match(await run('lease grant 10 --space users', 1), /the space users is sharded/)
    assert.equal(await run('put a 1 --space users'), 'OK\n')
    assert.equal(await run('put z/1 2 --space users'), 'OK\n')
    assert.equal(await run('get a --from-key --space users'), 'a\n1\nz/1\n2\n')
    assert.match(await run('del a --from-key --space users', 1), /folders-apart|one request uses/)
    assert.equal((await run('del a --space users')) + (await run('del z/ --prefix --space users')), '1\n1\n')

    const users = client.space('users', { kind: 'sharded' }).with({ codec: codecs.bytes })
    const names = Array.from({ length: 300 }, (_, i) => `${String.fromCharCode(97 + (i % 26))}/${i}`)
    await Promise.all(names.map(async (name, i) => users.put(name, Uint8Array.of(i % 256, 0xff))))
    await client.users.add('ann', 'pa55')
    await client.spaces.allow('users', 'ann', 'read')

    // The child shard is last in the list of spaces, but not in key order.
    await run('space split users c/')
    const file = join(directory.path, 'users.one')
    assert.match(await run(`backup create ${file} --space users`), /keys of a sharded space/)
    await run(`backup create ${join(directory.path, 'all')}`)
    assert.match(await run(`restore ${file} --space users`, 1), /has keys already/)

    const saved = (await users.scan().all()).map(({ key, bytes }) => [key, bytes])
    assert.equal(saved.length, names.length)
    await client.users.delete('ann')
    assert.match(
      await run(`restore ${file} --space again --replicas 1`),
      /300 keys[^]*do not exist in this cluster: ann\n/,
    )
    const again = client.space('again', { kind: 'sharded' }).with({ codec: codecs.bytes })
    assert.deepEqual(
      (await again.scan().all()).map(({ key, bytes }) => [key, bytes]),
      saved,
    )
    const parts = (await client.spaces.list()).filter(({ shard }) => shard?.of === 'again')
    assert.deepEqual(
      parts.map(({ shard }) => text(shard?.from ?? EMPTY)),
      ['', 'c/', 'g/', 'p/'],
    )
    await run('space delete users --yes')
    await run(`restore ${join(directory.path, 'all')} --all-spaces`)
    assert.equal((await users.scan().all()).length, names.length)

    // Shards share the users of `default`, so they are not reported as unprotected spaces.
    await client.users.add('root', 'pa55')
    await client.users.grant('root', 'root')
    assert.equal(await run('auth enable'), 'Authentication is enabled. Every request needs a user: --user NAME\n')
  })
})
