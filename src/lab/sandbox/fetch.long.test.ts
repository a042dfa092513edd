/** Compares what `fetch` gives inside a simulation with what Node.js's own `fetch` gives outside. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { lab } from './index.ts'

function serve(port: number, host: string): Server {
  let unfinished: ServerResponse | undefined
  const server = createServer((request, response) => {
    const { pathname } = new URL(request.url ?? '', 'http://here')
    const [, kind = '', status = '200'] = pathname.split('/')
    if (kind === 'moved') return response.writeHead(Number(status), { location: '/echo' }).end('elsewhere')
    if (kind === 'endless') return response.write('one part')
    if (kind === 'cut') {
      response.writeHead(200, { 'content-length': 100 }).write('one part')
      return setTimeout(() => response.destroy(), 5)
    }
    if (kind === 'parts') {
      unfinished = response
      return response.write('one ')
    }
    if (kind === 'finish') unfinished?.end('after the other')
    response.write(`${request.method} ${request.headers['content-type'] ?? 'nothing'} `)
    return request.pipe(response)
  })
  return server.listen(port, host)
}

const saidBy = (error: Error): string => `${error.name}: ${error.message}`

type Ask = (url: string) => Promise<unknown>
const ASKS: Readonly<Record<string, Ask>> = {
  'a body': async (url) => (await fetch(`${url}/echo`, { method: 'POST', body: 'sent' })).text(),
  'a form': async (url) => (await fetch(`${url}/echo`, { method: 'PUT', body: new URLSearchParams('a=b') })).text(),
  'a blob': async (url) =>
    (await fetch(`${url}/echo`, { method: 'POST', body: new Blob(['sent'], { type: 'image/x' }) })).text(),
  redirects: async (url) => {
    const seen: unknown[] = []
    for (const status of [301, 303, 307]) {
      const response = await fetch(`${url}/moved/${status}`, { method: 'POST', body: 'sent' })
      seen.push(await response.text(), response.redirected, response.url.endsWith('/echo'))
    }
    const { status, headers } = await fetch(`${url}/moved/302`, { redirect: 'manual' })
    const refused = await fetch(`${url}/moved/302`, { redirect: 'error' }).catch(saidBy)
    return [...seen, status, headers.get('location'), refused]
  },
  'parts as they come': async (url) => {
    const parts: string[] = []
    const { body } = await fetch(`${url}/parts`)
    for await (const part of body ?? []) {
      parts.push(Buffer.from(part as Uint8Array).toString())
      // The server sends the rest only now, because a busy machine would deliver both parts as one.
      if (parts.length === 1) await fetch(`${url}/finish`)
    }
    // The network may deliver one part in two.
    return [parts.length > 1, parts.join('')]
  },
  'an endless answer, until the caller has enough of it': async (url) => {
    const aborter = new AbortController()
    const { body, ok } = await fetch(`${url}/endless`, { signal: aborter.signal })
    let text = ''
    try {
      for await (const part of body ?? []) {
        text += Buffer.from(part as Uint8Array).toString()
        if (text === 'one part') aborter.abort()
      }
    } catch (error) {
      return [ok, text, saidBy(error as Error)]
    }
    return 'it ended'
  },
  'an answer that breaks off': async (url) => {
    const response = await fetch(`${url}/cut`)
    return [response.status, await response.text().catch(saidBy)]
  },
  'no body for HEAD': async (url) => (await fetch(`${url}/echo`, { method: 'HEAD' })).text(),
}

test('fetch behaves the same inside and outside a simulation', async (t) => {
  const server = serve(0, '127.0.0.1')
  t.after(() => {
    server.close()
    server.closeAllConnections()
  })
  await once(server, 'listening')
  const outside = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  for (const [what, ask] of Object.entries(ASKS)) {
    const expected = await ask(outside)
    await lab.simulate(
      async (world) => {
        world.process('server', () => void serve(80, '0.0.0.0'))
        await pause(10)
        assert.deepEqual(await ask('http://server'), expected, what)
      },
      { seeds: 2 },
    )
  }
})
