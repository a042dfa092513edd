/** Tests authentication by client certificate. Skein and Debian's etcd get the same commands and requests. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { freePorts } from '../../../src/platform/world/node/index.ts'
import { createTestCa, type TestCa, type Pair } from '../../support/certificates.testkit.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing } from './etcd.testkit.ts'
import { argv, LONG_TIMEOUTS } from './etcdctl.testkit.ts'

const skip = missing('etcd') || missing('etcdctl') || missing('openssl') || missing('curl')

type Outcome = { readonly code: number; readonly said: string }

async function run(program: string, args: readonly string[]): Promise<Outcome> {
  const env = { ...process.env, ETCDCTL_API: '3' }
  const { stdout, stderr, code } = await promisify(execFile)(program, args, { env, timeout: 60_000 }).then(
    (out) => ({ ...out, code: 0 }),
    (error: { readonly stdout: string; readonly stderr: string; readonly code: number }) => error,
  )
  // etcdctl logs each error with the address and time, so drop those lines.
  const said = [stdout, ...stderr.split('\n').filter((line) => !line.startsWith('{'))].join('\n')
  return { code, said: said.replace(/127\.0\.0\.1:\d+/g, 'ADDRESS').trim() }
}

describe('certificates as users', { skip }, () => {
  const ends: (() => unknown)[] = []
  let testCa: TestCa
  let skein: TestCluster
  let etcd: string
  const shown = new Map<string, Pair>()
  const certificate = (name: string): Pair => {
    const known = shown.get(name) ?? testCa.issue(name)
    shown.set(name, known)
    return known
  }
  const as = (name: string, line: string, endpoint: string): Promise<Outcome> => {
    const { cert, key } = certificate(name)
    const tls = ['--cacert', testCa.ca, '--cert', cert, '--key', key]
    return run('etcdctl', [...LONG_TIMEOUTS, '--endpoints', `https://${endpoint}`, ...tls, ...argv(line)])
  }
  const post = (name: string, path: string, body: object, endpoint: string, token = ''): Promise<Outcome> => {
    const { cert, key } = certificate(name)
    const tls = ['--cacert', testCa.ca, '--cert', cert, '--key', key]
    const header = token === '' ? [] : ['-H', `authorization: ${token}`]
    const url = `https://${endpoint}${path}`
    return run('curl', ['-s', '-w', ' %{http_code}', ...tls, ...header, '-d', JSON.stringify(body), url])
  }

  before(async () => {
    testCa = createTestCa({ after: (end) => void ends.push(end as () => unknown) })
    const files = { ...testCa.issue('server'), ca: testCa.ca }
    const [client, peer] = await freePorts(2)
    etcd = `127.0.0.1:${client}`
    const directory = mkdtempSync(join(tmpdir(), 'skein-etcd-'))
    const child = spawn(
      'etcd',
      [
        '--name',
        'S1',
        '--data-dir',
        directory,
        '--log-level',
        'error',
        '--bcrypt-cost',
        '4',
        '--client-cert-auth',
        '--cert-file',
        files.cert,
        '--key-file',
        files.key,
        '--trusted-ca-file',
        files.ca,
        '--listen-client-urls',
        `https://${etcd}`,
        '--advertise-client-urls',
        `https://${etcd}`,
        '--listen-peer-urls',
        `http://127.0.0.1:${peer}`,
        '--initial-cluster',
        `S1=http://127.0.0.1:${peer}`,
        '--initial-advertise-peer-urls',
        `http://127.0.0.1:${peer}`,
      ],
      { stdio: 'ignore' },
    )
    const ended = once(child, 'exit')
    ends.push(async () => {
      child.kill('SIGKILL')
      await ended
      rmSync(directory, { recursive: true, force: true })
    })
    skein = await startCluster(1, { tls: { files, requestClientCert: true }, bcryptCost: 4 })
    while ((await as('root', 'endpoint health', etcd)).code !== 0) assert.equal(child.exitCode, null)
    for (const line of [
      'user add root:secret',
      'user grant-role root root',
      'user add ann --no-password',
      'role add keeper',
      'role grant-permission keeper readwrite ann/ --prefix',
      'user grant-role ann keeper',
      'auth enable',
    ])
      for (const endpoint of [etcd, skein.endpoints[0] as string])
        assert.equal((await as('root', line, endpoint)).code, 0, `${line} at ${endpoint}`)
  })
  after(async () => {
    await skein?.close()
    for (const end of ends) await end()
  })

  /** Calls both servers, and returns their common outcome. */
  const both = async (ask: (endpoint: string) => Promise<Outcome>): Promise<Outcome> => {
    const [expected, actual] = await Promise.all([ask(etcd), ask(skein.endpoints[0] as string)])
    assert.deepEqual(actual, expected)
    return actual
  }

  for (const [name, line, said] of [
    ['ann', 'put ann/1 one', /^OK$/],
    ['ann', 'get ann/1', /^ann\/1\none$/],
    ['ann', 'get other', /permission denied/],
    ['ann', 'put other x', /permission denied/],
    ['ann', 'user list', /permission denied/],
    ['root', 'user list', /^ann\nroot$/],
    ['root', 'put other x', /^OK$/],
    // This user does not exist.
    ['eve', 'get ann/1', /permission denied/],
    ['eve', 'user list', /user name not found/],
    // With both, the password takes precedence over the certificate.
    ['ann', '--user root:secret get other', /^other\nx$/],
    ['ann', '--user root:wrong get other', /invalid user ID or password/],
    ['ann', '--user ann:any get ann/1', /password was given for no password user/],
  ] as const)
    test(`as etcd: ${name}: ${line}`, async () => {
      assert.match((await both((endpoint) => as(name, line, endpoint))).said, said)
    })

  test('as etcd: the gateway rejects a certificate with a common name, and accepts a password with one that has none', async () => {
    const body = { key: Buffer.from('ann/1').toString('base64') }
    shown.set('nameless', testCa.issue('nameless', { subject: '/O=clients' }))
    const login = { name: 'root', password: 'secret' }
    for (const path of ['/v3/kv/range', '/v3beta/kv/range', '/v3/auth/authenticate', '/v3/nothing'])
      assert.match(
        (await both((endpoint) => post('ann', path, login, endpoint))).said,
        /^CommonName of client .* 400$/s,
      )
    const refused = await both((endpoint) => post('nameless', '/v3/kv/range', body, endpoint))
    assert.match(refused.said, /user name is empty.* 400$/)
    for (const endpoint of [etcd, skein.endpoints[0] as string]) {
      const { said } = await post('nameless', '/v3/auth/authenticate', login, endpoint)
      const token = /"token":"([^"]+)"/.exec(said)?.[1]
      assert.match((await post('nameless', '/v3/kv/range', body, endpoint, token)).said, /"count":"1"\} 200$/)
      assert.match((await post('ann', '/v3/kv/range', body, endpoint, token)).said, /^CommonName of client/)
    }
  })

  test('an expired, revoked or wrongly named certificate is rejected even if its user exists', async () => {
    const files = { ...certificate('server'), ca: testCa.ca }
    const late = testCa.issue('late', { subject: '/CN=ann', days: -1 })
    const revoked = testCa.issue('revoked', { subject: '/CN=ann', names: 'DNS:app.example' })
    const other = testCa.issue('other', { subject: '/CN=ann', names: 'DNS:other.example' })
    const right = testCa.issue('right', { subject: '/CN=ann', names: 'DNS:app.example' })
    const tls = { files: { ...files, crl: testCa.revoke('revoked') }, requestClientCert: true }
    const strict = await startCluster(1, {
      tls: { ...tls, allowedHostNames: ['app.example', 'localhost'] },
      bcryptCost: 4,
    })
    try {
      const [endpoint = ''] = strict.endpoints
      const ask = ({ cert, key }: Pair, line: string): Promise<Outcome> =>
        run('etcdctl', [
          ...LONG_TIMEOUTS,
          '--endpoints',
          `https://${endpoint}`,
          '--cacert',
          files.ca,
          '--cert',
          cert,
          '--key',
          key,
          ...argv(line),
        ])
      const root = testCa.issue('root')
      for (const line of ['user add root:secret', 'user grant-role root root', 'user add ann --no-password'])
        assert.equal((await ask(root, line)).code, 0, line)
      for (const line of ['user grant-role ann root', 'auth enable'])
        assert.equal((await ask(root, line)).code, 0, line)
      assert.equal((await ask(right, 'put k v')).said, 'OK')
      assert.match((await ask(late, 'get k')).said, /which has expired/)
      assert.match((await ask(revoked, 'get k')).said, /which was revoked/)
      assert.match((await ask(other, 'get k')).said, /which has none of the allowed names/)
    } finally {
      await strict.close()
    }
  })
})
