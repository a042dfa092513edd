/** Tests that etcd's client can use a space through its dedicated port, even on a server without a replica. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { text } from '../../../src/platform/base/index.ts'
import { connectClient } from '../../../src/client/index.ts'
import { freePorts, openNodeWorld } from '../../../src/platform/world/node/index.ts'
import { createTestCa, textsOf } from '../../support/certificates.testkit.ts'
import { allListed, startCluster } from '../../support/cluster.testkit.ts'
import { missing } from './etcd.testkit.ts'
import { etcdctl } from './etcdctl.testkit.ts'

const fail = (violation: Error): never => {
  throw violation
}

type Listed = { readonly members: readonly { readonly name: string; readonly clientURLs?: readonly string[] }[] }

test(
  'etcdctl uses a space through any server, and by the addresses of its member list',
  { skip: missing('etcdctl') },
  async () => {
    const ports = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
    const cluster = await startCluster(4, (place) => ({ listenSpaces: { orders: ports[place] ?? '' } }))
    const world = openNodeWorld({ onFail: fail })
    const client = connectClient(world, { endpoints: cluster.endpoints })
    const run = async (endpoints: readonly string[], line: string): Promise<string> => {
      const { status, stdout, stderr } = await etcdctl(endpoints, line)
      assert.equal(status, 0, `etcdctl ${line}: ${stderr}`)
      return stdout
    }
    try {
      const unknown = await etcdctl(ports, 'get a')
      assert.match(unknown.stderr, /there is no space "orders"; this cluster has "default"/)
      const { replicas } = await client.spaces.create('orders')
      const far = ports.filter((_, place) => replicas.every(({ name }) => name !== cluster.servers[place]?.name))
      assert.equal(far.length, 1)
      await run(far, 'put a 1')
      await client.put('a', 'of default')
      assert.equal(await run(far, 'get a --print-value-only'), '1\n')
      assert.equal(text((await client.space('orders').get('a'))?.value ?? new Uint8Array()), '1')

      // Go's client replaces its endpoints like this when it is told to synchronise them.
      await allListed(cluster.endpoints)
      const { members } = JSON.parse(await run(far, 'member list -w json')) as Listed
      const urls = members.flatMap(({ clientURLs }) => clientURLs ?? [])
      assert.deepEqual(urls.toSorted(), ports.map((port) => `http://${port}`).toSorted())
      for (const url of urls) assert.equal(await run([url], 'get a --print-value-only'), '1\n')
      assert.match(await run(urls, 'lease grant 60'), /granted with TTL/)
      await run(far, 'endpoint health')
      // etcdctl renames a finished file to the name that it is given. This must not be a device, because as root it
      // would replace the device.
      const file = join(cluster.directory, 'snapshot')
      assert.match(await run(far, `snapshot save ${file}`), /saved/)
      assert.match(await run([], `snapshot status ${file} -w json`), /"revision":[2-9]/)
    } finally {
      client.close()
      world.stop()
      await cluster.close()
    }
  },
)

test('a port of a space refuses calls for another one', async () => {
  const [port = 0] = await freePorts(1)
  const cluster = await startCluster(1, { listenSpaces: { orders: `127.0.0.1:${port}` } })
  const world = openNodeWorld({ onFail: fail })
  const client = connectClient(world, { endpoints: cluster.endpoints })
  const direct = connectClient(world, { endpoints: [`127.0.0.1:${port}`] })
  try {
    await client.spaces.create('orders')
    await client.spaces.create('carts')
    await direct.put('a', '1')
    assert.equal(text((await direct.space('orders').get('a'))?.value ?? new Uint8Array()), '1')
    await assert.rejects(direct.space('carts').get('a'), {
      code: 'invalid-request',
      message: /serves the space orders alone/,
    })
    const watch = direct.space('carts').watch({ key: 'a' })
    await assert.rejects(watch.started, { code: 'invalid-request' })
  } finally {
    direct.close()
    client.close()
    world.stop()
    await cluster.close()
  }
})

test(
  'a space is used through any server where clients and members must show certificates',
  { skip: missing('openssl') },
  async (t) => {
    const testCa = createTestCa(t)
    const files = { ...testCa.issue('server'), ca: testCa.ca }
    const ports = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
    const cluster = await startCluster(4, (place) => ({
      tls: { files, requestClientCert: true, allowedCommonNames: ['ann'] },
      peerTls: { files, allowedCommonNames: ['server'] },
      listenSpaces: { orders: ports[place] ?? '' },
    }))
    const world = openNodeWorld({ onFail: fail })
    const tls = { ca: readFileSync(testCa.ca, 'utf8'), ...textsOf(testCa.issue('ann')) }
    const client = connectClient(world, { endpoints: cluster.endpoints, tls })
    const bob = connectClient(world, { endpoints: ports, tls: { ...tls, ...textsOf(testCa.issue('bob')) } })
    try {
      await client.spaces.create('orders')
      for (const [place, port] of ports.entries()) {
        const direct = connectClient(world, { endpoints: [port], tls })
        await direct.put(`key${place}`, '1')
        direct.close()
      }
      assert.equal((await client.space('orders').range({ prefix: 'key' })).count, 4)
      await allListed(cluster.endpoints, { tls })
      const { members } = await connectClient(world, { endpoints: ports, tls }).memberList()
      assert.deepEqual(
        members.flatMap(({ clientUrls }) => clientUrls).toSorted(),
        ports.map((port) => `https://${port}`).toSorted(),
      )
      await assert.rejects(bob.get('a'), { code: 'certificate-refused' })
    } finally {
      bob.close()
      client.close()
      world.stop()
      await cluster.close()
    }
  },
)
