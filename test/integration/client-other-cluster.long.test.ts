/** Tests what a client does if another cluster answers at the address that it has used before. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { codecs, Skein, SkeinError, type Client, type EmbeddedServer } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'

const isOther = { code: 'wrong-cluster' }

describe('another cluster replaces the one behind an endpoint', () => {
  let directory: string
  let address: string
  let client: Client
  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'skein-other-'))
    address = `127.0.0.1:${(await freePorts(1))[0]}`
    client = Skein.connect({ endpoints: [address] })
  })
  after(() => {
    client.close()
    rmSync(directory, { recursive: true, force: true })
  })

  const start = (clusterToken: string, dataDirectory: string): Promise<EmbeddedServer> =>
    Skein.start({
      name: 'A',
      listen: address,
      cluster: [{ name: 'A', address }],
      engine: 'memory',
      thread: false,
      dataDirectory: join(directory, dataDirectory),
      clusterKey: new Uint8Array(32).fill(5),
      clusterToken,
    })
  const fill = async (from: Client, count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await from.put(`k/${i}`, `${i}`)
  }

  test('the old cluster’s watches, scans, leases and locks fail with a reason, and waits re-read the state', async (t) => {
    const old = await start('old', 'old')
    t.after(() => old.stop())
    await fill(client, 10)
    const watch = client.watch({ prefix: 'k/' })
    await watch.started
    const pages = client.scan({ prefix: 'k/', pageSize: 2 }).pages()[Symbol.asyncIterator]()
    await pages.next()
    // The TTL is long enough for a renewal to reach the new cluster, even if it starts slowly.
    const lease = await client.grantLease(20)
    const lock = await client.lock('a', { ttlSeconds: 20 })
    await client.barrier('gate').raise()
    const opened = client.barrier('gate').wait()
    await new Promise((resolve) => setTimeout(resolve, 50))
    await old.stop()

    const anew = await start('new', 'new')
    try {
      await opened
      await fill(anew.client, 30)
      await assert.rejects(watch[Symbol.asyncIterator]().next(), isOther)
      await assert.rejects(async () => pages.next(), isOther)
      for (const { signal } of [lease, lock]) {
        if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve))
        assert.ok(signal.reason instanceof SkeinError)
        assert.equal(signal.reason.code, 'wrong-cluster')
      }
      const { value } = (await client.with({ codec: codecs.text }).get('k/29')) ?? {}
      assert.equal(value, '29')
    } finally {
      await anew.stop()
    }
  })

  test('a cluster recreated with the same name and id is detected by its revisions', async (t) => {
    const old = await start('same', 'one')
    t.after(() => old.stop())
    await fill(client, 10)
    const watch = client.watch({ prefix: 'k/' })
    await watch.started
    await old.stop()
    const anew = await start('same', 'other')
    try {
      await assert.rejects(watch[Symbol.asyncIterator]().next(), isOther)
    } finally {
      await anew.stop()
    }
  })
})
