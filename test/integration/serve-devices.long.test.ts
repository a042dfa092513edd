/** Tests offline clients that sync through the application's own `node:http`, Express or Fastify server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, test } from 'node:test'
import { readFileSync } from 'node:fs'
import express from 'express'
import fastify from 'fastify'
import { openEdge } from '../../src/edge.ts'
import { serveDevices, Skein, type AvailableSpace, type Client } from '../../src/index.ts'
import { temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

let cluster: TestCluster
let client: Client
let notes: AvailableSpace

before(async () => {
  cluster = await startCluster(3)
  client = Skein.connect({ endpoints: cluster.endpoints })
  await client.spaces.create('served', { kind: 'available' })
  notes = client.space('served', { kind: 'available' })
  await notes.register('warm').put('up')
})
after(async () => {
  client?.close()
  await cluster?.close()
})

const personIn = (headers: Readonly<Record<string, unknown>>): string | undefined =>
  typeof headers['x-person'] === 'string' ? headers['x-person'] : undefined
const allowed = (person: string | undefined) => (person === undefined ? undefined : { person, write: [`${person}/`] })

type Served = { readonly url: string; readonly close: () => Promise<unknown> }

async function listen(listener: RequestListener): Promise<Served> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/skein/notes`,
    async close() {
      server.closeAllConnections()
      server.close()
    },
  }
}

/** Each application identifies the user in its own way, and Express and Fastify may have consumed the body. */
const APPLICATIONS: Readonly<Record<string, () => Promise<Served>>> = {
  'node:http': async () => listen(serveDevices(notes, { allow: ({ headers }) => allowed(personIn(headers)) })),
  async Express() {
    const app = express()
    app.use(express.json({ limit: '4mb' }))
    app.use((request, response, next) => {
      response.locals['person'] = personIn(request.headers)
      next()
    })
    const allow = ({ res }: express.Request) => allowed(res?.locals['person'] as string | undefined)
    app.use('/skein/notes', serveDevices(notes, { allow }))
    app.get('/skein/notes/other', (_request, response) => void response.send('the application'))
    return listen(app)
  },
  async Fastify() {
    const app = fastify({ bodyLimit: 4 * 1_048_576 })
    app.decorateRequest('person', '')
    app.addHook('onRequest', async (request) => {
      Object.assign(request, { person: personIn(request.headers) })
    })
    const allow = (request: object) => allowed((request as { readonly person?: string }).person)
    app.all('/skein/notes/*', serveDevices(notes, { allow }))
    return { url: `${await app.listen({ port: 0, host: '127.0.0.1' })}/skein/notes`, close: async () => app.close() }
  },
}

for (const [name, start] of Object.entries(APPLICATIONS))
  test(`${name} passes the requests of devices on`, async (t) => {
    const { url, close } = await start()
    t.after(close)
    const directory = temporaryDirectory()
    t.after(() => directory.remove())
    const token = async (): Promise<string> => (await fetch(`${url}/token`, { headers: { 'x-person': 'ann' } })).text()
    const phone = await openEdge({ url, person: 'ann', keep: ['ann/'], token, directory: directory.path })
    const large = 'é'.repeat(100_000)
    await phone.register('ann/large').put(large).sent
    assert.equal(await notes.register('ann/large').get({ atMostStaleMs: 0 }), large)
    const heard = new Promise<void>((resolve) => {
      phone.subscribe(() => {
        if (phone.register('ann/news').value === name) resolve()
      })
    })
    await notes.register('ann/news').put(name)
    await heard
    await assert.rejects(phone.register('bob/title').put('mine').sent, /ann may not write this/)
    await phone.forget()

    const nobody = await fetch(`${url}/token`)
    assert.deepEqual(
      [nobody.status, await nobody.text()],
      [403, 'The request has no user who may sync an offline client.'],
    )
    for (const call of ['push', 'pull']) {
      const stranger = await fetch(`${url}/${call}`, {
        method: 'POST',
        body: '{}',
        headers: { 'content-type': 'application/json' },
      })
      assert.equal(stranger.status, 401, call)
      // The server's address must not leak to unauthenticated callers.
      assert.match(await stranger.text(), /"message":"the call has no offline client token"/)
    }
    const other = await fetch(`${url}/other`)
    assert.deepEqual(
      [other.status, await other.text()],
      name === 'Express' ? [200, 'the application'] : [404, 'There is nothing at this address.'],
    )
  })

