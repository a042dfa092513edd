/** A backup target among clusters that share a cluster id, after a restore, and with a space or a target that is down. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import type { Manifest } from '../../ops/backup/index.ts'
import { freePortRange, runHere, skein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'
import { withClient } from './backup-files.testkit.ts'

async function ends(code: number, ...words: readonly string[]): Promise<string> {
  const { code: found, stdout, stderr } = await runHere(words)
  assert.equal(found, code, `${words.join(' ')}: ${stdout}${stderr}`)
  return stdout + stderr
}

function targetOf(t: TestContext): string {
  const directory = temporaryDirectory()
  t.after(async () => directory.remove())
  return join(directory.path, 'target')
}

/** Starts a server that has written these values to the key `owner`, and returns the options that name it. */
async function started(t: TestContext, values: readonly string[]): Promise<string[]> {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  await withClient(cluster.endpoints, async (client) => {
    for (const value of values) await client.put('owner', value)
  })
  return ['--endpoints', cluster.endpoints.join(',')]
}

const backUp = (code: number, target: string, at: readonly string[]): Promise<string> =>
  ends(code, 'backup', 'create', target, ...at)

test('a restored cluster warns of missing backups, and continues them once it has adopted the target', async (t) => {
  const target = targetOf(t)
  const old = await started(t, ['first', 'second'])
  await backUp(0, target, old)
  const restored = await started(t, [])
  const printed = await ends(0, 'restore', target, '--whole-cluster', ...restored)
  await untilTrue('the cluster knows its last backup', async () =>
    /^skein_backup_last_success_timestamp_seconds [1-9]/m.test(
      await (await fetch(`http://${restored[1]}/metrics`)).text(),
    ),
  )
  const adopt = ['backup', 'adopt', target, ...restored]
  for (const text of [printed, await backUp(1, target, restored)]) assert.ok(text.includes(adopt.join(' ')), text)
  await backUp(0, target, old)

  await ends(0, ...adopt)
  assert.match(await backUp(1, target, old), /another cluster/)
  await backUp(0, target, restored)
  assert.match(await backUp(1, target, old), /another cluster/)
  assert.match(await ends(0, 'backup', 'prune', target, '--keep', '0'), /2 snapshots forgotten, 1 kept/)
  await ends(1, 'backup', 'adopt', `${target}-mistyped`, ...restored)
})

/** Leaves the target as the releases did whose manifests had no identity. */
function eraseIdentity(target: string, ordersRevision?: number): void {
  for (const name of readdirSync(join(target, 'moments'))) {
    const path = join(target, 'moments', name)
    const manifest = JSON.parse(readFileSync(path, 'utf8')) as Manifest
    const spaces = manifest.spaces.map((space) =>
      space.name === 'orders' ? { ...space, revision: ordersRevision ?? space.revision } : space,
    )
    writeFileSync(path, JSON.stringify({ ...manifest, spaces, identity: undefined }))
  }
}

test('a target without an identity tells clusters apart by their history', async (t) => {
  const target = targetOf(t)
  const own = await started(t, ['first', 'second'])
  await backUp(0, target, own)
  eraseIdentity(target)
  assert.match(await backUp(1, target, await started(t, ['first'])), /revision 3, and the cluster only 2/)
  assert.match(await backUp(1, target, await started(t, ['a', 'b', 'c'])), /had other keys at revision 3/)

  await withClient(own.slice(1), async (client) => {
    await client.compact((await client.put('owner', 'third')).revision)
  })
  await backUp(0, target, own)
  assert.match(await backUp(1, target, await started(t, ['first', 'second', 'third'])), /its identity is/)
})

