/** Follows the runbooks for the quota, a restore and a lost quorum, as the manual has them, with TLS and users. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codecs, SkeinError, type Client } from '../../src/index.ts'
import { pinLeaseId, pinName } from '../../src/protocol/wire/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { assertShown, commandsOf, enableUsers, securedClusters, type SecuredCluster } from './runbooks.testkit.ts'

const needs = { skip: missing('openssl') }
const QUOTA_BYTES = 4_000_000
/** On a slow machine, automatic compaction would get ahead of the operator. */
const MANUAL_ONLY = { quotaBytes: QUOTA_BYTES, autoCompaction: { mode: 'revision', revisions: 0 } } as const
const VALUE = 'x'.repeat(100_000)
const [BACKUP] = commandsOf('backup-and-restore', 'Back up')
const RESTORE = commandsOf('restore', 'Restore a cluster')

/** Fills a space up to its quota, deletes all of that, and resolves with the revision. */
async function fillAndDelete(space: Client): Promise<number> {
  await assert.rejects(
    async () => {
      for (let i = 0; i < 200; i++) await space.put(`fill/${i}`, VALUE)
    },
    (error) => error instanceof SkeinError && error.hint.includes('`skein reclaim`'),
  )
  const { header } = await space.deleteRange({ prefix: 'fill/' })
  await assert.rejects(space.put('more', VALUE), { code: 'quota-exceeded' })
  return header?.revision ?? 0
}

test('a full store takes writes again after the single steps, and after one command', needs, async (t) => {
  const { client, run, endpoints } = await securedClusters(t)(3, MANUAL_ONLY)
  await enableUsers(client)
  const [reclaim] = commandsOf('troubleshooting', 'Quota exceeded')
  const assertReclaimed = async (space: Client): Promise<void> => {
    for (const endpoint of endpoints) assert.ok((await client.status(endpoint)).dbSize < QUOTA_BYTES / 4, endpoint)
    await space.put('more', VALUE)
  }

  const revision = await fillAndDelete(client)
  assert.match(await run(['doctor'], 1), /then run: skein reclaim/)
  for (const step of commandsOf('troubleshooting', 'Step by step'))
    await run(step.map((word) => word.replace('REVISION', `${revision}`)))
  await assertReclaimed(client)

  await client.spaces.create('orders')
  const orders = client.space('orders')
  await fillAndDelete(orders)
  assert.match(await run(reclaim), /^orders is reclaimed/m)
  await assertReclaimed(orders)
  assert.match(await run(reclaim), /nothing was changed/)
  // Only the full space has lost its history.
  await client.range({ key: 'more', revision })
})

test('reclaim keeps the history that an undo pins, and fails if that leaves the space full', needs, async (t) => {
  const { client, run } = await securedClusters(t)(1, MANUAL_ONLY)
  await enableUsers(client)
  const { revision } = await client.put('a', 'b')
  const pin = await client.grantLease(600, { id: pinLeaseId(1), holder: pinName(revision) })
  await fillAndDelete(client)
  assert.match(await run(['reclaim'], 1), /an undo pins the history[^]*delete more/)
  await client.range({ key: 'a', revision })
  await pin.revoke()
  await run(['reclaim'])
  await client.put('more', VALUE)
})

async function fill({ client }: SecuredCluster): Promise<void> {
  await enableUsers(client)
  await client.spaces.create('orders')
  await client.spaces.createSharded('visits')
  await client.spaces.create('carts', { kind: 'available' })
  await client.buckets.create('photos')
  await client.space('visits', { kind: 'sharded' }).put('ann/1', 'seen')
  await client.space('carts', { kind: 'available' }).counter('items').add(3)
  await client.bucket('photos').put('cat', VALUE)
  await setVersion(client, 'saved')
}

async function setVersion(client: Client, version: string): Promise<void> {
  for (const space of [client, client.space('orders')]) await space.put('version', version)
}

