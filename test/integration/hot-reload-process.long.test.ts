/** The parts of hot reloads that need a real process: its lock, stack traces, environment, packages and BullMQ. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { compileFunction } from 'node:vm'
import { withBackend } from 'bullmq'
import { build } from 'esbuild'
import { createSkeinBackend } from '../../src/bullmq.ts'
import { temporaryDirectory, untilTrue } from '../../src/cli/cli.testkit.ts'
import * as library from '../../src/index.ts'
import type { OpenedSkein, Worker } from '../../src/index.ts'
import { repository } from '../architecture/sources.ts'

type Start = (copy?: typeof library) => Promise<OpenedSkein>

function starter(t: TestContext): Start {
  const directory = temporaryDirectory()
  const { env } = process
  process.env = { ...env, NODE_ENV: 'development', NEXT_RUNTIME: 'nodejs' }
  let last: OpenedSkein | undefined
  t.after(async () => {
    process.env = env
    await last?.stop()
    await directory.remove()
  })
  return async ({ Skein } = library) => {
    last = Skein.open({ dataDirectory: directory.path, listen: '127.0.0.1:0', thread: false, handleSignals: false })
    await last.start()
    return last
  }
}

/** Handlers that keep their job until `expected` are running, which shows that all those workers are alive. */
function meeting(expected: readonly string[]) {
  const names: string[] = []
  const met = async (): Promise<void> => untilTrue('the handlers run', async () => names.length >= expected.length)
  return {
    handler: (name: string) => async (): Promise<void> => {
      names.push(name)
      await met()
    },
    assertMet: async ({ client }: OpenedSkein): Promise<void> => {
      await client.queue('mails').pushMany([...expected])
      await met()
      assert.deepEqual(names.sort(), expected)
    },
  }
}

test('a second Skein.start names this process and Skein.open, also in a race', async (t) => {
  const directory = temporaryDirectory()
  const start = async (thread: boolean) =>
    library.Skein.start({ dataDirectory: directory.path, listen: '127.0.0.1:0', thread })
  const expected = { code: 'data-in-use', message: /this process/, hint: /`Skein.open`/ }
  const starts = [start(false), start(false)]
  t.after(async () => {
    await (await Promise.any(starts)).stop()
    await directory.remove()
  })
  await Promise.allSettled(starts)
  await assert.rejects(Promise.all(starts), expected)
  await assert.rejects(start(true), expected)
})

test('the starting module may have several workers of a queue, and a removed one is reported', async (t) => {
  const start = starter(t)
  const server = await start()
  const { handler, assertMet } = meeting(['a', 'b'])
  server.client.queue('mails').work(handler('a'))
  await server.readiness()
  server.client.queue('mails').work(handler('b'))
  await assertMet(server)
  server.client.queue('removed').work(async () => undefined)
  const warning = new Promise((resolve) => t.mock.method(process, 'emitWarning', resolve))
  const { client } = await start()
  client.queue('mails').work(async () => undefined)
  assert.match(String(await warning), /has stopped the worker of removed, without/)
})

test('a module that only imports the server replaces its workers', { timeout: 60_000 }, async (t) => {
  const server = await starter(t)()
  const { handler, assertMet } = meeting(['new', 'new'])
  const code = 'return Promise.resolve().then(() => [mails.work(handle), mails.work(handle)])'
  const jobs = compileFunction(code, ['mails', 'handle'], { filename: 'jobs.js' })
  const evaluate = async (version: string): Promise<Worker[]> => jobs(server.client.queue('mails'), handler(version))
  const old = await evaluate('old')
  await evaluate('new')
  await Promise.all(old.map(async ({ stopped }) => stopped))
  await assertMet(server)
})

test('in production, a worker stops only for a successor', { timeout: 60_000 }, async (t) => {
  const start = starter(t)
  process.env['NODE_ENV'] = 'production'
  const { handler, assertMet } = meeting(['first'])
  const first = await start()
  const worker = first.client.queue('mails').work(handler('first'))
  const second = await start()
  assert.ok(!first.signal.aborted)
  await assertMet(second)
  second.client.queue('mails').work(async () => undefined)
  await worker.stopped
})

test('a second copy of the package gets the server, and errors of its own class', async (t) => {
  const outfile = join(repository(), 'dist/second-copy.mjs')
  const entryPoints = [join(repository(), 'dist/src/index.js')]
  await build({ entryPoints, outfile, bundle: true, packages: 'external', format: 'esm', platform: 'node' })
  t.after(async () => rm(outfile))
  const copy: typeof library = await import(pathToFileURL(outfile).href)
  const start = starter(t)
  const first = await start()
  const worker = first.client.queue('mails').work(async () => undefined)
  const second = await start(copy)
  await worker.stopped
  assert.equal((await second.server()).address, (await first.server()).address)
  await second.client.put('key', 'value')
  await assert.rejects(second.client.revokeLease(7n), copy.SkeinError)
})

test('a BullMQ worker finishes its job after a reload, takes no other, and can be closed', async (t) => {
  const start = starter(t)
  const { Queue, Worker } = withBackend(createSkeinBackend)
  const ran: string[] = []
  const evaluate = async (version: string) => {
    const connection = { client: (await start()).client }
    const handle = async (): Promise<void> => {
      ran.push(version)
      if (version === 'old') await untilTrue('a second job runs', async () => ran.length > 1)
    }
    return {
      worker: new Worker('mails', handle, { connection, concurrency: 2 }),
      queue: new Queue('mails', { connection }),
    }
  }
  const old = await evaluate('old')
  await old.queue.add('first', {})
  await untilTrue('the first job runs', async () => ran.length === 1)
  const { queue, worker } = await evaluate('new')
  await queue.addBulk(Array.from({ length: 20 }, () => ({ name: 'later', data: {} })))
  await untilTrue('all are completed', async () => (await queue.getCompletedCount()) === 21)
  await Promise.all([old.worker, old.queue, worker, queue].map(async (one) => one.close()))
  assert.equal(ran.lastIndexOf('old'), 0)
})
