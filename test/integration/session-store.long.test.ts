/** Tests sessions of an Express application that two instances share. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, test } from 'node:test'
import express from 'express'
import session from 'express-session'
import { sessionStore, Skein, type Client } from '../../src/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'

declare module 'express-session' {
  interface SessionData {
    visits: number
    user: string
  }
}

type Handler = (request: express.Request, response: express.Response) => void
type Site = {
  /** Asks with the cookie of the last answer that had one. */
  readonly ask: (path: string) => Promise<string>
  readonly close: () => void
}

/** Serves these paths, and `/login` and `/user` beside them. */
async function serve(
  client: Client,
  cookie: session.CookieOptions,
  more: Readonly<Record<string, Handler>>,
): Promise<Site> {
  const app = express().set('env', 'test')
  const store = sessionStore(session.Store, client)
  app.use(session({ store, secret: 'a secret of this test', resave: false, saveUninitialized: false, cookie }))
  app.get('/login', (request, response) => void response.send((request.session.user = 'ann')))
  app.get('/user', (request, response) => void response.send(request.session.user ?? 'nobody'))
  for (const [path, handler] of Object.entries(more)) app.get(path, handler)
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  let sent = ''
  return {
    async ask(path) {
      const { port } = server.address() as AddressInfo
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie: sent } })
      sent ||= response.headers.get('set-cookie')?.split(';')[0] ?? ''
      return response.text()
    },
    close() {
      server.closeAllConnections()
      server.close()
    },
  }
}

async function listen(client: Client): Promise<Server> {
  const app = express()
  const store = sessionStore(session.Store, client)
  app.use(session({ store, secret: 'a secret of this test', resave: false, saveUninitialized: false }))
  app.get('/', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1
    response.send(String(request.session.visits))
  })
  app.post('/logout', (request, response) => {
    request.session.destroy((error) => response.send(String(error)))
  })
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return server
}

test('an express-session session continues at another instance, until it is destroyed', async () => {
  const cluster = await startCluster(1)
  const clients = [0, 1].map(() => Skein.connect({ endpoints: cluster.endpoints }))
  const servers = await Promise.all(clients.map(listen))
  try {
    let cookie = ''
    const ask = async (i: number, method: string, path: string): Promise<string> => {
      const address = servers[i]?.address() as AddressInfo | undefined
      const response = await fetch(`http://127.0.0.1:${address?.port}${path}`, { method, headers: { cookie } })
      cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
      return response.text()
    }
    const visits = [await ask(0, 'GET', '/'), await ask(1, 'GET', '/'), await ask(0, 'GET', '/')]
    assert.deepEqual(visits, ['1', '2', '3'])
    assert.equal((await clients[0]?.range({ prefix: 'session/', countOnly: true }))?.count, 1)
    assert.equal(await ask(1, 'POST', '/logout'), 'undefined')
    assert.equal(await ask(0, 'GET', '/'), '1')
  } finally {
    for (const server of servers) {
      server.closeAllConnections()
      server.close()
    }
    for (const client of clients) client.close()
    await cluster.close()
  }
})

describe('sessions of express-session end', () => {
  let cluster: TestCluster
  let client: Client
  before(async () => {
    cluster = await startCluster(1)
    client = Skein.connect({ endpoints: cluster.endpoints })
  })
  after(async () => {
    client?.close()
    await cluster?.close()
  })

  const LOGOUTS: Readonly<Record<string, (request: express.Request) => unknown>> = {
    'maxAge of 0': ({ session: { cookie } }) => void (cookie.maxAge = 0),
    'a date that has passed': ({ session: { cookie } }) => void (cookie.expires = new Date(0)),
    'maxAge of 0 and a change': ({ session: own }) => {
      own.cookie.maxAge = 0
      own.visits = 1
    },
    destroy: ({ session: own }) => new Promise((resolve) => void own.destroy(resolve)),
  }
  for (const [name, logOut] of Object.entries(LOGOUTS)) {
    test(`at once by ${name}`, async (t) => {
      const site = await serve(
        client,
        { maxAge: 60_000 },
        {
          '/logout'(request, response) {
            void Promise.resolve(logOut(request)).then(() => response.send('bye'))
          },
        },
      )
      t.after(site.close)
      await site.ask('/login')
      assert.equal(await site.ask('/user'), 'ann')
      await site.ask('/logout')
      assert.equal(await site.ask('/user'), 'nobody')
    })
  }

  test('for good, although a request that changes them is still at work', async (t) => {
    const events = new EventEmitter()
    const begun = once(events, 'begun')
    let finish = (): void => {}
    const site = await serve(
      client,
      {},
      {
        '/report'(request, response) {
          request.session.visits = 1
          finish = () => void response.send('done')
          events.emit('begun')
        },
        '/logout': (request, response) => void request.session.destroy(() => response.send('bye')),
        '/change': (request, response) => void response.send(String((request.session.visits = 7))),
        '/visits': (request, response) => void response.send(String(request.session.visits)),
      },
    )
    t.after(site.close)
    await site.ask('/login')
    await site.ask('/change')
    assert.equal(await site.ask('/visits'), '7')
    const report = site.ask('/report')
    await begun
    await site.ask('/logout')
    finish()
    await report
    assert.equal(await site.ask('/user'), 'nobody')
  })

  const ENDLESS: readonly session.CookieOptions[] = [
    { expires: new Date('9999-12-31') },
    { maxAge: 9_999 * 7 * 86_400_000 },
  ]
  for (const cookie of ENDLESS) {
    test(`never, if the cookie says ${JSON.stringify(cookie)}`, async (t) => {
      const site = await serve(client, cookie, {})
      t.after(site.close)
      await site.ask('/login')
      assert.equal(await site.ask('/user'), 'ann')
    })
  }

  test('by the time of the last request, and not by the cookie that was stored', () => {
    const store = sessionStore(session.Store, client)
    const cookie = { originalMaxAge: 60_000, expires: new Date(Date.now() - 1) }
    const request = { sessionID: 'used', sessionStore: store }
    const loaded = store.createSession(request as never, { cookie, visits: 1, user: 'ann' })
    assert.ok((loaded.cookie.maxAge ?? 0) > 50_000)
  })
})