const versionOf = async (space: Client): Promise<string | undefined> =>
  (await space.with({ codec: codecs.text }).get('version'))?.value

async function assertFilled({ client, anonymous }: SecuredCluster, version: string): Promise<void> {
  for (const space of [client, client.space('orders')]) assert.equal(await versionOf(space), version)
  for (const space of [anonymous, anonymous.space('orders')])
    await assert.rejects(versionOf(space), { code: 'authentication-failed' })
  assert.equal((await client.space('visits', { kind: 'sharded' }).get('ann/1'))?.value, 'seen')
  assert.equal(await client.space('carts', { kind: 'available' }).counter('items').get({ atMostStaleMs: 0 }), 3)
  assert.equal(await (await client.bucket('photos').get('cat'))?.text(), VALUE)
}

test('a cluster is restored from its backup, which then accepts the new cluster', needs, async (t) => {
  const start = securedClusters(t)
  const old = await start(1)
  await fill(old)
  await old.client.space('orders').queue('mails').push('welcome')
  await old.run(BACKUP)
  const fresh = await start(1, { clusterToken: 'restored' })
  let printed = ''
  for (const step of RESTORE.filter(([verb]) => verb !== 'doctor')) printed += await fresh.run(step)
  assertShown('restore', 'Restore a cluster', printed)
  await assertFilled(fresh, 'saved')
  assert.match(printed, /has paused 1 queue[^]*1 queue resumed/)
  await fresh.run(BACKUP)
})

test('after default has lost its quorum, the survivor and the last backup restore everything', needs, async (t) => {
  const start = securedClusters(t)
  const old = await start(3)
  await fill(old)
  const { replicas } = await old.client.spaces.create('single', { replicas: 1 })
  await old.client.space('single').put('version', 'saved')
  const { name: kept, address } = old.servers.find(({ name }) => name !== replicas[0]?.name) ?? assert.fail()
  await old.run(BACKUP)
  await setVersion(old.client, 'later')
  const survivor = [address]
  // A linearizable read brings the survivor up to date.
  for (const space of ['default', 'orders']) await old.run(['get', 'version', '--space', space], 0, survivor)
  await Promise.all(['S1', 'S2', 'S3'].filter((name) => name !== kept).map(old.stop))

  const [save, ...others] = commandsOf('troubleshooting', 'Recover `default`')
  assert.deepEqual(others, [])
  assert.match(await old.run(save, 8, survivor), /the space single is not saved/)
  await old.stop(kept)
  const fresh = await start(3, { clusterToken: 'restored' })
  const [, restore = []] = RESTORE
  const restoreRescue = restore.map((word) => (word === '/mnt/backup' ? 'rescue' : word))
  const printed = await fresh.run(restoreRescue, 1)
  assert.match(printed, /missing:\n {2}the space single\nRestore/)
  assertShown('restore', 'Missing parts', printed)
  await fresh.run(commandsOf('restore', 'Missing parts')[0])
  await assertFilled(fresh, 'later')
  assert.equal(await versionOf(fresh.client.space('single')), 'saved')
  await fresh.run(RESTORE.find(([, verb]) => verb === 'adopt'))
  await fresh.run(BACKUP)
})

test('another space that has lost its quorum is restored from its surviving replica', needs, async (t) => {
  const { client, run, stop, servers } = await securedClusters(t)(3)
  await enableUsers(client)
  await client.spaces.create('orders', { replicas: 2 })
  await client.space('orders').put('version', 'last')
  const [replica] = (await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas ?? []
  const lost = replica?.name ?? assert.fail()
  const survivors = servers.flatMap(({ name, address }) => (name === lost ? [] : address))
  for (const address of survivors) await run(['get', 'version', '--space', 'orders'], 0, [address])
  await stop(lost)
  await client.put('default', 'has a leader')
  for (const step of commandsOf('troubleshooting', 'Recover another strong space')) await run(step)
  assert.equal(await versionOf(client.space('orders')), 'last')
})
