/** The listener with TLS on real sockets, against node:http2 and our client. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import http2 from 'node:http2'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import { createServerConnection, type CallResult } from '../../client/rpc/connection.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { HEALTH, listen, makeKit } from './listener.testkit.ts'

const lacksOpenssl = process.env['CI'] !== 'true' && spawnSync('openssl', ['version']).status !== 0

test(
  'TLS: ALPN negotiates h2, a gRPC call works, and plaintext clients are rejected',
  { skip: lacksOpenssl && 'needs openssl' },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-port-'))
    t.after(() => rmSync(directory, { recursive: true }))
    const [key, cert] = [join(directory, 'key.pem'), join(directory, 'cert.pem')]
    const request = [
      'req',
      '-x509',
      '-newkey',
      'ec',
      '-pkeyopt',
      'ec_paramgen_curve:prime256v1',
      '-nodes',
      '-days',
      '2',
    ]
    const names = ['-subj', '/CN=port', '-addext', 'subjectAltName=IP:127.0.0.1,DNS:localhost']
    execFileSync('openssl', [...request, ...names, '-keyout', key, '-out', cert], { stdio: 'ignore' })
    const pem = { key: readFileSync(key, 'utf8'), cert: readFileSync(cert, 'utf8') }
    const world = openNodeWorld({
      onFail(violation) {
        throw violation
      },
    })
    t.after(() => world.stop())
    const port = await listen(world, makeKit(), { tls: pem })

    const session = http2.connect(`https://${port.address}`, { ca: pem.cert, servername: 'localhost' })
    const probe = session.request({ ':path': '/health' })
    let body = ''
    for await (const piece of probe) body += String(piece)
    assert.equal(body, HEALTH)
    assert.equal(session.alpnProtocol, 'h2')
    session.close()

    const client = createServerConnection(world, port.address, { ca: pem.cert, serverName: 'localhost' }, 5000)
    const ended = await new Promise<CallResult>((done) => {
      const deadlineMs = world.clock.monotonicMs() + 10_000
      client.call({ path: '/test.Test/Echo', metadata: () => new Map(), message: utf8('hello'), deadlineMs }, done)
    })
    assert.deepEqual([ended.status.code, text(ended.message ?? utf8(''))], [0, 'hello'])
    client.close()

    const plain = http2.connect(`http://${port.address}`)
    plain.on('error', () => {})
    await once(plain, 'close')
  },
)
