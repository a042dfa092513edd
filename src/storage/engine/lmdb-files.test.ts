/** Which files the LMDB store leaves after open, defragmentation and close, including on disk errors. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import * as lmdb from 'lmdb'
import { err, failure, text, utf8, type Done, type Result } from '../../platform/base/index.ts'
import { type DiskFile, FIRST_DATA_SLOT, type Store, type World } from '../../platform/world/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { openDatabases } from './lmdb-databases.ts'
import { openLmdbStore } from './lmdb.ts'

const KEY = utf8('key')
const resultOf = <T>(start: (done: Done<T>) => void): Promise<Result<T>> => new Promise(start)

async function valueOf<T>(start: (done: Done<T>) => void): Promise<T> {
  const result = await resultOf(start)
  assert.ok(result.ok, result.ok ? '' : result.error.message)
  return result.value
}

/** Returns a directory on a disk that records its operations and fails the first one named `failing`. */
function bench(context: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-files-'))
  const real = openNodeWorld({ onFail: (violation) => assert.fail(violation) })
  context.after(() => {
    real.stop()
    rmSync(directory, { recursive: true, force: true })
  })
  const disk = { steps: [] as string[], failing: '', openFiles: 0, onRemoved: (_name: string): void => undefined }
  const watched = <T extends object>(inner: T, fileName?: string): T =>
    new Proxy(inner, {
      get(_, method: string) {
        const own = (inner as Record<string, unknown>)[method]
        if (typeof own !== 'function') return own
        return (...all: unknown[]): void => {
          const done = all.pop() as Done<unknown>
          const name = fileName ?? (all[0] === directory ? '.' : basename(String(all[0])))
          disk.steps.push(`${method} ${name}`)
          if (disk.failing === `${method} ${name}`) {
            disk.failing = ''
            return real.endOfTurn(() => done(err(failure('disk-full', 'the test says so'))))
          }
          own.call(inner, ...all, (result: Result<DiskFile>) => {
            const isOpened = method === 'open' && result.ok
            disk.openFiles += isOpened ? 1 : method === 'close' ? -1 : 0
            done(isOpened ? { ok: true, value: watched(result.value, name) } : result)
            if (method === 'remove') disk.onRemoved(name)
          })
        }
      },
    })
  const world: World = { ...real, disk: watched(real.disk) }
  const open = (done: Done<Store>): void => openLmdbStore(world, directory, done)
  return { directory, disk, open, world, files: () => readdirSync(directory).toSorted() }
}

const put = (store: Store, value: Uint8Array): Promise<void> =>
  valueOf((done) => store.commit((transaction) => transaction.put(FIRST_DATA_SLOT, KEY, value), done))
const removeLeftovers = (store: Store): Promise<void> => valueOf((done) => store.leftovers?.remove(done))
const close = (store: Store): Promise<void> => valueOf((done) => store.close(done))

test('a disk error at any step of opening is reported, and the next open creates a valid file', async (context) => {
  const { directory, disk, open, files } = bench(context)
  const first = ['makeDirectory .', 'list .', 'readWhole new.mdb', 'replace data.mdb']
  for (const failing of [...first, 'open data.mdb', 'size data.mdb', 'read data.mdb', 'open data.mdb-lock']) {
    // A leftover from a crash.
    if (failing === first[2]) writeFileSync(join(directory, 'new.mdb'), 'half a file')
    disk.failing = failing
    const opened = await resultOf(open)
    assert.deepEqual([opened.ok || opened.error.code, disk.openFiles], ['disk-full', 0], failing)
  }
  const store = await valueOf(open)
  assert.deepEqual([files(), disk.openFiles], [['data.mdb', 'data.mdb-lock'], 0])
  assert.equal(statSync(join(directory, 'data.mdb-lock')).mode & 0o077, 0, 'other users cannot open it')
  await close(store)
  assert.deepEqual(files(), ['data.mdb'])
})

test('a failed defragmentation leaves no file, and a complete copy is durable before it becomes current', async (context) => {
  const { directory, disk, open, files } = bench(context)
  const store = await valueOf(open)
  const steps = ['open data-1.mdb', 'datasync data-1.mdb', 'syncDirectory .', 'read data-1.mdb', 'replace current']
  for (const failing of steps) {
    disk.failing = failing
    const copied = await resultOf((done: Done<void>) => store.compact(done))
    assert.deepEqual([copied.ok, files(), disk.openFiles], [false, ['data.mdb', 'data.mdb-lock'], 0], failing)
    await put(store, utf8(failing))
  }
  writeFileSync(join(directory, 'data-1.mdb'), 'half a copy')
  const view = store.pin()
  disk.steps.length = 0
  await valueOf((done: Done<void>) => store.compact(done))
  assert.deepEqual([...new Set(disk.steps.filter((step) => steps.includes(step)))], steps)
  const isRemoved = new Promise((resolve) => void (disk.onRemoved = (name) => name === 'data.mdb-lock' && resolve(0)))
  for (let i = 0; i < 2; i++) view.close()
  await isRemoved
  assert.deepEqual(files(), ['current', 'data-1.mdb', 'data-1.mdb-lock'])
  assert.equal(statSync(join(directory, 'data-1.mdb-lock')).mode & 0o077, 0)
  store.pin()
  await close(store)

  for (const name of ['data.mdb', 'data.mdb-lock', 'data-2.mdb', 'notes.txt']) writeFileSync(join(directory, name), '')
  disk.failing = 'readWhole current'
  assert.equal((await resultOf(open)).ok, false)
  const again = await valueOf(open)
  assert.equal(text(again.get(FIRST_DATA_SLOT, KEY) ?? KEY), 'replace current')
  assert.deepEqual(again.leftovers?.dataFiles().toSorted(), ['data-2.mdb', 'data.mdb'])
  await removeLeftovers(again)
  await close(again)
  assert.deepEqual(files(), ['current', 'data-1.mdb', 'notes.txt'])

  for (const [named, code] of [
    ['notes.txt', 'engine-damaged'],
    ['data.mdb', 'not-found'],
  ] as const) {
    writeFileSync(join(directory, 'current'), named)
    const opened = await resultOf(open)
    assert.deepEqual([opened.ok || opened.error.code, files()], [code, ['current', 'data-1.mdb', 'notes.txt']])
  }
})

