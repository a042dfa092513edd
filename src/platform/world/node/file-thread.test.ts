import assert from 'node:assert/strict'
import { once } from 'node:events'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { Worker } from 'node:worker_threads'
import { type Done, utf8 } from '../../base/index.ts'
import type { DiskFile } from '../index.ts'
import { startFileThread } from './file-thread.ts'
import { openNodeWorld } from './index.ts'
import { withoutThreadPool } from './thread-pool.testkit.ts'

function temporary(t: TestContext): string {
  const directory = fs.mkdtempSync(join(tmpdir(), 'skein-file-thread-'))
  t.after(() => fs.rmSync(directory, { recursive: true }))
  return directory
}

function start(t: TestContext, change = (program: string) => program) {
  const workers: Worker[] = []
  const thread =
    startFileThread((program) => (workers[0] = new Worker(change(program), { eval: true, execArgv: [] }))) ??
    assert.fail()
  t.after(() => thread.stop())
  return {
    thread,
    worker: workers[0] as Worker,
    open: async (path: string) => promisify(thread.open.bind(thread))(path, 'w', 0o600),
    write: promisify(thread.writev.bind(thread)),
    close: promisify(thread.close.bind(thread)),
  }
}

const settled = <T>(call: (done: Done<T>) => void): Promise<T> =>
  new Promise((resolve, reject) => call((result) => (result.ok ? resolve(result.value) : reject(result.error))))

test('a log is written and rotated while the thread pool is blocked', async (t) => {
  const directory = temporary(t)
  const world = openNodeWorld({ directory, onFail: assert.fail, walThread: true })
  t.after(() => world.stop())
  const { disk } = world
  fs.mkdirSync(join(directory, 'log'))
  await withoutThreadPool(directory, async () => {
    const file = await settled<DiskFile>((done) => disk.open('log/1', { create: true, durable: true }, done))
    await settled<void>((done) => file.write(0, [utf8('-one').subarray(1), utf8(' two three')], done))
    await settled<void>((done) => file.truncate(7, done))
    await settled<void>((done) => file.datasync(done))
    await settled<void>((done) => disk.syncDirectory('log/', done))
    await settled<void>((done) => disk.replace('log/newest', [utf8('1')], done))
    await settled<void>((done) => file.close(done))
  })
  const read = (name: string) => fs.readFileSync(join(directory, 'log', name), 'utf8')
  assert.deepEqual([read('1'), read('newest')], ['one two', '1'])
})

test('errors keep their code, the caller keeps its bytes, and the thread exits when stopped', async (t) => {
  const directory = temporary(t)
  const { thread, worker, open, write, close } = start(t)
  await assert.rejects(open(join(directory, 'no', 'file')), { code: 'ENOENT' })
  const fd = await open(join(directory, 'file'))
  const bytes = Uint8Array.of(1, 2, 3)
  const calls = Promise.all([write(fd, [bytes], 0), close(fd)])
  const exited = once(worker, 'exit')
  thread.stop()
  assert.deepEqual([await calls, bytes.length], [[3, undefined], 3])
  worker.ref()
  assert.deepEqual(await exited, [0])
})

test('calls complete in order with their own results, whether they use shared memory or a message', async (t) => {
  const path = join(temporary(t), 'file')
  const { open, write, close } = start(t)
  const fd = await open(path)
  const expected: Uint8Array[] = []
  let offset = 0
  for (let round = 0; round < 200; round++) {
    const order: number[] = []
    const calls = Array.from({ length: 1 + (round % 3) }, async (_, i) => {
      const [isBad, size] = [(round + i) % 7 === 0, [1, 0, 65_535, 300, 65_536][(round + i) % 5] as number]
      const parts = [new Uint8Array(size).fill(round), Uint8Array.of(i)]
      const written = write(isBad ? 999_999 : fd, parts, offset)
      if (!isBad) expected.push(...parts)
      if (!isBad) offset += size + 1
      const result = await written.then(String, (error: NodeJS.ErrnoException) => error.code)
      assert.equal(result, isBad ? 'EBADF' : String(size + 1))
      order.push(i)
    })
    await Promise.all(calls)
    assert.deepEqual(
      order,
      order.toSorted((a, b) => a - b),
    )
  }
  await close(fd)
  assert.ok(fs.readFileSync(path).equals(Buffer.concat(expected)))
})

test('the pool takes over if the thread cannot start', async (t) => {
  assert.equal(
    startFileThread(() => assert.fail('forbidden')),
    undefined,
  )
  const path = join(temporary(t), 'file')
  const { open, write, close } = start(t, () => 'throw new Error("no memory")')
  const fd = await open(path)
  await write(fd, [utf8('kept')], 0)
  await close(fd)
  assert.equal(fs.readFileSync(path, 'utf8'), 'kept')
})

test('once a running thread has died, every call fails with EIO', async (t) => {
  const { open, write } = start(t, (program) => `${program}; fs.writevSync = () => process.exit(1)`)
  const fd = await open(join(temporary(t), 'file'))
  for (const _ of ['in flight', 'later']) await assert.rejects(write(fd, [utf8('x')], 0), { code: 'EIO' })
})

test('the thread frees the bytes of a write without waiting for a garbage collection', async (t) => {
  const probe = `
    const parts = []
    const { writevSync } = fs
    fs.writevSync = (...args) => (parts.push(...args[1]), writevSync(...args))
    fs.closeSync = () => parts.reduce((sum, part) => sum + part.buffer.byteLength, 0)`
  const { open, write, close } = start(t, (program) => program + probe)
  const fd = await open(join(temporary(t), 'file'))
  assert.equal(await write(fd, [new Uint8Array(65_536), new Uint8Array(), utf8('end')], 0), 65_539)
  assert.equal(await close(fd), 0)
})
