/** The commands of "Erasing data" leave a deleted value in no file of a server, and in no later backup. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { skein } from '../../src/cli/cli.testkit.ts'
import type { RunningServer } from '../../src/cluster/member/index.ts'
import { Skein } from '../../src/index.ts'
import type { World } from '../../src/platform/world/index.ts'
import { freePorts, openNodeWorld } from '../../src/platform/world/node/index.ts'
import { pinLeaseId, pinName } from '../../src/protocol/wire/index.ts'
import { startServer } from '../../src/server/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { allListed, startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { pause } from '../support/processes.testkit.ts'
import { commandsOf, enableUsers, securedClusters } from './runbooks.testkit.ts'

const [SECRET, KEPT] = ['the confidential text', 'the text of another tenant']

function filesWith(directory: string, text: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const path = join(directory, name)
    // Closing a lock file would release this process's locks, and temporary files come and go.
    return !/lock|unfinished/i.test(name) && statSync(path).isFile() && readFileSync(path).includes(text)
  })
}

test('erased values are in no file of a server or of a later backup', { skip: missing('openssl') }, async (t) => {
  const { client, run, directory } = await securedClusters(t)(3)
  await enableUsers(client)
  await client.spaces.create('carts', { kind: 'available' })
  const cart = client.space('carts', { kind: 'available' }).register('acme')
  await cart.put(SECRET)
  await cart.delete()
  for (let i = 0; i < 60; i++) {
    const times = [1, 40, 700][i % 3] ?? 1
    await client.put(`tenants/acme/${i % 20}`, SECRET.repeat(times))
    await client.put(`tenants/other/${i}`, KEPT.repeat(times))
  }
  assert.ok(filesWith(directory, SECRET).length >= 3)

  const [remove, reclaim, reclaimAgain] = commandsOf('security', 'Erasing data')
  for (const words of [remove, reclaim]) await run(words)
  await run(['backup', 'create', join(directory, 'backup')])
  assert.deepEqual(filesWith(directory, SECRET), [])
  assert.notDeepEqual(filesWith(join(directory, 'backup'), KEPT), [])
  await run(reclaimAgain)
  assert.equal((await client.range({ prefix: 'tenants/', countOnly: true })).count, 60)
})

test('reclaim fails while an undo pins the deleted values', { skip: missing('openssl') }, async (t) => {
  const { client, run, directory } = await securedClusters(t)(1)
  await enableUsers(client)
  const [remove, reclaim] = commandsOf('security', 'Erasing data')
  const { revision } = await client.put('tenants/acme/1', SECRET)
  await client.grantLease(600, { id: pinLeaseId(1), holder: pinName(revision) })
  await run(remove)
  assert.match(await run(reclaim, 1), /is not erased: an undo pins the history/)
  assert.equal((await client.range({ key: 'tenants/acme/1', revision })).count, 1)

  // The pin outlasts the revision that it protected.
  await client.compact(revision + 1)
  await client.put('tenants/acme/2', SECRET)
  for (const words of [remove, reclaim]) await run(words)
  assert.deepEqual(filesWith(directory, SECRET), [])
})

test('reclaim erases the content of a deleted inline object on every server', async (t) => {
  const cluster = await startCluster(3)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  t.after(async () => {
    client.close()
    await cluster.close()
  })
  await allListed(cluster.endpoints)
  await client.buckets.create('files')
  const bucket = client.bucket('files')
  for (const name of ['deleted', 'replaced']) await bucket.put(name, SECRET)
  await bucket.delete('deleted')
  await bucket.put('replaced', KEPT)
  assert.notDeepEqual(filesWith(cluster.directory, SECRET), [])
  const reclaimed = await skein(['reclaim', '--space', 'default', '--endpoints', cluster.endpoints.join()])
  assert.equal(reclaimed.code, 0, reclaimed.stderr)
  assert.deepEqual(filesWith(cluster.directory, SECRET), [])
  assert.notDeepEqual(filesWith(cluster.directory, KEPT), [])
})

test('reclaim erases the words and fields of a deleted record from the indexes', async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  t.after(async () => {
    client.close()
    await cluster.close()
  })
  const notes = client.table<{ text: string }>('notes', { indexes: [['text']], search: ['text'] })
  await notes.insertMany(
    Array.from({ length: 300 }, (_, n) => ({ id: `${n}`, text: n === 7 ? SECRET : `${KEPT} ${n}` })),
  )
  while ((await client.indexes()).some(({ state }) => state !== 'ready')) await pause(20)
  await notes.delete('7')
  await client.put('later', '')
  const reclaimed = await skein(['reclaim', '--space', 'default', '--endpoints', cluster.endpoints.join()])
  assert.equal(reclaimed.code, 0, reclaimed.stderr)
  // Front coding may omit the first letters.
  assert.deepEqual(filesWith(cluster.directory, 'fidential'), [])
  assert.equal(await notes.search('tenant').count(), 299)
})

const stop = async (running: RunningServer): Promise<void> => new Promise((resolve) => running.stop(resolve))

/** Restarts the last server. An isolated one dials no peer, and listens where only the caller finds it. */
async function restartLast({ servers, directory }: TestCluster, isolatedAt?: string): Promise<RunningServer> {
  const { name, address } = servers.at(-1) ?? assert.fail()
  const node = openNodeWorld({ onFail: assert.ifError })
  const world: World =
    isolatedAt === undefined ? node : { ...node, network: { ...node.network, dial: () => undefined } }
  const options = {
    name,
    dataDirectory: join(directory, name),
    listen: isolatedAt ?? address,
    advertise: address,
    cluster: servers.map((server) => ({ name: server.name, address: server.address })),
    clusterKey: new Uint8Array(32).fill(7),
  }
  return new Promise((resolve, reject) =>
    startServer(
      world,
      options,
      () => undefined,
      (result) => (result.ok ? resolve(result.value) : reject(new Error(result.error.message))),
    ),
  )
}

test('reclaim fails while a follower has not applied the compaction', async (t) => {
  const cluster = await startCluster(3)
  const reachable = cluster.endpoints.slice(0, -1)
  const client = Skein.connect({ endpoints: reachable, timeoutMs: 60_000 })
  let last = cluster.servers.at(-1)?.running ?? assert.fail()
  t.after(async () => {
    client.close()
    await stop(last)
    await cluster.close()
  })
  await allListed(cluster.endpoints)
  await client.put('tenants/acme/1', SECRET)
  await using atLast = Skein.connect({ endpoints: cluster.endpoints.slice(-1), dialLeaders: false, timeoutMs: 60_000 })
  await atLast.get('tenants/acme/1')
  await stop(last)
  const isolatedAt = `127.0.0.1:${(await freePorts(1))[0]}`
  last = await restartLast(cluster, isolatedAt)
  await client.deleteRange({ prefix: 'tenants/acme/' })
  await client.put('erased/last', 'done')

  const reclaim = ['reclaim', '--space', 'default', '--endpoints']
  const failed = await skein([...reclaim, [...reachable, isolatedAt].join()])
  assert.equal(failed.code, 1, failed.stdout + failed.stderr)
  assert.ok(failed.stderr.includes(`is not erased: ${isolatedAt} lags`), failed.stderr)
  assert.notDeepEqual(filesWith(cluster.directory, SECRET), [])

  await stop(last)
  last = await restartLast(cluster)
  await atLast.get('erased/last')
  const repeated = await skein([...reclaim, cluster.endpoints.join()])
  assert.equal(repeated.code, 0, repeated.stderr)
  assert.deepEqual(filesWith(cluster.directory, SECRET), [])
})
