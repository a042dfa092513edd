import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import { Http1Server } from './http1-server.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

type Heard = { readonly asked: string[]; readonly output: string; readonly finished: boolean; readonly failed: boolean }

function hear(bytes: Uint8Array, cut = bytes.length): Heard {
  const asked: string[] = []
  const server = new Http1Server(({ method, path }) => {
    asked.push(`${method} ${path}`)
    return { status: 200, contentType: 'text/plain', body: utf8(`<${path}>`) }
  })
  let output = ''
  for (let at = 0; at < bytes.length; at += cut) {
    server.receive(bytes.slice(at, at + cut))
    output += text(server.takeOutput() ?? new Uint8Array(0))
  }
  return { asked, output, finished: server.finished, failed: server.failed !== undefined }
}

const said = (request: string): Heard => hear(utf8(request))
const statusOf = (request: string): string | undefined => /^HTTP\/1\.1 (\d{3})/.exec(said(request).output)?.[1]

test('GET with keep-alive and pipelining, split at any offset', () => {
  const bytes = utf8(
    'GET /a?q=1 HTTP/1.1\r\nHost: x\r\n\r\n\r\nHEAD /b HTTP/1.1\r\nhost:x\r\n\r\nGET /c HTTP/1.1\r\nHOST: \t x \r\n\r\n',
  )
  const whole = hear(bytes)
  assert.deepEqual(whole.asked, ['GET /a?q=1', 'HEAD /b', 'GET /c'])
  assert.equal(whole.finished, false)
  assert.equal(
    whole.output,
    'HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 8\r\n\r\n</a?q=1>' +
      'HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 4\r\n\r\n' +
      'HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 4\r\n\r\n</c>',
  )
  for (let cut = 1; cut < 40; cut++) assert.deepEqual(hear(bytes, cut), whole, `pieces of ${cut}`)
})

test('the connection closes after Connection: close, and for HTTP/1.0 without keep-alive', () => {
  const host = 'host: x\r\n'
  for (const [request, ends] of [
    [`GET / HTTP/1.1\r\n${host}\r\n`, false],
    [`GET / HTTP/1.1\r\n${host}connection: Close\r\n\r\n`, true],
    [`GET / HTTP/1.1\r\n${host}connection: x , close\r\n\r\n`, true],
    [`GET / HTTP/1.1\r\n${host}connection: closed\r\n\r\n`, false],
    ['GET / HTTP/1.0\r\n\r\n', true],
    ['GET / HTTP/1.0\r\nconnection: keep-alive\r\n\r\n', false],
  ] as const) {
    const { finished, output } = said(request)
    assert.equal(finished, ends, request)
    assert.equal(output.includes('connection: close'), ends, request)
  }
})

test('no request is handled after Connection: close', () => {
  const { asked } = said('GET /a HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\nGET /b HTTP/1.1\r\nhost: x\r\n\r\n')
  assert.deepEqual(asked, ['GET /a'])
})

test('the short body of a GET is ignored, and the next request is answered', () => {
  const server = new Http1Server(({ path }) => ({
    status: 200,
    contentType: 'text/plain',
    body: utf8(`at ${path};`),
  }))
  server.receive(utf8('GET /a HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{'))
  assert.equal(server.takeOutput(), undefined)
  server.receive(utf8('}GET /b HTTP/1.1\r\nhost: x\r\n\r\n'))
  const first = text(server.takeOutput() ?? EMPTY)
  server.proceed()
  const second = text(server.takeOutput() ?? EMPTY)
  assert.match(first, /^HTTP\/1.1 200 [^]*at \/a;$/)
  assert.match(second, /^HTTP\/1.1 200 [^]*at \/b;$/)
  assert.equal(server.finished, false)
})

