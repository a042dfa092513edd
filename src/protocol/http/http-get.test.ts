/** The HTTP/2 GET client against a Node.js server. */
import assert from 'node:assert/strict'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, connect } from 'node:net'
import { after, before, test } from 'node:test'
import { text, type Result } from '../../platform/base/index.ts'
import { createHttpGetConnection } from './http-get.ts'

const LONG = 'x'.repeat(300_000)
const server = createServer()
server.on('stream', (stream: ServerHttp2Stream, { ':path': path, ':method': method, ':authority': authority }) => {
  if (path === '/cut') return stream.session?.destroy()
  stream.respond({ ':status': path === '/none' ? 404 : 200 })
  return stream.end(path === '/long' ? LONG : `${method} ${authority}${path}`)
})
before(() => new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve)))
after(() => server.close())

function ask(path: string, maxBytes = 1_000_000): Promise<string> {
  const { port } = server.address() as AddressInfo
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    const done = (answer: Result<Uint8Array>): void => {
      socket.end()
      resolve(answer.ok ? text(answer.value) : answer.error.message)
    }
    const http = createHttpGetConnection({ authority: 'host:1', scheme: 'http' })
    http.get({ path, maxBytes }, done)
    const flush = (): void => {
      for (let bytes = http.takeOutput(); bytes !== undefined; bytes = http.takeOutput()) socket.write(bytes)
    }
    socket.on('data', (bytes) => {
      http.receive(new Uint8Array(bytes), performance.now())
      flush()
    })
    socket.on('close', () => http.closed())
    socket.on('error', () => http.closed())
    flush()
  })
}

test('short and long responses arrive intact', async () => {
  assert.equal(await ask('/metrics'), 'GET host:1/metrics')
  assert.equal(await ask('/long'), LONG)
})

test('a non-200 status, an oversized response and a lost connection are reported', async () => {
  assert.equal(await ask('/none'), 'host:1/none: the server answered with HTTP status 404')
  assert.equal(await ask('/long', 100_000), 'host:1/long: the answer has more than 100000 bytes')
  assert.match(await ask('/cut'), /^host:1\/cut: /)
})
