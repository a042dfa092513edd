/** Tests the options that `skein server` refuses, and servers without a supervisor. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { freePortRange, skein, startSkein, temporaryDirectory } from '../cli.testkit.ts'
import { parseCluster } from './server.ts'

const temporary = temporaryDirectory()
const file = (name: string): string => join(temporary.path, name)
let port = 0
before(async () => {
  port = await freePortRange(2)
  assert.equal((await skein(['keygen', file('key')])).code, 0)
})
after(() => temporary.remove())

const server = (over: Readonly<Record<string, string>>, ...flags: string[]): string[] => {
  const options = {
    name: 'a',
    cluster: `a=127.0.0.1:${port}`,
    'cluster-key-file': file('key'),
    data: file('data'),
    ...over,
  }
  return ['server', ...Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]), ...flags]
}

test('keygen writes a key with mode 0600, and never overwrites one', async () => {
  assert.match(readFileSync(file('key'), 'utf8'), /^[0-9a-f]{64}\n$/)
  assert.equal(statSync(file('key')).mode & 0o777, 0o600)
  const { code, stderr } = await skein(['keygen', file('key')])
  assert.equal(code, 1)
  assert.match(stderr, /exists already, and a key is never overwritten/)
})

test('a server alone: serves, stops on TERM, logs as JSON', async () => {
  const running = startSkein(server({}))
  await running.line(new RegExp(`^serving a at 127.0.0.1:${port}$`))
  const endpoints = ['--endpoints', `127.0.0.1:${port}`]
  assert.equal((await skein(['put', 'k', 'v', ...endpoints])).code, 0)
  assert.equal((await skein(['get', 'k', '--value-only', ...endpoints])).stdout, 'v')
  const second = await skein(server({ cluster: `a=127.0.0.1:${port + 1}` }))
  assert.equal(second.code, 1)
  assert.match(second.stderr, new RegExp(`data is in use by process ${running.pid}\n  Stop that process`))
  const samePort = await skein(server({ data: file('other') }))
  assert.equal(samePort.code, 1)
  assert.match(samePort.stderr, /address-in-use/)
  running.child.kill('SIGTERM')
  assert.deepEqual(await running.ended(), { code: 0, signal: null })
  const events = readFileSync(join(file('data'), 'server.log'), 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => (JSON.parse(line) as { event: string }).event)
  for (const event of ['serving', 'asked-to-stop', 'stopped']) assert.ok(events.includes(event), event)
})

test('data of another server is refused', async () => {
  const { code, stderr } = await skein(server({ name: 'b', cluster: `b=127.0.0.1:${port}` }))
  assert.equal(code, 1)
  assert.match(stderr, /holds server a of cluster .*\n {2}Point --data at the right directory/)
})

test('a public address without TLS is rejected without --insecure', async () => {
  const { code, stderr } = await skein(server({ listen: `0.0.0.0:${port}`, data: file('public') }))
  assert.equal(code, 1)
  assert.match(stderr, /0\.0\.0\.0:\d+ can be reached from other machines[\s\S]*--insecure[\s\S]*insecure-address/)
  assert.ok(!existsSync(join(file('public'), 'identity.json')))
})

test('missing or malformed options are reported with an example', async () => {
  writeFileSync(file('bad-key'), 'secret\n')
  const cases: [args: string[], code: number, message: RegExp][] = [
    [['server'], 3, /skein server needs --name, for instance --name s1/i],
    [['server', '--name', 'a'], 3, /skein server needs --cluster, for instance/],
    [['server', '--name', 'a', '--cluster', 'a=h:1'], 3, /skein server needs --cluster-key-file/],
    [server({ name: 'z' }), 3, /--cluster names a, but not this server, z/],
    [server({ cluster: 'a' }), 3, /--cluster must be like NAME=HOST:PORT,NAME=HOST:PORT,… but has "a"/],
    [server({ dial: 'b' }), 3, /--dial must be like NAME=HOST:PORT/],
    [server({ dial: 'b=127.0.0.1:1' }), 3, /--dial names b, which --cluster does not/],
    [server({ engine: 'paper' }), 3, /--engine must be lmdb or memory, not "paper"/],
    [server({ 'log-level': 'loud' }), 3, /--log-level must be one of/],
    [server({ 'tls-cert': file('key') }), 3, /--tls-cert and --tls-key must be given together/],
    [
      server({ 'tls-cert': file('bad-key'), 'tls-key': file('bad-key') }),
      1,
      /bad-key has no certificate in PEM or DER format/,
    ],
    [server({ 'tls-crl': file('key') }), 3, /--tls-crl needs --client-cert-auth/],
    [server({ 'peer-cert-allowed-cn': 'x' }), 3, /--peer-cert-allowed-cn needs --client-cert-auth/],
    [server({}, '--client-cert-auth'), 3, /--client-cert-auth needs --tls-cert, --tls-key and --tls-ca/],
    [server({ 'cluster-key-file': file('none') }), 1, /--cluster-key-file names .*none, but there is no such file/],
    [server({ 'cluster-key-file': file('bad-key') }), 1, /which is 64 hex digits[\s\S]*Copy the key again/],
    [server({ data: file('key') }), 1, /the data directory .* cannot be created/],
    [server({ 'heartbeat-interval': '900ms' }), 1, /at most a fifth of the election timeout/],
  ]
  await Promise.all(
    cases.map(async ([args, code, message]) => {
      const ran = await skein(args)
      assert.match(ran.stderr, message)
      assert.equal(ran.code, code, ran.stderr)
    }),
  )
})

test('parses a list of names and addresses', () => {
  assert.deepEqual(parseCluster('cluster', 's1=10.0.0.1:7701, s2=[::1]:7702'), [
    { name: 's1', address: '10.0.0.1:7701' },
    { name: 's2', address: '[::1]:7702' },
  ])
})

test('--log-to stderr logs to stderr, for containers', async () => {
  const running = startSkein(server({ data: file('contained'), 'log-to': 'stderr' }))
  await running.line(/^serving/)
  running.child.kill('SIGTERM')
  assert.equal((await running.ended()).code, 0)
  const events = running
    .stderr()
    .trim()
    .split('\n')
    .map((line) => (JSON.parse(line) as { readonly event: string }).event)
  assert.ok(events.includes('serving') && events.includes('stopped'), events.join())
  assert.ok(!existsSync(file('contained/server.log')))
  assert.equal((await skein(server({ 'log-to': 'nowhere' }))).code, 3)
})