test('a strong space or an invalid `allow` result gives a clear error', async (t) => {
  const strong = client.space('default') as unknown as AvailableSpace
  assert.throws(() => serveDevices(strong, { allow: () => undefined }), /devices use an available space/)
  for (const nobody of [null, false, ''] as const) {
    const { url, close } = await listen(serveDevices(notes, { allow: () => nobody }))
    t.after(close)
    assert.equal((await fetch(`${url}/token`)).status, 403)
  }
})

test('devices fail over while servers are down, and application errors are not exposed', async (t) => {
  const warnings: Error[] = []
  const hear = (warning: Error): void => void warnings.push(warning)
  process.on('warning', hear)
  t.after(() => process.off('warning', hear))
  const { url, close } = await listen(
    serveDevices(notes, {
      allow({ headers }) {
        if (personIn(headers) === 'eve') throw new Error('the table of people is gone')
        return allowed(personIn(headers))
      },
    }),
  )
  t.after(close)
  const failed = await fetch(`${url}/token`, { headers: { 'x-person': 'eve' } })
  assert.deepEqual([failed.status, await failed.text()], [500, 'No token can be signed now.'])
  assert.match(warnings.map(({ message }) => message).join(), /the table of people is gone/)

  const ask = async (): Promise<string> => {
    const token = await (await fetch(`${url}/token`, { headers: { 'x-person': 'ann' } })).text()
    const headers = { authorization: `Bearer ${token}` }
    const body = JSON.stringify({ person: 'ann', prefixes: [Buffer.from('ann/').toString('base64')] })
    const answer = await fetch(`${url}/pull`, { method: 'POST', headers, body })
    const reader = answer.body?.getReader()
    const first = await reader?.read()
    await reader?.cancel()
    return new TextDecoder().decode(first?.value)
  }
  assert.match(await ask(), /^\{"result":\{/)
  await new Promise<void>((resolve) => cluster.servers[0]?.running.stop(resolve))
  for (let i = 0; i < 5; i++) assert.match(await ask(), /^\{"result":\{/)
})

test('the client’s TLS and auth options are used', { skip: missing('openssl') }, async (t) => {
  const testCa = createTestCa(t)
  const files = { ...testCa.issue('server'), ca: testCa.ca }
  const data = temporaryDirectory()
  const [port] = await freePorts(1)
  const options = { dataDirectory: data.path, listen: `127.0.0.1:${port}`, engine: 'memory', thread: false } as const
  const server = await Skein.start({ ...options, tls: { files } })
  t.after(async () => {
    await server.stop()
    await data.remove()
  })
  await server.client.spaces.create('safe', { kind: 'available' })
  await server.client.users.add('root', 'secret')
  await server.client.users.grant('root', 'root')
  await server.client.users.enable()
  const auth = { username: 'root', password: 'secret' }
  const own = Skein.connect({ endpoints: [server.address], tls: { ca: readFileSync(testCa.ca, 'utf8') }, auth })
  t.after(() => own.close())
  const safe = own.space('safe', { kind: 'available' })
  const { url, close } = await listen(serveDevices(safe, { allow: () => allowed('ann') }))
  t.after(close)
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const token = async (): Promise<string> => (await fetch(`${url}/token`)).text()
  const phone = await openEdge({ url, person: 'ann', keep: ['ann/'], token, directory: directory.path })
  await phone.register('ann/title').put('Oslo').sent
  assert.equal(await safe.register('ann/title').get({ atMostStaleMs: 0 }), 'Oslo')
  await phone.close()
})
