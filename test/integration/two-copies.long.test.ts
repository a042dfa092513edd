/** A monorepo or a bundler gives an application two copies of the package. The objects of one must work with the other. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { withBackend } from 'bullmq'
import { build } from 'esbuild'
import { z } from 'zod'
import type * as bullmq from '../../src/bullmq.ts'
import type * as library from '../../src/index.ts'
import { repository } from '../architecture/sources.ts'
import { createSite } from './open/processes.testkit.ts'

async function secondCopy(t: TestContext): Promise<typeof library & typeof bullmq> {
  const outfile = join(repository(), `dist/copy-${process.pid}.mjs`)
  const contents = "export * from './index.js'; export { createSkeinBackend } from './bullmq.js'"
  const stdin = { contents, resolveDir: join(repository(), 'dist/src') }
  await build({ stdin, outfile, bundle: true, packages: 'external', format: 'esm', platform: 'node' })
  t.after(async () => rm(outfile))
  return import(pathToFileURL(outfile).href)
}

test('the main calls of a client take the objects of a second copy', async (t) => {
  const [site, copy] = await Promise.all([createSite(t), secondCopy(t)])
  const skein = site.open()
  await skein.start()
  const { client } = skein
  const other = copy.Skein.open({ ...site.options, handleSignals: false, thread: false }).client
  const raw = client.with({ prefix: 'users/' })
  const schema = z.object({ visits: z.number(), role: z.string().default('guest') })
  const users = client.with({ prefix: 'users/', codec: copy.codecs.json(schema) })
  await raw.put('ann', { visits: 1, phone: '555' })

  await t.test('a schema keeps its safeguards', async () => {
    assert.equal(await users.index(['role']).where({ role: 'guest' }).count(), 1)
    await users.update('ann', (ann) => ({ role: 'guest', visits: (ann?.visits ?? 0) + 1 }))
    assert.deepEqual((await raw.get('ann'))?.value, { visits: 2, role: 'guest', phone: '555' })
    await assert.rejects(users.put('bob', { visits: 'many' } as never), copy.SkeinError)
  })

  await t.test('a JSON codec refuses to lose data', async () => {
    const lossy = client.with({ prefix: 'lossy/', codec: copy.codecs.json() })
    await assert.rejects(lossy.put('a', { tags: new Set([1]) }), { code: 'invalid-request', message: /type Set/ })
  })

  await t.test('a transaction takes views, queries and operations', async () => {
    const notes = other.with<{ by: string }>({ prefix: 'notes/' })
    await notes.index(['by']).build()
    await client.transact(async (tx) => {
      assert.equal(await tx.get(notes, 'a'), undefined)
      tx.do(notes.op.put('a', { by: 'ann' }))
      tx.do(other.queue('mails').op.push('hello'))
    })
    assert.deepEqual(
      [await notes.index(['by']).where({ by: 'ann' }).count(), await client.queue('mails').size()],
      [1, 1],
    )
  })

  await t.test('a query takes operators, and a commit enforces unique fields', async () => {
    const named = other.with<{ name: string }>({ prefix: 'named/', unique: [['name']] })
    await client.writeMany([named.op.put('1', { name: 'ann' }), named.op.put('2', { name: 'bob' })])
    await assert.rejects(client.writeMany([named.op.put('3', { name: 'ann' })]), { code: 'unique-violation' })
    const byName = client.with<{ name: string }>({ prefix: 'named/' }).index(['name'])
    for (const name of [copy.gte('b').lt('c'), copy.oneOf('bob', 'cy')])
      assert.equal((await byName.where({ name }).first())?.key, '2')
  })

  await t.test('an event stream has its heartbeat', async () => {
    const reader = copy.eventStream(raw.follow('ann')).body?.getReader() ?? assert.fail()
    await reader.read()
    assert.equal(Buffer.from((await reader.read()).value ?? []).toString(), ':\n\n')
    await reader.cancel()
  })

  await t.test('BullMQ runs on the client', async () => {
    const { Queue, Worker } = withBackend(copy.createSkeinBackend)
    const connection = { client }
    const queue = new Queue('reports', { connection })
    const worker = new Worker('reports', async () => 'done', { connection })
    await Promise.all([new Promise((resolve) => void worker.once('completed', resolve)), queue.add('monthly', {})])
    await Promise.all([worker.close(), queue.close()])
  })

  await t.test("the stop waits for the second copy's calls", async () => {
    await Promise.all([other.put('last', 'x'), skein.stop()])
  })
})

test('the client has no private symbol, except for what never leaves its copy', () => {
  const folder = join(repository(), 'src/client')
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !/\.test(kit)?\.ts$/.test(file))
    .flatMap((file) => Array.from(readFileSync(join(folder, file), 'utf8').matchAll(/const (\w+)[^=\n]*= Symbol\(/g)))
    .map(([, name = '']) => name)
  assert.deepEqual(names.sort(), ['DECODE', 'MERGING', 'SESSION'], 'use Symbol.for')
})
