/** Three embedded servers with default options on small tmpfs disks, whose mounting needs privileges. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Skein, type EmbeddedServer } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { mountTmpfs, run, unmountable, until } from './tmpfs.testkit.ts'

const DISK_MIB = 128
/** The follower rejects two snapshots (DISK-18), and each backoff lasts up to 16 times as long as the transfer did. */
const CATCH_UP_MS = 300_000
const VALUE = new Uint8Array(200_000)

test(
  'a follower whose history takes half of its disk catches up after an outage',
  { skip: unmountable() },
  async (t) => {
    const root = mkdtempSync(join(tmpdir(), 'skein-small-'))
    const cluster = (await freePorts(3)).map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
    const started: EmbeddedServer[] = []
    const warnings: unknown[] = []
    const onWarning = (warning: Error): void => void warnings.push((warning as NodeJS.ErrnoException).code)
    process.on('warning', onWarning)
    t.after(async () => {
      process.off('warning', onWarning)
      for (const server of started) await server.stop()
      for (const { name } of cluster) run('umount', ['-l', join(root, name)])
      rmSync(root, { recursive: true, force: true })
    })
    const start = async ({ name, address }: (typeof cluster)[number]): Promise<EmbeddedServer> => {
      const dataDirectory = join(root, name, 'data')
      const server = await Skein.start({
        name,
        dataDirectory,
        listen: address,
        cluster,
        clusterKey: new Uint8Array(32).fill(4),
      })
      started.push(server)
      return server
    }
    for (const { name } of cluster) {
      mkdirSync(join(root, name))
      assert.ok(mountTmpfs(join(root, name), DISK_MIB))
    }
    const [first, second, third] = await Promise.all(cluster.map(start))
    assert.ok(first && second && third)
    await first.ready({ featureLevel: true })
    const { client } = first
    const revisionOf = async ({ address }: EmbeddedServer): Promise<number> =>
      (await client.status(address)).header?.revision ?? 0

    for (let i = 0; i < 310; i++) await client.put(`rows/${i % 10}`, VALUE)
    await until('the follower has applied all', async () => (await revisionOf(third)) === (await revisionOf(first)))
    await third.stop()
    const { revision } = await client.put('missed', 'while it was away')
    // This truncates the logs, as a long outage would.
    await client.maintenance.erase(first.address)
    await client.maintenance.erase(second.address)
    const returned = await start(cluster[2] ?? assert.fail())

    await until('the follower catches up', async () => (await revisionOf(returned)) >= revision, CATCH_UP_MS)
    assert.ok(warnings.includes('history-shortened'))
    assert.ok(!warnings.includes('server-log'), 'no write has met ENOSPC')
    assert.equal((await returned.client.range({ prefix: 'rows/', countOnly: true })).count, 10)
  },
)