test('a store that lost its pointer file is refused, and keeps its data', async (context) => {
  const { directory, open, files } = bench(context)
  const store = await valueOf(open)
  await put(store, utf8('kept'))
  await valueOf((done: Done<void>) => store.compact(done))
  await close(store)
  rmSync(join(directory, 'current'))

  const opened = await resultOf(open)
  assert.ok(!opened.ok)
  assert.deepEqual([opened.error.code, files()], ['engine-damaged', ['data-1.mdb']])
  assert.match(opened.error.message, /current is missing; it should name data-1\.mdb$/)

  writeFileSync(join(directory, 'current'), 'data-1.mdb')
  const repaired = await valueOf(open)
  assert.equal(text(repaired.get(FIRST_DATA_SLOT, KEY) ?? KEY), 'kept')
  await valueOf((done: Done<void>) => repaired.compact(done))
  await close(repaired)

  // An interrupted first defragmentation cannot leave these two files.
  rmSync(join(directory, 'current'))
  copyFileSync(join(directory, 'data-2.mdb'), join(directory, 'data.mdb'))
  assert.deepEqual([(await resultOf(open)).ok, files()], [false, ['data-2.mdb', 'data.mdb']])
  renameSync(join(directory, 'data-2.mdb'), join(directory, 'data-1.mdb'))
  await close(await valueOf(open))
  assert.deepEqual(files(), ['data-1.mdb', 'data.mdb'])
})

test('a file that cannot be removed is retried, unless a defragmentation has reused its name', async (context) => {
  const { directory, disk, open, files } = bench(context)
  await close(await valueOf(open))
  writeFileSync(join(directory, 'data-1.mdb'), 'half a copy')
  const store = await valueOf(open)
  disk.failing = 'remove data-1.mdb'
  await assert.rejects(removeLeftovers(store))
  disk.failing = 'remove data.mdb'
  await valueOf((done: Done<void>) => store.compact(done))
  assert.ok(files().includes('data.mdb'))
  await removeLeftovers(store)
  await close(store)
  assert.deepEqual(files(), ['current', 'data-1.mdb'])
})

test('reported sizes track each commit, and the in-use size suffices for a defragmented copy', async (context) => {
  const { directory, open } = bench(context)
  const store = await valueOf(open)
  const [whole, inUse] = [store.sizeBytes(), store.inUseBytes()]
  await put(store, new Uint8Array(400_000))
  assert.ok(store.sizeBytes() > whole + 400_000 && store.inUseBytes() > inUse + 400_000)
  assert.equal(store.sizeBytes(), statSync(join(directory, 'data.mdb')).size)
  await valueOf((done: Done<void>) =>
    store.commit((transaction) => {
      transaction.clear(FIRST_DATA_SLOT)
      for (let i = 0; i < 500; i++) transaction.put(store.slots - 1, utf8(String(i).padStart(500)), KEY)
    }, done),
  )
  assert.equal(store.get(FIRST_DATA_SLOT, KEY), undefined)
  const needed = store.inUseBytes()
  await valueOf((done: Done<void>) => store.compact(done))
  const free = store.sizeBytes() - needed
  assert.ok(free >= 0 && free <= 6 * 4096, `${free} bytes more than were in use`)
  await close(store)
})

/** LMDB flags that acknowledge a commit before it is durable; see `lmdb.ts`. */
const UNSAFE = 0x1000 | 0x1_0000 | 0x4_0000 | 0x8_0000 | 0x10_0000
type Native = { readonly nativeAddon: { getEnvFlags(address: number): number } }

test('LMDB syncs every live file, and defragmentation deletes the old one before it completes', async (context) => {
  const { directory, open, files, world } = bench(context)
  const store = await valueOf(open)
  const unsafeFlagsOf = async (name: string): Promise<number> => {
    // A file that is open already keeps the flags that it has.
    const { root } = openDatabases(world, directory, name)
    const { address } = (root as unknown as { readonly env: { readonly address: number } }).env
    const flags = (lmdb as unknown as Native).nativeAddon.getEnvFlags(address)
    await root.close()
    return flags & UNSAFE
  }
  assert.equal(await unsafeFlagsOf('data.mdb'), 0)
  await valueOf((done: Done<void>) => store.compact(done))
  assert.deepEqual([files(), await unsafeFlagsOf('data-1.mdb')], [['current', 'data-1.mdb', 'data-1.mdb-lock'], 0])
  await close(store)
})

test('a child process inherits no descriptor of the data file, also after a defragmentation', async (context) => {
  const store = await valueOf(bench(context).open)
  const inherited = (): string => execFileSync('ls', ['-l', '/proc/self/fd'], { encoding: 'utf8' })
  assert.doesNotMatch(inherited(), /\.mdb/)
  await valueOf((done: Done<void>) => store.compact(done))
  assert.doesNotMatch(inherited(), /\.mdb/)
  await new Promise((closed) => store.close(closed))
})