const REFUSED: readonly (readonly [status: string, request: string])[] = [
  ['400', 'GET\r\n\r\n'],
  ['400', 'GET / \r\n\r\n'],
  ['400', 'GET  / HTTP/1.1\r\nhost: x\r\n\r\n'],
  ['400', 'GET /a b HTTP/1.1\r\nhost: x\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\nhost: y\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost : x\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\n folded: y\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\nno colon\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\n: empty\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\na: b\nc: d\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\na: b\rc\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\na: \0\r\n\r\n'],
  ['400', 'GET health HTTP/1.1\r\nhost: x\r\n\r\n'],
  ['413', 'POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 5\r\n\r\nhello'],
  ['400', 'POST / HTTP/1.1\r\nhost: x\r\ncontent-length: -1\r\n\r\n'],
  ['413', 'GET / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\nTransfer-Encoding: identity\r\ncontent-length: 0\r\n\r\n'],
  ['400', 'GET / HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\ncontent-length: 5\r\n\r\n'],
  ['414', `GET /${'x'.repeat(9000)} HTTP/1.1\r\nhost: x\r\n\r\n`],
  ['417', 'GET / HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\n\r\n'],
  ['431', `GET / HTTP/1.1\r\nhost: x\r\na: ${'x'.repeat(17_000)}`],
  ['505', 'GET / HTTP/2.0\r\nhost: x\r\n\r\n'],
  ['505', 'GET / HTTP/0.9\r\n\r\n'],
]
for (const [status, request] of REFUSED) {
  test(`${status} and the end: ${JSON.stringify(request.slice(0, 60))}`, () => {
    const heard = said(request)
    assert.equal(statusOf(request), status)
    assert.deepEqual([heard.asked, heard.finished, heard.failed], [[], true, true])
    assert.match(heard.output, /connection: close/)
  })
}

test('the absolute form, as proxies send it, means the same', () => {
  assert.deepEqual(said('GET http://x:1/health?a HTTP/1.1\r\nhost: x:1\r\n\r\n').asked, ['GET /health?a'])
  assert.deepEqual(said('GET http://x:1 HTTP/1.1\r\nhost: x:1\r\n\r\n').asked, ['GET /'])
})

test('the host is that of the absolute form, if there is one', () => {
  const heard: unknown[] = []
  const server = new Http1Server(({ fields }) => {
    heard.push(fields.get('host'))
    return { status: 200, contentType: 'text/plain', body: new Uint8Array(0) }
  })
  server.receive(utf8('GET http://a:1/x HTTP/1.1\r\nhost: b\r\n\r\nGET /x HTTP/1.1\r\nhost: b:2\r\n\r\n'))
  assert.deepEqual(heard, ['a:1', 'b:2'])
})

test('a client that sends and never reads is bounded', () => {
  const server = new Http1Server(() => ({ status: 200, contentType: 'text/plain', body: new Uint8Array(100_000) }))
  const request = utf8('GET / HTTP/1.1\r\nhost: x\r\n\r\n')
  for (let i = 0; i < 1000 && !server.finished; i++) server.receive(request)
  assert.equal(server.finished, true)
  assert.ok((server.takeOutput()?.length ?? 0) < 5 << 20)
})

test('arbitrary input never throws, buffers at most 16 KiB, and parses the same however it is split', () => {
  const piece = fc.oneof(
    fc.constantFrom(
      'GET / HTTP/1.1\r\n',
      'host: x\r\n',
      '\r\n',
      'connection: close\r\n',
      'content-length: 0\r\n',
      '\r',
      '\n',
      'HEAD /',
    ),
    fc.string({ maxLength: 10 }),
  )
  fc.assert(
    fc.property(fc.array(piece, { maxLength: 30 }), fc.integer({ min: 1, max: 20 }), (pieces, cut) => {
      const bytes = utf8(pieces.join(''))
      assert.deepEqual(hear(bytes, cut), hear(bytes))
    }),
    { seed: SEED, numRuns: 300 },
  )
})

/** A server that takes every POST, and answers it with its body once `answer` is called. */
function takingServer(): {
  readonly server: Http1Server
  readonly bodies: string[]
  readonly answer: () => void
} {
  const bodies: string[] = []
  let body = ''
  const server = new Http1Server(
    ({ path }) => ({ status: 200, contentType: 'text/plain', body: utf8(path) }),
    ({ method }) =>
      method === 'POST'
        ? {
            isOpenEnded: false,
            onBody: (bytes) => void (body += text(bytes)),
            onBodyEnd() {
              bodies.push(body)
              body = ''
            },
            onWritable() {},
            onCancel: () => void bodies.push('cancelled'),
          }
        : undefined,
  )
  const answer = (): void => server.reply({ status: 200, contentType: 'text/plain', body: utf8(bodies.at(-1) ?? '') })
  return { server, bodies, answer }
}

