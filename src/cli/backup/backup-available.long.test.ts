/** Tests backups of available spaces with the command. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { codecs } from '../../client/index.ts'
import { temporaryDirectory, skein } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'

test('an available space is backed up and restored, alone and with all spaces', async (t) => {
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
    await client.spaces.create('carts', { kind: 'available', replicas: 1 })
    const carts = client.space('carts', { kind: 'available' })
    await Promise.all(Array.from({ length: 200 }, async (_, i) => carts.set('ann').add(`book ${i}`)))
    await carts.set('ann').add('soon', { ttlSeconds: 3_600 })
    await carts.counter('views').add(7)
    await carts.counter('views').add(1, { ttlSeconds: 3_600 })
    await carts.register('theme').put('dark')
    await carts.map('ann/profile').register('city').put('Oslo')
    await carts.register('a photo', codecs.bytes).put(Uint8Array.of(0xff, 0xd8))
    await carts.register('gone').put('x')
    await carts.register('gone').delete()

    for (const user of ['ann', 'bob']) {
      await client.users.add(user, 'pa55')
      await client.spaces.allow('carts', user, 'read')
    }

    const file = join(directory.path, 'carts.one')
    assert.match(await run(`backup create ${file} --space carts`), /values of an available space/)
    await run(`backup create ${join(directory.path, 'all')}`)
    assert.match(await run(`restore ${file} --space carts`, 1), /has values already/)
    assert.match(
      await run(`restore ${file} --up-data ${join(directory.path, 'up')}`, 1),
      /is the backup of a single space/,
    )

    const expect = async (name: string): Promise<void> => {
      const again = client.space(name, { kind: 'available' })
      assert.equal((await again.set('ann').values()).length, 201)
      assert.equal(await again.counter('views').get(), 7)
      assert.deepEqual(await again.register('theme').all(), ['dark'])
      assert.equal(await again.map('ann/profile').register('city').get(), 'Oslo')
      assert.deepEqual(await again.register('a photo', codecs.bytes).get(), Uint8Array.of(0xff, 0xd8))
      assert.equal(await again.register('gone').get(), undefined)
    }
    await client.users.delete('bob')
    assert.match(await run(`restore ${file} --space again --replicas 1`), /do not exist in this cluster: bob\n/)
    await expect('again')
    assert.deepEqual(await client.spaces.users('again'), [{ name: 'ann', right: 'read' }])
    await run('space delete carts --yes')
    await run(`restore ${join(directory.path, 'all')} --all-spaces --replicas 1`)
    await expect('carts')
  })
})
