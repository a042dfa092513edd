/** An embedded server with default options on a small tmpfs, whose mounting needs privileges. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Skein, SkeinError, type Client, type EmbeddedServer, type ServerOptions } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { mountTmpfs, run, unmountable, until } from './tmpfs.testkit.ts'

const DISK_MIB = 96
const VALUE = new Uint8Array(500_000)

type SmallDisk = {
  readonly directory: string
  /** The codes of the process warnings so far. */
  readonly warnings: readonly unknown[]
  readonly start: (options?: Pick<ServerOptions, 'autoCompaction'>) => Promise<EmbeddedServer>
}

function diskTest(name: string, body: (disk: SmallDisk) => Promise<void>, sizeMib = DISK_MIB): void {
  test(name, { skip: unmountable() }, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-small-'))
    assert.ok(mountTmpfs(directory, sizeMib))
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

const fits = async (client: Client, key: string, value = VALUE): Promise<boolean> => isAdmitted(client.put(key, value))

async function isAdmitted(write: Promise<unknown>): Promise<boolean> {
  try {
    await write
    return true
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'disk-full') return false
    throw error
  }
}

const rowKey = (i: number): string => `rows/${String(i).padStart(5, '0')}`

/** Writes `atOnce` values at a time until one is rejected. Returns how many were stored. */
async function fill(write: (i: number) => Promise<unknown>, atOnce = 1): Promise<number> {
  // On a busy machine, the end of a burst may wait longer than the server lets it.
  const persist = async (i: number): Promise<unknown> =>
    write(i).catch(async (error: Error) =>
      /does not fit .* yet/.test(error.message) ? persist(i) : Promise.reject(error),
    )
  for (let count = 0; ; count += atOnce) {
    const results = await Promise.all(Array.from({ length: atOnce }, async (_, i) => isAdmitted(persist(count + i))))
    if (results.includes(false)) return count + results.filter(Boolean).length
  }
}

diskTest(
  'updates of three times the disk succeed, with one warning of the shorter history',
  async ({ start, warnings }) => {
    const { client } = await start()
    for (let i = 0; i < 6 * DISK_MIB; i++) await client.put('record', VALUE)
    assert.equal(warnings.filter((code) => code === 'history-shortened').length, 1)
    assert.ok(!warnings.includes('disk-full'))
    const { oldestRevision, newestRevision, limitedBy } = await client.historyBounds()
    assert.equal(limitedBy, 'disk')
    assert.ok(newestRevision - oldestRevision >= 5, 'the recent history stays')
  },
)

diskTest('live data that fills the disk can be deleted, and writes then resume', async (disk) => {
  const { start, warnings, directory } = disk
  const { client } = await start()
  const count = await fill(async (i) => client.put(rowKey(i), VALUE))
  assert.ok(count > DISK_MIB, `only ${count} values fit`)
  await until('a warning', () => warnings.includes('disk-full'))
  assert.ok(warnings.slice(0, warnings.indexOf('disk-full')).includes('disk-filling'))
  assert.equal((await client.deleteRange({ prefix: 'rows/' })).deleted, count)
  await until('writes resume', async () => fits(client, 'again'))
  await until('the database file shrinks', () => statfsSync(directory).bfree > statfsSync(directory).blocks / 2)
})

diskTest('bursts stop at the reserve, and refill what each partial delete has freed', async ({ start, warnings }) => {
  const { client } = await start()
  const kept = await fill(async (i) => client.put(rowKey(i), VALUE), 40)
  await client.deleteRange({ key: rowKey(kept >> 1), rangeEnd: 'rows0' })
  for (const round of [1, 2]) {
    await until('writes resume', async () => fits(client, 'again'))
    const count = await fill(async (i) => client.put(`more/${i}`, VALUE), 40)
    assert.ok(count > 0.3 * kept, `only ${count} values fit in round ${round}, where ${kept >> 1} were deleted`)
    await client.deleteRange({ prefix: 'more/' })
  }
  assert.equal(warnings.filter((code) => code === 'disk-full').length, 3)
  assert.ok(!warnings.includes('server-log'), 'no write has met ENOSPC')
})

diskTest(
  'a delete fits although the file grows with the deleted bytes',
  async ({ start, warnings }) => {
    const { client } = await start()
    const value = new Uint8Array(200_000)
    const count = await fill(async (i) => client.put(rowKey(i), value), 8)
    assert.equal((await client.deleteRange({ prefix: 'rows/' }, { timeoutMs: 60_000 })).deleted, count)
    await until('writes resume', async () => fits(client, 'again'))
    assert.ok(!warnings.includes('server-log'), 'no write has met ENOSPC')
  },
  256,
)

diskTest('overwrites beside a stalled backup stop in time, and resume after it', async ({ start }) => {
  const { client, address } = await start()
  const value = new Uint8Array(60_000)
  for (let i = 0; i < 400; i++) await client.put(rowKey(i), value)
  const backup = client.maintenance.snapshot(address)[Symbol.asyncIterator]()
  await backup.next()
  await fill(async (i) => client.put(rowKey(i % 8), value), 8)
  await assert.rejects(client.put('record', VALUE), { code: 'disk-full', message: /a backup or snapshot holds/ })
  while ((await backup.next()).done !== true);
  await until('writes resume', async () => fits(client, 'again'))
})

diskTest('bursts into an available space stop at the reserve too', async ({ start, warnings }) => {
  const { client } = await start()
  await client.spaces.create('carts', { kind: 'available' })
  const carts = client.space('carts', { kind: 'available' })
  const count = await fill(async (i) => carts.register(rowKey(i)).put('x'.repeat(VALUE.length)), 100)
  assert.ok(count > DISK_MIB, `only ${count} values fit`)
  assert.ok(!warnings.includes('server-log'), 'no write has met ENOSPC')
  for (let i = 0; i < count >> 1; i++) await carts.register(rowKey(i)).delete()
  await until('writes resume', async () => fits(client, 'again'))
})

/** Not even a lease fits afterwards. */
async function fillUp(client: Client): Promise<void> {
  for (const size of [5_000, 100]) await fill(async (i) => client.put(`rest/${size}/${i}`, new Uint8Array(size)), 32)
  await fill(async () => client.grantLease(600, { keepAlive: false }), 32)
}

diskTest('a worker that starts on a full disk drains the backlog', async ({ start }) => {
  const { client } = await start()
  const queue = client.queue('mails')
  const pushed = await fill(async () => queue.push('x'.repeat(100_000)), 8)
  await fillUp(client)
  const ran = new Set<string>()
  const worker = queue.work(async ({ id }) => void ran.add(id), { concurrency: 4 })
  try {
    await until('the backlog is drained', async () => (await queue.size()) === 0)
  } finally {
    await worker.stop()
  }
  assert.equal(ran.size, pushed)
  await until('writes resume', async () => fits(client, 'again'))
})

diskTest('large values that find no adjacent free pages can still be deleted', async ({ start, warnings }) => {
  const { client } = await start()
  const [small, large] = [new Uint8Array(60_000), new Uint8Array(1_000_000)]
  const count = await fill(async (i) => client.put(rowKey(i), small), 8)
  for (let i = 0; i < count; i += 2) await client.deleteRange({ key: rowKey(i) })
  await client.compact((await client.historyBounds()).newestRevision, { physical: true })
  await until('writes resume', async () => fits(client, 'again', small))
  const stored = await fill(async (i) => client.put(`large/${i}`, large))
  assert.ok(stored > 0 && stored < 15, `${stored} large values fit`)
  await client.deleteRange({ prefix: 'large/' })
  const { revision } = await client.deleteRange({ prefix: 'rows/' })
  // Until another write is rejected, this history stays for an undo. The server checks at least every five seconds.
  await sleep(6_000)
  assert.ok((await client.historyBounds()).oldestRevision < revision)
  await until('large values fit again', async () => fits(client, 'again', large))
  assert.ok(!warnings.includes('server-log'), 'no write has met ENOSPC')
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