test('fixed-length and chunked bodies parse at any split, and the next request waits for the response', () => {
  const head = 'POST /x HTTP/1.1\r\nhost: x\r\n'
  const bytes = utf8(
    `${head}content-length: 5\r\n\r\nhello${head}transfer-encoding: Chunked\r\n\r\n3;a=b\r\nhel\r\n0002\r\nlo\r\n0\r\na: b\r\n\r\nGET /y HTTP/1.1\r\nhost: x\r\n\r\n`,
  )
  for (let cut = 1; cut <= bytes.length; cut++) {
    const { server, bodies, answer } = takingServer()
    for (let at = 0; at < bytes.length; at += cut) server.receive(bytes.slice(at, at + cut))
    assert.deepEqual([bodies, server.isAnswering, server.isHolding], [['hello'], true, true])
    assert.equal(server.takeOutput(), undefined)
    for (let i = 0; i < 2; i++) {
      answer()
      assert.match(text(server.takeOutput() ?? new Uint8Array(0)), /^HTTP\/1\.1 200 [^]*\r\n\r\nhello$/)
      server.proceed()
    }
    assert.match(text(server.takeOutput() ?? new Uint8Array(0)), /\/y$/)
    assert.deepEqual([bodies, server.finished], [['hello', 'hello'], false])
  }
})

test('ambiguous framing or malformed chunks close the connection', () => {
  const chunked = 'transfer-encoding: chunked\r\n\r\n'
  for (const rest of [
    'content-length: 5\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n',
    'transfer-encoding: gzip, chunked\r\n\r\n',
    'content-length: +5\r\n\r\nhello',
    `${chunked}x\r\n`,
    `${chunked}-1\r\n`,
    `${chunked}5\nhello\r\n`,
    `${chunked}5\r\nhello!\r\n`,
    `${chunked}123456789\r\n`,
    `${chunked}1;${'x'.repeat(2000)}`,
    `${chunked}0\r\n${'a: b\r\n'.repeat(100)}`,
  ]) {
    const { server, bodies } = takingServer()
    server.receive(utf8(`POST / HTTP/1.1\r\nhost: x\r\n${rest}`))
    const output = text(server.takeOutput() ?? new Uint8Array(0))
    assert.match(output, /^HTTP\/1\.1 400 [^]*connection: close/, rest)
    // The handler only sees requests with valid framing.
    assert.deepEqual([server.finished, bodies], [true, rest.startsWith(chunked) ? ['cancelled'] : []], rest)
  }
})

test('Expect: 100-continue is honoured, and an early response closes the connection', () => {
  const { server, answer } = takingServer()
  server.receive(utf8('POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\nexpect: 100-continue\r\n\r\n'))
  assert.equal(text(server.takeOutput() ?? new Uint8Array(0)), 'HTTP/1.1 100 Continue\r\n\r\n')
  server.receive(utf8('half'))
  answer()
  assert.match(text(server.takeOutput() ?? new Uint8Array(0)), /connection: close/)
  assert.equal(server.finished, true)
})

test('thousands of spaces in a header parse in linear time and are trimmed', () => {
  const blanks = ' \t'.repeat(3_500)
  assert.equal(statusOf(`GET / HTTP/1.1\r\nhost: a\r\na:${blanks}${blanks}\x01\r\n\r\n`), '400')
  assert.equal(statusOf(`GET / HTTP/1.1\r\nhost:${blanks}a\r\nconnection: x${blanks}x\r\n\r\n`), '200')
  assert.equal(said(`GET / HTTP/1.1\r\nhost: a\r\nconnection:${blanks}close ,x${blanks}\r\n\r\n`).finished, true)
})
