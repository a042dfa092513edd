/** Tests that exceptions from application callbacks never affect the client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asViolation, callback, messageOf } from '../platform/base/index.ts'
import { codecs, connectClient, sessionStore, type Codec } from './index.ts'
import { clusterTest } from './simulated.testkit.ts'

const unreadable = (): unknown[] => {
  const revoked = Proxy.revocable({}, {})
  revoked.revoke()
  const silent = { get: thrower(new Error('no message')) }
  const [object, error] = [{}, new Error('x')].map((one) => Object.defineProperty(one, 'message', silent))
  return [undefined, null, Symbol('odd'), Object.create(null), object, error, revoked.proxy]
}

function thrower(thrown: unknown): () => never {
  return () => {
    throw thrown
  }
}

test('everything that can be thrown has a message', () => {
  for (const thrown of unreadable()) {
    assert.equal(typeof messageOf(thrown), 'string')
    assert.ok(asViolation(thrown).message.length > 0)
  }
  assert.equal(messageOf({ message: 'from a library' }), 'from a library')
  assert.equal(messageOf(new TypeError('')), 'TypeError')
})

test('warnings about a repeatedly throwing callback are rate-limited', () => {
  const told: string[] = []
  const call = callback((code, message) => void told.push(`${code}: ${message}`), 'the logger', thrower('closed'))
  for (let i = 0; i < 100; i++) call()
  assert.equal(told.length, 7)
  assert.deepEqual(told.slice(0, 2), [
    'callback-failed: the logger has thrown: closed',
    'callback-failed: the logger has thrown: closed (2 times)',
  ])
})

clusterTest('a worker continues if its onError throws', async ({ simulation, clients: [client], warnings }) => {
  const jobs = client.queue('jobs', codecs.text)
  const done: string[] = []
  const kinds = [...unreadable().map(thrower), (): unknown => Promise.reject(new Error('the log is closed'))]
  for (const [i, onError] of kinds.entries()) {
    const told = warnings.length
    const work = async ({ value }: { readonly value: string }): Promise<void> => {
      if (value === 'bad') throw new Error('the job fails')
      done.push(value)
    }
    const worker = jobs.work(work, { onError })
    await jobs.push('bad', { attempts: 1 })
    await simulation.sleep(1_000)
    await jobs.push(`good ${i}`)
    await simulation.sleep(1_000)
    const { active, dead } = await jobs.counts()
    assert.deepEqual([done.at(-1), active, dead], [`good ${i}`, 0, i + 1])
    assert.match(warnings[told] ?? '', /^callback-failed: the function onError of a worker of jobs has thrown: /)
    await worker.stop()
  }
})

clusterTest('calls and follow continue if their callbacks throw', async (it) => {
  const { simulation, cluster, warnings } = it
  const warn = (code: string, message: string): void => void (warnings as string[]).push(`${code}: ${message}`)
  for (const thrown of unreadable()) {
    const { endpoints } = cluster
    const world = { ...simulation.process('eve').world, warn }
    const client = connectClient(world, { endpoints, onCall: thrower(thrown) })
    await client.put('theme', 'dark')
    assert.match(warnings.at(-1) ?? '', /the function onCall has thrown/)
    const themes = client.with({ codec: codecs.json<string>() })
    const theme = themes.follow('theme', { onError: thrower(thrown) })
    await theme.ready
    assert.match(warnings.at(-1) ?? '', /the function onError has thrown/)
    await themes.put('theme', 'light')
    await simulation.sleep(100)
    assert.equal(theme.current, 'light')
    theme.close()
    client.close()
  }
})

clusterTest('a codec may throw anything, and the error names the key', async ({ clients: [client] }) => {
  for (const thrown of unreadable()) {
    const codec: Codec<string> = { name: 'odd', encode: thrower(thrown), decode: thrower(thrown) }
    const view = client.with({ codec, prefix: 'a/' })
    await assert.rejects(view.put('b', 'c'), { code: 'codec-failed', message: /odd cannot encode the value of "a\/b"/ })
    await client.put('a/b', 'c')
    const found = await view.get('b')
    assert.throws(() => found?.value, { code: 'codec-failed' })
  }
})

clusterTest('a session is stored even if its callback throws', async ({ simulation, clients: [client], warnings }) => {
  const store = sessionStore(Object, client)
  store.set('ann', { cookie: { originalMaxAge: 60_000 } }, thrower(undefined))
  await simulation.sleep(500)
  assert.match(warnings.at(-1) ?? '', /^callback-failed: a callback of the session store has thrown: undefined/)
  const found = await new Promise((resolve) => store.get('ann', (_error, session) => resolve(session)))
  assert.deepEqual(found, { cookie: { originalMaxAge: 60_000 } })
})
