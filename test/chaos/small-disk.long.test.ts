/** An embedded server with default options on a small tmpfs, whose mounting needs privileges. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Skein, SkeinError, type Client, type EmbeddedServer, type ServerOptions } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { mountTmpfs, run, unmountable } from './tmpfs.testkit.ts'

const DISK_MIB = 96
const VALUE = new Uint8Array(500_000)

type SmallDisk = {
  readonly directory: string
  /** The codes of the process warnings so far. */
  readonly warnings: readonly unknown[]
  readonly start: (options?: Pick<ServerOptions, 'autoCompaction'>) => Promise<EmbeddedServer>
}

function diskTest(name: string, body: (disk: SmallDisk) => Promise<void>): void {
  test(name, { skip: unmountable() }, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-small-'))
    assert.ok(mountTmpfs(directory, DISK_MIB))
    const servers: EmbeddedServer[] = []
    const warnings: unknown[] = []
    const onWarning = (warning: Error): void => void warnings.push((warning as NodeJS.ErrnoException).code)
    process.on('warning', onWarning)
    t.after(async () => {
      process.off('warning', onWarning)
      for (const server of servers) await server.stop()
      run('umount', ['-l', directory])
      rmSync(directory, { recursive: true, force: true })
    })
    const listen = `127.0.0.1:${(await freePorts(1))[0]}`
    const start: SmallDisk['start'] = async (options) => {
      const server = await Skein.start({ dataDirectory: join(directory, 'data'), listen, ...options })
      servers.push(server)
      await server.ready({ featureLevel: true })
      return server
    }
    return body({ directory, warnings, start })
  })
}

async function fits(client: Client, key: string): Promise<boolean> {
  try {
    await client.put(key, VALUE)
    return true
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'disk-full') return false
    throw error
  }
}

async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + 60_000; !(await condition()); await sleep(100))
    assert.ok(performance.now() < endMs, what)
}

diskTest(
  'updates of three times the disk succeed, with one warning of the shorter history',
  async ({ start, warnings }) => {
    const { client } = await start()
    for (let i = 0; i < 6 * DISK_MIB; i++) await client.put('record', VALUE)
    assert.equal(warnings.filter((code) => code === 'history-shortened').length, 1)
    assert.ok(!warnings.includes('disk-full'))
    const { oldestRevision, newestRevision } = await client.historyBounds()
    assert.ok(newestRevision - oldestRevision >= 5, 'the recent history stays')
  },
)

diskTest('live data that fills the disk can be deleted, and writes then resume', async (disk) => {
  const { start, warnings, directory } = disk
  const { client } = await start()
  let count = 0
  while (await fits(client, `rows/${count}`)) count++
  assert.ok(count > DISK_MIB, `only ${count} values fit`)
  await until('a warning', () => warnings.includes('disk-full'))
  assert.ok(warnings.slice(0, warnings.indexOf('disk-full')).includes('disk-filling'))
  assert.equal((await client.deleteRange({ prefix: 'rows/' })).deleted, count)
  // The delete has grown the database file, which may have left the WAL no room for a write.
  await until('the database file shrinks', () => statfsSync(directory).bfree > statfsSync(directory).blocks / 2)
  await until('writes resume', async () => fits(client, 'again'))
})

diskTest('a retention holds, and the full server still starts and compacts', async ({ start, directory }) => {
  const options = { autoCompaction: { mode: 'periodic', retentionMs: 86_400_000 } } as const
  const first = await start(options)
  const { revision } = await first.client.put('record', 'oldest')
  for (let i = 0; i < 1.3 * DISK_MIB; i++) await first.client.put('record', VALUE)
  await until('a reserve', () => existsSync(join(directory, 'data/engine/reserve')))
  await first.stop()
  assert.throws(() => writeFileSync(join(directory, 'other'), new Uint8Array(DISK_MIB * 2 ** 20)), { code: 'ENOSPC' })

  const { client } = await start(options)
  const { header, count } = await client.range({ key: 'record', revision })
  assert.equal(count, 1)
  await client.compact(header?.revision ?? 0, { physical: true })
  await until('writes resume', async () => fits(client, 'again'))
})
