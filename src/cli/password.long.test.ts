import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startCluster } from '../../test/support/cluster.testkit.ts'
import { Skein } from '../index.ts'
import { startSkein } from './cli.testkit.ts'

test('a piped password may have a byte-order mark, and one in another encoding adds no user', async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  t.after(() => (client.close(), cluster.close()))
  const add = async (name: string, input: Buffer): Promise<number | null> => {
    const running = startSkein(['user', 'add', name, '--endpoints', cluster.endpoints.join(','), '--timeout', '120s'])
    running.child.stdin?.end(input)
    return (await running.ended()).code
  }
  assert.equal(await add('root', Buffer.from('\uFEFFsésame\r\n')), 0)
  assert.equal(await add('bob', Buffer.from('\uFEFFsésame\r\n', 'utf16le')), 1)
  assert.equal(await add('ann', Buffer.from('sésame\n', 'latin1')), 1)
  assert.deepEqual(await client.users.list(), ['root'])
  await client.users.grant('root', 'root')
  await client.users.enable()
  assert.ok(await client.users.login('root', 'sésame'))
})