test('a target without an identity tells clusters apart although default is empty', async (t) => {
  const target = targetOf(t)
  const order = (at: readonly string[], value: string): Promise<string> =>
    ends(0, 'put', 'order', value, '--space', 'orders', ...at)
  const [own, twin] = [await started(t, []), await started(t, [])]
  await ends(0, 'space', 'create', 'orders', ...own)
  await order(own, 'real')
  await backUp(0, target, own)
  eraseIdentity(target)

  assert.match(await backUp(1, target, twin), /none of the spaces/)
  await ends(0, 'space', 'create', 'orders', ...twin)
  assert.match(await backUp(1, target, twin), /none of the spaces/)
  // Spaces that were created without an identity may share a generation, so only their histories differ.
  eraseIdentity(target, 3)
  assert.match(await backUp(1, target, own), /orders was saved at revision 3, and this one has only 2/)
  eraseIdentity(target, 1)
  assert.match(await backUp(1, target, own), /orders of this one had other keys at revision 1/)

  eraseIdentity(target, 2)
  await order(own, 'changed')
  await backUp(0, target, own)
})

test('a space without a quorum costs neither the other spaces their backup, nor itself its last one', async (t) => {
  const target = targetOf(t)
  const cluster = await startCluster(3, { requestTimeoutMs: 2_000 })
  t.after(async () => cluster.close())
  const holders = await withClient(cluster.endpoints, async (client) => {
    const holdersOf = async (name: string, replicas: number): Promise<readonly string[]> => {
      const space = await client.spaces.create(name, { replicas })
      await client.space(name).put('key', 'saved')
      return space.replicas.map((one) => one.name)
    }
    // The placement is even, so the third space shares a server with the first.
    return {
      single: await holdersOf('single', 1),
      other: await holdersOf('other', 2),
      pair: await holdersOf('pair', 2),
    }
  })
  const doomed = cluster.servers.find(({ name }) => holders.single.includes(name))
  assert.ok(doomed !== undefined && holders.pair.includes(doomed.name), JSON.stringify(holders))
  const at = ['--endpoints', cluster.endpoints.filter((one) => one !== doomed.address).join(','), '--timeout', '5s']
  await backUp(0, target, ['--endpoints', cluster.endpoints.join(',')])
  await withClient(cluster.endpoints, async (client) => {
    await client.put('key', 'newer')
    await client.space('pair').put('key', 'newer')
  })
  await new Promise<void>((resolve) => doomed.running.stop(resolve))
  await untilTrue('default has a leader', async () => (await runHere(['put', 'probe', '1', ...at])).code === 0)

  const printed = await backUp(8, target, at)
  assert.match(printed, /single is saved as it was in the previous snapshot[^]*pair is saved from one replica/)
  assert.match(await ends(0, 'backup', 'prune', target, '--keep', '0'), /0 snapshots forgotten, 2 kept/)
  const fresh = await started(t, [])
  const restored = await ends(1, 'restore', target, '--whole-cluster', ...fresh)
  assert.match(restored, /warning: in the snapshot .* the space pair/)
  assert.match(restored, /has finished, but some data is missing or inexact/)
  await withClient(fresh.slice(1), async (client) => {
    const spaces = [client, client.space('pair'), client.space('single')]
    const values = await Promise.all(
      spaces.map(async (space) => Buffer.from((await space.get('key'))?.value ?? []).toString()),
    )
    assert.deepEqual(values, ['newer', 'newer', 'saved'])
  })
})

test('an S3 endpoint that is down is not reported as the cluster', async (t) => {
  const at = await started(t, [])
  const endpoint = `127.0.0.1:${await freePortRange(1)}`
  const env = { AWS_ENDPOINT_URL: `http://${endpoint}`, AWS_ACCESS_KEY_ID: 'KEY', AWS_SECRET_ACCESS_KEY: 'secret' }
  for (const words of ['backup create s3://b', 'restore s3://b --whole-cluster']) {
    const { code, stderr } = await skein([...words.split(' '), ...at], { env })
    assert.equal(code, 4, stderr)
    assert.match(stderr, new RegExp(`the S3 endpoint ${endpoint} does not answer[^]*--endpoint-url`))
  }
})
