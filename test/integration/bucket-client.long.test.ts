/** Tests `client.bucket` with real servers: embedded, over TLS, and with a stream that does not fit in its buffers. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { get } from 'node:http'
import { connect, createServer, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Skein, type EmbeddedServer, type SingleServerOptions } from '../../src/index.ts'
import { createTestCa, textsOf } from '../support/certificates.testkit.ts'

const MIB = 1_048_576
const STREAM_MIB = process.env['SKEIN_CHECKS'] === undefined ? 128 : 1_024

async function embed(t: TestContext, options: Partial<SingleServerOptions> = {}): Promise<EmbeddedServer> {
  const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-bucket-'))
  const server = await Skein.start({ dataDirectory, listen: '127.0.0.1:0', ...options })
  t.after(async () => {
    await server.stop()
    rmSync(dataDirectory, { recursive: true })
  })
  await server.ready()
  return server
}

test('an embedded server with mTLS stores Blobs and streams for its own client', async (t) => {
  const ca = createTestCa(t)
  const tls = { ...textsOf(ca.issue('S1')), ca: readFileSync(ca.ca, 'utf8'), requestClientCert: true }
  const { client } = await embed(t, { tls })
  const photos = client.bucket('photos')
  await assert.rejects(photos.get('cat'), { code: 'not-found' })
  await assert.rejects(photos.head('cat'), { code: 'not-found' })
  await client.buckets.create('photos')
  const content = randomBytes(MIB)
  const bodies = [
    new Blob([content], { type: 'image/png' }),
    Readable.from([content]),
    new Response(content).body ?? '',
  ]
  for (const [i, body] of bodies.entries()) {
    const { etag } = await photos.put(`cat-${i}`, body, { timeoutMs: 60_000 })
    assert.equal(etag, createHash('md5').update(content).digest('hex'))
    const object = await photos.get(`cat-${i}`, { timeoutMs: 60_000 })
    assert.equal(object?.contentType, i === 0 ? 'image/png' : 'binary/octet-stream')
    assert.ok(content.equals(new Uint8Array(await new Response(object?.body).arrayBuffer())))
  }
})

test('a host that begins with the name of a bucket does not select that bucket', async (t) => {
  const { client, address } = await embed(t)
  for (const name of ['photos', 'secrets']) await client.buckets.create(name)
  await client.bucket('photos').put('cat', 'meow')
  const host = 'secrets.localhost'
  const path = await client.buckets.presign('photos', 'cat', host)
  const response = await new Promise<Readable>((resolve) =>
    get(`http://${address}${path}`, { headers: { host } }, resolve),
  )
  assert.equal((await response.toArray()).join(''), 'meow')
})

test('a download that is corrupted in transit fails', async (t) => {
  const { client, address } = await embed(t, { thread: false })
  await client.buckets.create('photos')
  await client.bucket('photos').put('cat', 'meow')
  const proxy = createServer((near) => {
    const far = connect(Number(address.split(':')[1]), '127.0.0.1').setEncoding('latin1')
    far.on('data', (bytes: string) => near.write(bytes.replace('meow', 'woof'), 'latin1'))
    near.pipe(far)
    for (const socket of [near, far]) socket.on('error', () => {}).on('close', () => [near.destroy(), far.destroy()])
  })
  await new Promise<void>((resolve) => void proxy.listen(0, '127.0.0.1', resolve))
  const proxied = Skein.connect({
    endpoints: [`127.0.0.1:${(proxy.address() as AddressInfo).port}`],
    timeoutMs: 60_000,
  })
  t.after(() => {
    proxied.close()
    proxy.close()
  })
  await assert.rejects(async () => (await proxied.bucket('photos').get('cat'))?.text(), /was corrupted in transit/)
})

test('a large stream is uploaded and downloaded in constant memory', async (t) => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  const { client } = await embed(t, { thread: true })
  await client.buckets.create('films')
  const films = client.bucket('films')
  let peakBytes = 0
  const measure = (): void => {
    // Buffers are freed in the background, which the second collection waits for.
    collectGarbage()
    collectGarbage()
    peakBytes = Math.max(peakBytes, process.memoryUsage().arrayBuffers)
  }
  measure()
  const beforeBytes = peakBytes
  const [sent, received] = [createHash('sha1'), createHash('sha1')]
  async function* film(): AsyncGenerator<Uint8Array> {
    for (let i = 0; i < STREAM_MIB; i++) {
      const chunk = Buffer.alloc(MIB, `${i} `)
      sent.update(chunk)
      if (i % 32 === 31) measure()
      yield chunk
    }
  }
  assert.equal((await films.put('long', film(), { timeoutMs: 60_000 })).sizeBytes, STREAM_MIB * MIB)
  const object = await films.get('long', { timeoutMs: 60_000 })
  let chunks = 0
  for await (const chunk of object?.body ?? []) {
    received.update(chunk)
    if (chunks++ % 500 === 0) measure()
  }
  assert.equal(received.digest('hex'), sent.digest('hex'))
  assert.ok(peakBytes - beforeBytes < 40 * MIB, `${peakBytes - beforeBytes} bytes of buffers were in use`)
})
