/** Tests who may connect if servers demand certificates: clients, members, and probes that have none. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import https from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test, type TestContext } from 'node:test'
import tls from 'node:tls'
import { promisify } from 'node:util'
import { text } from '../../src/platform/base/index.ts'
import { Skein, type Client, type EmbeddedServer, type ServerEvent, type StartOptions } from '../../src/index.ts'
import { parseAddress, type TlsOptions } from '../../src/platform/world/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { type TestCa, createTestCa, textsOf } from '../support/certificates.testkit.ts'
import { until } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { LONG_TIMEOUTS } from '../compatibility/etcd/etcdctl.testkit.ts'

type Member = { readonly name: string; readonly address: string }

async function start(
  t: TestContext,
  { name, address }: Member,
  cluster: readonly Member[],
  options: Partial<StartOptions>,
  onEvent: (event: ServerEvent) => void = () => {},
): Promise<EmbeddedServer> {
  const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-tls-data-'))
  const clusterKey = new Uint8Array(32).fill(5)
  const fixed = { name, listen: address, cluster, dataDirectory, clusterKey, engine: 'memory', thread: false } as const
  const server = await Skein.start({ ...fixed, ...options }, onEvent)
  t.after(async () => {
    await server.stop()
    rmSync(dataDirectory, { recursive: true, force: true })
  })
  return server
}

async function membersOf(count: number): Promise<readonly Member[]> {
  return (await freePorts(count)).map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
}

function connectAs(t: TestContext, testCa: TestCa, endpoint: string, name?: string): Client {
  const own = name === undefined ? {} : textsOf(testCa.issue(name))
  const ca = readFileSync(testCa.ca, 'utf8')
  const client = Skein.connect({ endpoints: [endpoint], tls: { ca, ...own }, timeoutMs: 20_000 })
  t.after(() => client.close())
  return client
}

async function read(client: Client): Promise<string | undefined> {
  const entry = await client.get('k')
  return entry && text(entry.value)
}

describe('servers that require client certificates', { skip: missing('openssl') }, () => {
  test('a valid, allowed and unrevoked certificate is accepted, and others get a reason', async (t) => {
    const testCa = createTestCa(t)
    // An expired CRL must not lock out all clients.
    const files = { ...testCa.issue('server'), ca: testCa.ca, crl: testCa.revokeLongAgo() }
    const rules = {
      requestClientCert: true,
      allowedCommonNames: ['ann', 'server'],
      allowedHostNames: ['app.clients.example'],
    }
    const members = await membersOf(1)
    const server = await start(t, members[0] as Member, members, { tls: { files, ...rules } })
    const { address } = server
    await server.client.put('k', 'v')
    const ann = connectAs(t, testCa, address, 'ann')
    assert.equal(await read(ann), 'v')

    const refused = (why: RegExp): object => ({ code: 'certificate-refused', message: why })
    await assert.rejects(connectAs(t, testCa, address).get('k'), refused(/the client shows no certificate/))
    await assert.rejects(
      connectAs(t, testCa, address, 'bob').put('k', 'w'),
      refused(/certificate "bob" \(serial \w+\), which has none of the allowed names/),
    )
    const stranger = textsOf(createTestCa(t, 'another').issue('ann-of-another'))
    const strange = { endpoints: [address], tls: { ca: readFileSync(testCa.ca, 'utf8'), ...stranger } }
    const other = Skein.connect(strange)
    t.after(() => other.close())
    await assert.rejects(other.get('k'), refused(/was issued by an unknown authority/))
    const watch = connectAs(t, testCa, address).watch({ key: 'k' })
    await assert.rejects(watch.started, refused(/shows no certificate/))

    // The server also accepts this client by a host name of its certificate, and a wildcard counts.
    testCa.issue('hosted', { names: 'DNS:*.clients.example' })
    const pair = { cert: join(testCa.directory, 'hosted.pem'), key: join(testCa.directory, 'hosted-key.pem') }
    const hosted = Skein.connect({ endpoints: [address], tls: { files: { ...pair, ca: testCa.ca } } })
    t.after(() => hosted.close())
    assert.equal(await read(hosted), 'v')

    testCa.revoke('hosted')
    const again = async (): Promise<string | undefined> => {
      const late = Skein.connect({ endpoints: [address], tls: { files: { ...pair, ca: testCa.ca } } })
      const said = await read(late).catch((error: Error) => error.message)
      late.close()
      return said
    }
    let said = await again()
    for (const endMs = Date.now() + 120_000; said === 'v' && Date.now() < endMs; said = await again());
    assert.match(said ?? '', /certificate "hosted" .* was revoked/)
    assert.equal(await read(ann), 'v')
  })

  test('a revocation closes open connections, at the side that listens and at the side that dials', async (t) => {
    const testCa = createTestCa(t)
    const files = { ...testCa.issue('server'), ca: testCa.ca, crl: testCa.revoke() }
    const members = await membersOf(1)
    const { address } = await start(t, members[0] as Member, members, { tls: { files, requestClientCert: true } })
    const [kept, revoked] = [connectAs(t, testCa, address, 'ann'), connectAs(t, testCa, address, 'bob')]
    const wary = Skein.connect({
      endpoints: [address],
      tls: { files: { ...files, ...testCa.issue('eve') } },
      timeoutMs: 5_000,
    })
    t.after(() => wary.close())
    for (const client of [kept, revoked, wary]) await client.put('k', 'v')
    const untilRefused = async (client: Client, reason: RegExp): Promise<void> => {
      const attempt = async (): Promise<string | undefined> => read(client).catch(({ message }: Error) => message)
      let said = await attempt()
      for (const endMs = Date.now() + 45_000; said === 'v' && Date.now() < endMs; said = await attempt());
      assert.match(said ?? '', reason)
    }

    testCa.revoke('bob')
    await untilRefused(revoked, /certificate "bob" .* was revoked/)
    assert.equal(await read(wary), 'v')
    testCa.revoke('server')
    await untilRefused(wary, /certificate "server" .* was revoked/)
    assert.equal(await read(kept), 'v')
  })

  test('probes need no certificate but metrics do, and session resumption does not bypass the check', async (t) => {
    const testCa = createTestCa(t)
    const files = { ...testCa.issue('server'), ca: testCa.ca }
    const members = await membersOf(1)
    const server = await start(t, members[0] as Member, members, { tls: { files, requestClientCert: true } })
    await server.client.put('k', 'v')
    const ca = readFileSync(testCa.ca)
    const ask = (path: string, own: object = {}): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const heard = ({ statusCode }: { readonly statusCode?: number | undefined }): void => resolve(statusCode)
        https.get(`https://${server.address}${path}`, { ca, agent: false, ...own }, heard).on('error', reject)
      })
    for (const path of ['/health', '/readyz', '/version']) assert.equal(await ask(path), 200, path)
    assert.equal(await ask('/metrics'), 403)
    const own = textsOf(testCa.issue('scraper'))
    assert.equal(await ask('/metrics', own), 200)

    const sessionOf = (
      options: tls.ConnectionOptions,
    ): Promise<{ session: Buffer | undefined; isReused: boolean | undefined }> =>
      new Promise((resolve, reject) => {
        let isReused: boolean | undefined
        let session: Buffer | undefined
        const socket = tls.connect({ ...parseAddress(server.address), ca, ...options }, () => {
          isReused = socket.isSessionReused()
          socket.write('GET /version HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n')
          socket.resume()
        })
        socket.on('session', (given) => (session = given))
        socket.on('error', reject).on('close', () => resolve({ session, isReused }))
      })
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const { session } = await sessionOf({ ...own, maxVersion })
      const again = await sessionOf({ maxVersion, ...(session !== undefined && { session }) })
      assert.equal(again.isReused, false, maxVersion)
    }
  })

  test('a member with a wrongly named certificate is rejected until it has a valid one', async (t) => {
    const testCa = createTestCa(t)
    const members = await membersOf(3)
    const events: ServerEvent[] = []
    const as = (name: string): Partial<StartOptions> => {
      const shared = { files: { ...testCa.issue(name), ca: testCa.ca }, requestClientCert: true }
      return { tls: shared, peerTls: { ...shared, allowedCommonNames: ['member'] } }
    }
    const [first, second, third] = members as [Member, Member, Member]
    const [asMember, asGuest] = [as('member'), as('guest')]
    const one = await start(t, first, members, asMember, (event) => void events.push(event))
    await start(t, second, members, asMember)
    // The first election needs every founder.
    const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-tls-data-'))
    const founder = await start(t, third, members, { ...asMember, dataDirectory })
    await founder.client.put('k', 'founded')
    await founder.stop()

    const guest = await start(t, third, members, { ...asGuest, dataDirectory })
    const refusals = (): readonly string[] =>
      events.flatMap((event) => (event.type === 'peer-refused' ? [event.reason.message] : []))
    await until(() => refusals().some((why) => /certificate "guest" .* none of the allowed names/.test(why)))
    await one.client.put('k', 'without the third')
    assert.equal(guest.status().leader, undefined)
    await guest.stop()

    const back = await start(t, third, members, { ...asMember, dataDirectory })
    t.after(() => rmSync(dataDirectory, { recursive: true, force: true }))
    assert.equal(await read(back.client), 'without the third')
  })

  test('etcdctl also gets the reason', { skip: missing('etcdctl') }, async (t) => {
    const testCa = createTestCa(t)
    const files = { ...testCa.issue('server'), ca: testCa.ca }
    const members = await membersOf(1)
    const server = await start(t, members[0] as Member, members, { tls: { files, requestClientCert: true } })
    await server.client.put('k', 'v')
    const { cert, key } = testCa.issue('ann')
    const run = async (...own: readonly string[]): Promise<string> => {
      const args = [
        ...LONG_TIMEOUTS,
        '--endpoints',
        `https://${server.address}`,
        '--cacert',
        testCa.ca,
        ...own,
        'get',
        'k',
      ]
      return (await promisify(execFile)('etcdctl', args)).stdout
    }
    assert.equal(await run('--cert', cert, '--key', key), 'k\nv\n')
    await assert.rejects(run(), /code = Unauthenticated desc = skein: refused: the client shows no certificate/)
  })

  test(
    'the JSON gateway requires an accepted certificate, over both HTTP versions',
    { skip: missing('curl') },
    async (t) => {
      const testCa = createTestCa(t)
      const files = { ...testCa.issue('server'), ca: testCa.ca }
      const members = await membersOf(1)
      const { address } = await start(t, members[0] as Member, members, { tls: { files, requestClientCert: true } })
      const { cert, key } = testCa.issue('ann')
      const ask = async (...options: readonly string[]): Promise<string> => {
        const body = ['-d', '{"key":"YQ==","value":"Yg=="}', `https://${address}/v3/kv/put`]
        const { stdout } = await promisify(execFile)('curl', ['-s', '--cacert', testCa.ca, ...options, ...body])
        return stdout
      }
      for (const version of ['--http1.1', '--http2']) {
        assert.match(await ask(version, '--cert', cert, '--key', key), /^\{"header":\{.*"revision":"\d+"/)
        assert.match(await ask(version), /"error":"skein: refused: the client shows no certificate.*"code":16/)
      }
    },
  )

  test('clients must meet the minimum TLS version and share a cipher suite', async (t) => {
    const testCa = createTestCa(t)
    const files = { ...testCa.issue('server'), ca: testCa.ca }
    const speak = async (
      options: Pick<TlsOptions, 'minVersion' | 'cipherSuites'>,
      client: tls.ConnectionOptions,
    ): Promise<string> => {
      const members = await membersOf(1)
      const server = await start(t, members[0] as Member, members, { tls: { files, ...options } })
      const { host, port } = parseAddress(server.address) ?? {}
      const socket = tls.connect({
        host,
        port,
        ca: readFileSync(testCa.ca, 'utf8'),
        ...client,
      } as tls.ConnectionOptions)
      return new Promise((resolve) => {
        socket.once('secureConnect', () => {
          resolve(`${socket.getProtocol()} ${socket.getCipher().standardName}`)
          socket.destroy()
        })
        socket.once('error', () => resolve('refused'))
      })
    }
    const old = { maxVersion: 'TLSv1.2' } as const
    const cipherSuites = ['TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256']
    assert.match(await speak({}, old), /^TLSv1\.2 /)
    assert.match(await speak({ minVersion: 'TLSv1.3' }, {}), /^TLSv1\.3 /)
    assert.equal(await speak({ minVersion: 'TLSv1.3' }, old), 'refused')
    assert.equal(await speak({ cipherSuites }, old), `TLSv1.2 ${cipherSuites[0]}`)
    assert.match(await speak({ cipherSuites }, {}), /^TLSv1\.3 /)
    assert.equal(await speak({ cipherSuites }, { ...old, ciphers: 'ECDHE-ECDSA-AES128-GCM-SHA256' }), 'refused')
  })
})
