/** Runs several `skein etcd` with real certificates: who gets the cluster key, and which ports are open. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { connect, type IncomingHttpHeaders } from 'node:http2'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { missing } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { createTestCa, textsOf, type Pair } from '../../../test/support/certificates.testkit.ts'
import { Skein } from '../../index.ts'
import { utf8 } from '../../platform/base/index.ts'
import { GET_KEY_REQUEST, GET_KEY_PATH } from '../../protocol/wire/index.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'

const skip = missing('openssl')
const temporary = temporaryDirectory()
after(() => temporary.remove())

const CLIENT_MS = 120_000
const keyIn = (name: string): string => readFileSync(join(temporary.path, name, 'cluster-key'), 'utf8').trim()

/** Sends one gRPC message. Returns the response in hex, or the error code. */
function call(address: string, ca: string, pair: Pair | undefined, path: string, message: Uint8Array): Promise<string> {
  const session = connect(`https://${address}`, { ca: readFileSync(ca), ...(pair && textsOf(pair)) })
  return new Promise<string>((resolve, reject) => {
    session.on('error', reject)
    const stream = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    let outcome = ''
    const onFields = (fields: IncomingHttpHeaders): void => {
      const status = fields['grpc-status'] ?? '0'
      if (status !== '0') outcome += String(fields['skein-code'] ?? `gRPC ${String(status)}`)
    }
    stream.on('response', onFields).on('trailers', onFields).on('error', reject)
    stream.on('data', (bytes: Buffer) => (outcome += bytes.toString('hex'))).on('close', () => resolve(outcome))
    stream.end(Buffer.from([0, 0, 0, 0, message.length, ...message]))
  }).finally(() => session.destroy())
}

