/** Several calls of `Skein.open` on one directory in a process: whose hooks are the same, and whose `stop` counts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { untilTrue } from '../../../src/cli/cli.testkit.ts'
import { createSite, linesOf } from './processes.testkit.ts'

const NEXT = { NEXT_RUNTIME: 'nodejs' }
const HERE = { thread: false }

for (const [name, NODE_ENV] of [
  ['hooks and workers that read alike all run in production', 'production'],
  ['without a framework they all run in development too', 'development'],
] as const)
  test(name, async (t) => {
    const site = await createSite(t)
    const feature = site.write(
      `const name = new URL(import.meta.url).search
      const meet = async () => (console.log('ran'), ++globalThis.running === 4 ? process.emit('met') : signalled('met'))
      skein.onStart(() => (globalThis.hooks++, client.queue(name).work(meet)))
      await skein.start()
      client.queue('common').work(meet)`,
      HERE,
    )
    const app = site.run(
      `globalThis.running = globalThis.hooks = 0
      for (const name of ['?a', '?b']) await import('${feature}' + name)
      await new Promise((ran) => skein.onStart('after the others', ran))
      if (globalThis.hooks !== 2) throw new Error('a hook was dropped')
      await Promise.all([signalled('met'), ...['?a', '?b', 'common', 'common'].map((name) => client.queue(name).push(1))])
      process.exit()`,
      { options: HERE, env: { NODE_ENV } },
    )
    assert.deepEqual([await app.exits(), linesOf(app).length], [0, 4])
  })

for (const framework of [{}, NEXT])
  test(`a name identifies a hook, whatever its code and place, with ${JSON.stringify(framework)}`, async (t) => {
    const site = await createSite(t)
    const hook = (version: string): string => `
      skein.onStart('worker', () => {
        client.queue('jobs').work(async () => console.log('ran ${version}'))
        return () => console.log('down ${version}')
      })
      skein.onDrain('log', () => console.log('drain ${version}'))`
    const first = site.write(hook('1'), HERE)
    const second = site.write(`${hook('2')}; skein.onStart('loaded', () => process.emit('loaded'))`, HERE)
    const run = async (NODE_ENV: string): Promise<string[]> => {
      const app = site.run(
        `await import('${first}')
        await skein.start()
        await Promise.all([signalled('loaded'), import('${second}')])
        await client.queue('jobs').push(1)
        while (await client.queue('jobs').size()) await sleep(20)
        await skein.stop()`,
        { options: HERE, env: { NODE_ENV, ...framework } },
      )
      assert.equal(await app.exits(), 0, app.output)
      return linesOf(app)
    }
    assert.deepEqual(await run('development'), ['down 1', 'ran 2', 'drain 2', 'down 2'])
    assert.deepEqual(await run('production'), ['ran 1', 'drain 1', 'down 1'])
  })

test('hooks need names only under a framework, and warnings use them', async (t) => {
  const site = await createSite(t)
  const code = `
    for (const given of [[() => {}], ['twice', () => {}], ['twice', () => {}], ['', () => {}], ['no function']])
      try { skein.onStart(...given); console.log('taken') } catch ({ code }) { console.log(code) }
    skein.onDrain('flush', () => { throw new Error('oops') })
    await skein.stop()`
  for (const env of [{}, NEXT]) {
    const app = site.run(code, { env })
    assert.equal(await app.exits(), 0)
    const refusals = Array(3).fill('invalid-request')
    assert.deepEqual(linesOf(app).slice(0, 5), [env === NEXT ? 'invalid-request' : 'taken', 'taken', ...refusals])
    assert.match(app.output, /the onDrain hook "flush" has thrown/)
  }
})

test('stop releases a handle that has not started, and ends only what is its own', async (t) => {
  const site = await createSite(t)
  const events: string[] = []
  const app = site.open()
  app.onDrain(() => events.push('app drains'))
  app.client.queue('jobs').work(async () => void events.push('app ran'))
  await app.start()
  const kept = app.client.watch({ key: 'a' })

  const helper = site.open()
  helper.onDrain(() => events.push('helper drains'))
  helper.onStart(() => (events.push('helper starts'), () => events.push('helper cleans up')))
  const worker = helper.client.queue('jobs').work(async () => void events.push('helper ran'))
  const ended = helper.client.watch({ key: 'a' })
  await Promise.all([kept.started, ended.started, untilTrue('the hook runs', () => events.length > 0)])
  await Promise.all([helper.stop(), helper.stop(), worker.stopped])
  assert.deepEqual([helper.signal.aborted, app.signal.aborted], [true, false])
  await assert.rejects(helper.start(), { code: 'stopping' })

  await Promise.all([app.client.put('a', 'x'), app.client.queue('jobs').push(1)])
  assert.equal((await kept[Symbol.asyncIterator]().next()).done, false)
  await assert.rejects(ended[Symbol.asyncIterator]().next(), { code: 'stopping' })
  await untilTrue('the job runs', () => events.length === 4)
  const bystander = site.open()
  await app.stop()
  assert.deepEqual(events, ['helper starts', 'helper drains', 'helper cleans up', 'app ran', 'app drains'])
  assert.ok(bystander.signal.aborted)
})

test('the last handle stops the store, also if two stop at once', async (t) => {
  const site = await createSite(t)
  const [first, second, third] = [site.open(), site.open(), site.open()]
  await first.client.put('a', 'x')
  await first.stop()
  assert.equal((await second.client.get('a'))?.version, 1)
  await Promise.all([second.stop(), third.stop()])
  await assert.rejects(third.client.get('a'), /closed/)
})
