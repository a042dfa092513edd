/** `skein member drain`, and its released form `skein drain`, in clusters of real servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { skein, startSkein, statusWith } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { startCluster, until } from '../support/cluster.testkit.ts'

test('drain exits if it is undone while replicas remain', async (t) => {
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(() => client.close())
  await client.spaces.create('orders', { timeoutMs: 30_000 })
  // No other server could take the replica.
  const at = ['--endpoints', cluster.endpoints.join(',')]
  const draining = startSkein(['member', 'drain', 'S1', ...at])
  await until(() => draining.stderr().includes('1 replica is still on S1: orders'))
  const undone = await skein(['member', 'undrain', 'S1', ...at])
  assert.equal(undone.code, 0, undone.stderr)
  const { code } = await draining.ended()
  assert.deepEqual([code, draining.stdout()], [1, ''], draining.stderr())
  assert.match(draining.stderr(), /the drain of S1 was undone, and 1 replica is still on S1: orders\n/)
  assert.match(draining.stderr(), /\(drain-undone; see: skein explain drain-undone\)/)
})

test('the drain of the last server exits with the reason, and the advice of doctor ends the fault', async (t) => {
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(() => client.close())
  await client.spaces.create('orders', { timeoutMs: 30_000 })
  const at = ['--endpoints', cluster.endpoints.join(',')]
  const { code, stderr } = await skein(['member', 'drain', 'S1', ...at])
  assert.equal(code, 1, stderr)
  assert.match(stderr, /still on S1: orders\. No other server may take them/)
  const advice = /no other server may take its replicas of orders[^]*member undrain S1/
  assert.match((await skein(['doctor', ...at])).stdout, advice)
  assert.equal((await skein(['member', 'list', '--drained', ...at])).stdout, 'S1\n')
  assert.equal((await skein(['member', 'undrain', 'S1', ...at])).code, 0)
  assert.doesNotMatch((await skein(['doctor', ...at])).stdout, /drained/)
})

test('--disk-lost is refused while no server may take a last replica, and then names the emptied space', async (t) => {
  const cluster = await startCluster(3)
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 30_000 })
  t.after(() => client.close())
  const others = (await client.memberList()).members.filter(({ name }) => name !== 'S3')
  for (const { id } of others) await client.spaces.drain(id)
  await client.spaces.create('carts', { kind: 'available', replicas: 1 })
  await new Promise<void>((resolve) => cluster.servers[2]?.running.stop(resolve))
  const at = ['--endpoints', cluster.endpoints.slice(0, 2).join(','), '--timeout', '30s']
  await statusWith(/2 of 3/, at)
  const refused = await skein(['member', 'replace', 'S3', 'S4', '127.0.0.1:1', '--disk-lost', ...at])
  assert.notEqual(refused.code, 0)
  assert.match(refused.stderr, /S3 has the last replica of carts[^]*member undrain SERVER/)
  assert.equal((await skein(['member', 'undrain', 'S1', ...at])).code, 0)
  const malformed = await skein(['member', 'replace', 'S3', 'no-port', '--disk-lost', ...at])
  assert.match(malformed.stderr, /is not an address/)
  assert.doesNotMatch(malformed.stderr, /without its data/)
  const removed = await skein(['member', 'remove', 'S3', '--disk-lost', ...at])
  assert.equal(removed.code, 0, removed.stderr)
  assert.match(removed.stderr, /only complete replica of carts/)
  assert.equal(await client.space('carts', { kind: 'available' }).counter('views').get(), 0)
})
