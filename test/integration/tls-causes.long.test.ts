/** Every TLS failure is reported with its cause and a hint: by the client, by the CLI and between members. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test, type TestContext } from 'node:test'
import { skein } from '../../src/cli/cli.testkit.ts'
import { Skein, type ClientOptions, type EmbeddedServer, type ServerEvent, type StartOptions } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { createTestCa, textsOf, type Pair } from '../support/certificates.testkit.ts'
import { until } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

const PAST = ['20200101000000Z', '20210101000000Z'] as const
const FUTURE = ['20400101000000Z', '20490101000000Z'] as const

type Expected = { readonly message: RegExp; readonly hint: RegExp }
type Member = { readonly name: string; readonly address: string }

async function start(
  t: TestContext,
  options: Partial<StartOptions> = {},
  onEvent: (event: ServerEvent) => void = () => {},
): Promise<EmbeddedServer> {
  const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-tls-causes-'))
  const [port] = await freePorts(1)
  const fixed = { dataDirectory, listen: `127.0.0.1:${port}`, engine: 'memory', thread: false } as const
  const server = await Skein.start({ ...fixed, ...options }, onEvent)
  t.after(async () => {
    await server.stop()
    rmSync(dataDirectory, { recursive: true, force: true })
  })
  return server
}

/** The client and the CLI must report the same cause for an unreachable server. */
async function assertReported(
  endpoint: string,
  ca: string | undefined,
  own: Pair | undefined,
  told: Expected,
): Promise<void> {
  const tls: ClientOptions['tls'] = {
    ...(ca !== undefined && { ca: readFileSync(ca, 'utf8') }),
    ...(own && textsOf(own)),
  }
  const speaksTls = ca !== undefined || own !== undefined
  const client = Skein.connect({ endpoints: [endpoint], timeoutMs: 60_000, ...(speaksTls && { tls }) })
  try {
    await assert.rejects(client.get('key'), told)
  } finally {
    client.close()
  }
  const options = [
    ...(ca === undefined ? [] : ['--tls-ca', ca]),
    ...(own === undefined ? [] : ['--tls-cert', own.cert, '--tls-key', own.key]),
  ]
  const { code, stderr } = await skein(['get', 'key', '--endpoints', endpoint, '--timeout', '60s', ...options])
  assert.notEqual(code, 0)
  assert.match(stderr, told.message)
  assert.match(stderr, told.hint)
}

describe('why TLS fails', { skip: missing('openssl') }, () => {
  test('a server whose certificate is refused', async (t) => {
    const testCa = createTestCa(t)
    const { ca } = testCa
    const cases: readonly (readonly [pair: Pair, ca: string, told: Expected])[] = [
      [
        testCa.issue('old', { times: PAST }),
        ca,
        { message: /has expired/, hint: /Renew the certificate of that server/ },
      ],
      [testCa.issue('early', { times: FUTURE }), ca, { message: /is not valid yet/, hint: /clock of this machine/ }],
      [
        testCa.issue('other', { names: 'IP:127.0.0.9' }),
        ca,
        { message: /for other names than this address \(IP Address:127\.0\.0\.9\)/, hint: /subjectAltName/ },
      ],
      [
        testCa.issue('good'),
        createTestCa(t, 'another').ca,
        { message: /is not trusted/, hint: /Give the CA that signed .*--tls-ca/ },
      ],
    ]
    for (const [pair, trusted, told] of cases) {
      const { address } = await start(t, { tls: textsOf(pair) })
      await assertReported(address, trusted, undefined, told)
    }
  })

  test('one side speaks TLS and the other does not; SKEIN_TLS_CA is enough for the command', async (t) => {
    const testCa = createTestCa(t)
    const { ca } = testCa
    const secure = await start(t, { tls: { ...textsOf(testCa.issue('server')), ca: readFileSync(ca, 'utf8') } })
    const plain = await start(t)
    const speaksTls = { message: /it speaks TLS, and this side does not/, hint: /Give the CA .*--tls-ca/ }
    await assertReported(secure.address, undefined, undefined, speaksTls)
    await assertReported(plain.address, ca, undefined, { message: /it speaks no TLS/, hint: /Leave out --tls-ca/ })
    const env = { SKEIN_TLS_CA: ca }
    const put = await skein(['put', 'key', 'value', '--endpoints', secure.address], { env })
    assert.equal(put.code, 0, put.stderr)
  })

  test('a client whose certificate is refused', async (t) => {
    const testCa = createTestCa(t)
    const { ca } = testCa
    const shown = (name: string, times?: readonly [string, string]): Pair => testCa.issue(name, times && { times })
    const [good, old, early, revoked] = [shown('good'), shown('old', PAST), shown('early', FUTURE), shown('revoked')]
    const files = { ...shown('server'), ca, crl: testCa.revoke('revoked') }
    const { address } = await start(t, { tls: { files, requestClientCert: true } })
    const cases: readonly (readonly [pair: Pair | undefined, told: Expected])[] = [
      [undefined, { message: /shows no certificate/, hint: /--tls-cert FILE --tls-key FILE/ }],
      [old, { message: /certificate "old" .* has expired/, hint: /Renew that certificate/ }],
      [early, { message: /certificate "early" .* is not valid yet/, hint: /clock of the server/ }],
      [revoked, { message: /certificate "revoked" .* was revoked/, hint: /Issue a new certificate/ }],
      [
        createTestCa(t, 'another').issue('strange'),
        {
          message: /certificate "strange" .* unknown authority/,
          hint: /issued by a CA in the --tls-ca of the server/,
        },
      ],
    ]
    for (const [pair, told] of cases) await assertReported(address, ca, pair, told)
    const own = Skein.connect({ endpoints: [address], tls: { ca: readFileSync(ca, 'utf8'), ...textsOf(good) } })
    await own.put('key', 'value')
    own.close()
  })

  test('a member whose certificate has expired is named by the others', async (t) => {
    const testCa = createTestCa(t)
    const ca = readFileSync(testCa.ca, 'utf8')
    const cluster: readonly Member[] = (await freePorts(2)).map((port, i) => ({
      name: `S${i + 1}`,
      address: `127.0.0.1:${port}`,
    }))
    const refused: { readonly message: string; readonly hint: string }[] = []
    const as = ({ name, address }: Member, pair: Pair): Partial<StartOptions> => {
      const clusterKey = new Uint8Array(32).fill(5)
      return { name, listen: address, cluster, clusterKey, tls: { ...textsOf(pair), ca } }
    }
    const [first, second] = cluster as [Member, Member]
    await start(t, as(second, testCa.issue('old', { times: PAST })))
    await start(t, as(first, testCa.issue('good')), (event) => {
      if (event.type === 'peer-refused') refused.push(event.reason)
    })
    await until(() => refused.some(({ message }) => message.includes('has expired')))
    assert.match(refused.find(({ message }) => message.includes('has expired'))?.hint ?? '', /Renew the certificate/)
  })
})
