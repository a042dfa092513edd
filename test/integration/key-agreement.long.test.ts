/**
 * Tests post-quantum key agreement, which protects recorded traffic. Node.js uses X25519MLKEM768 if both sides support
 * it, unless other groups are configured.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import tls from 'node:tls'
import { Skein } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

const [major = 0, minor = 0] = process.versions.node.split('.').map(Number)
const isTooOld = major < 24 || (major === 24 && minor < 5)
const skip = isTooOld ? 'Node.js knows X25519MLKEM768 from 24.5 on' : missing('openssl')

test('current servers and clients negotiate a post-quantum key', { skip }, async (t) => {
  const testCa = createTestCa(t)
  const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-keys-'))
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const server = await Skein.start({
    name: 'S1',
    listen: address,
    cluster: [{ name: 'S1', address }],
    dataDirectory,
    engine: 'memory',
    thread: false,
    clusterKey: new Uint8Array(32).fill(5),
    tls: { files: { ...testCa.issue('server'), ca: testCa.ca } },
  })
  t.after(async () => {
    await server.stop()
    rmSync(dataDirectory, { recursive: true, force: true })
  })
  const options = { port: Number(port), host: '127.0.0.1', ca: readFileSync(testCa.ca), ALPNProtocols: ['h2'] }
  const negotiate = async (offer: tls.ConnectionOptions): Promise<string | undefined> => {
    const socket = tls.connect({ ...options, ...offer })
    t.after(() => socket.destroy())
    await new Promise((resolve, reject) => socket.once('secureConnect', resolve).once('error', reject))
    assert.equal(socket.getProtocol(), 'TLSv1.3')
    return (socket.getEphemeralKeyInfo() as { name?: string }).name
  }
  // Some versions of Node.js 24 name only classical groups, so compare with clients that offer one group each.
  assert.equal(await negotiate({ ecdhCurve: 'X25519' }), 'X25519')
  assert.equal(await negotiate({}), await negotiate({ ecdhCurve: 'X25519MLKEM768' }))
})