/** The TCP ports at which a process listens, from Linux's /proc. */
function portsOf(pid: number): readonly number[] {
  const sockets = readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`)
    } catch {
      // The descriptor was closed meanwhile.
      return []
    }
  })
  const LISTEN = '0A'
  return ['/proc/net/tcp', '/proc/net/tcp6']
    .filter((table) => existsSync(table))
    .flatMap((table) => readFileSync(table, 'utf8').trim().split('\n'))
    .map((line) => line.trim().split(/\s+/))
    .filter((row) => row[3] === LISTEN && sockets.includes(`socket:[${row[9]}]`))
    .map((row) => Number.parseInt(row[1]?.split(':')[1] ?? '', 16))
    .sort((a, b) => a - b)
}

test('the peer URL gives the cluster key to an added member, and to no other certificate', { skip }, async (t) => {
  const [testCa, foreign] = [createTestCa(t), createTestCa(t, 'foreign')]
  const { ca } = testCa
  const own = testCa.issue('member', { usage: 'serverAuth,clientAuth', days: 1 })
  const server = testCa.issue('server', { usage: 'serverAuth' })
  const port = await freePortRange(6)
  const [client, second, peer, metrics, newClient, newPeer] = Array.from(
    { length: 6 },
    (_, i) => `127.0.0.1:${port + i}`,
  ) as [string, string, string, string, string, string]
  const flags = (name: string, clients: string, peers: string, { cert, key }: Pair = own): string[] =>
    `etcd --name=${name} --data-dir=${join(temporary.path, name)} --listen-client-urls=${clients} --advertise-client-urls=${clients}
    --cert-file=${server.cert} --key-file=${server.key} --trusted-ca-file=${ca} --listen-peer-urls=https://${peers}
    --peer-cert-file=${cert} --peer-key-file=${key} --peer-trusted-ca-file=${ca} --peer-client-cert-auth`.split(/\s+/)
  const first = startSkein([
    ...flags('a', `https://${client},http://${second}`, peer),
    `--listen-metrics-urls=http://${metrics}`,
  ])
  await first.line(/^serving/)
  if (existsSync('/proc/net/tcp')) assert.deepEqual(portsOf(first.pid), [port, port + 1, port + 2, port + 3])
  const joins = (pair?: Pair): string[] => [
    ...flags('b', `https://${newClient}`, newPeer, pair),
    `--initial-cluster=a=https://${peer},b=https://${newPeer}`,
    '--initial-cluster-state=existing',
  ]
  const notAdded = await skein(joins())
  assert.match(notAdded.stderr, /no member has the peer address[^]*etcdctl member add/)
  assert.notEqual(notAdded.code, 0)

  await using plaintext = Skein.connect({ endpoints: [second], timeoutMs: CLIENT_MS })
  await plaintext.memberAdd({ peerUrls: [`https://${newPeer}`], isLearner: true })
  const request = GET_KEY_REQUEST.encode({ address: newPeer })
  const application = testCa.issue('application', { usage: 'clientAuth' })
  const refused = {
    'no certificate': undefined,
    'a foreign CA': foreign.issue('member'),
    'a client on the same host': application,
    'a client that is named like the host': testCa.issue('named', {
      names: 'email:a@example.com',
      subject: '/CN=127.0.0.1',
    }),
    'a server elsewhere': testCa.issue('elsewhere', { names: 'IP:127.0.0.2' }),
  }
  for (const [what, pair] of Object.entries(refused))
    assert.equal(await call(peer, ca, pair, GET_KEY_PATH, request), 'certificate-refused', what)
  assert.equal(await call(client, ca, own, GET_KEY_PATH, request), 'gRPC 12')
  assert.equal(
    await call(peer, ca, application, '/etcdserverpb.KV/Range', Uint8Array.of(0x0a, 1, 0x61)),
    'permission-denied',
  )
  assert.ok((await call(peer, ca, own, GET_KEY_PATH, request)).endsWith(keyIn('a')))
  assert.match((await skein(joins(refused['a foreign CA']))).stderr, /unknown authority[^]*--peer-cert-file/)

  const left = /^skein_tls_left_seconds\{of="certificate"\} (\d+)/m.exec(
    await (await fetch(`http://${metrics}/metrics`)).text(),
  )
  assert.ok(Number(left?.[1]) <= 86_400, 'the peer certificate expires first')

  await plaintext.put('a', 'one')
  await startSkein(joins()).line(/^serving/)
  assert.equal(keyIn('b'), keyIn('a'))
  await using other = Skein.connect({
    endpoints: [newClient],
    tls: { files: { ca, ...application } },
    timeoutMs: CLIENT_MS,
  })
  assert.deepEqual((await other.get('a'))?.value, utf8('one'))
  assert.ok(!first.stderr().includes(keyIn('a')), 'the key is not logged')
})

test('members without peer certificates need a key file, and no port is opened by default', async () => {
  const port = await freePortRange(4)
  const url = (offset: number): string => `http://127.0.0.1:${port + offset}`
  const flags = (at: number): string[] =>
    `etcd --name=m${at} --data-dir=${join(temporary.path, `m${at}`)} --listen-client-urls=${url(at)} --advertise-client-urls=${url(at)}
    --listen-peer-urls=${url(2 + at)} --initial-cluster=m0=${url(2)},m1=${url(3)}`.split(/\s+/)
  const refused = await skein(flags(0))
  assert.match(refused.stderr, /several members need a cluster key/)
  assert.equal(refused.code, 3)
  const keyFile = join(temporary.path, 'key')
  await skein(['keygen', keyFile])
  const members = [0, 1].map((at) => startSkein([...flags(at), `--cluster-key-file=${keyFile}`]))
  await Promise.all(members.map(async (member) => member.line(/^serving/)))
  await using client = Skein.connect({ endpoints: [`127.0.0.1:${port + 1}`], timeoutMs: CLIENT_MS })
  await untilTrue('it has a leader', async () => (await client.status(`127.0.0.1:${port + 1}`)).leader !== 0n)
  await client.put('a', 'one')
  if (existsSync('/proc/net/tcp')) assert.deepEqual(portsOf(members[0]?.pid ?? 0), [port, port + 2])
})
