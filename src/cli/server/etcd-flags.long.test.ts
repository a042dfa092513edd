/**
 * Runs `skein etcd` and Debian's etcd with the same flags and variables, and compares access control and retained data.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { connect } from 'node:http2'
import { join } from 'node:path'
import { after, test, type TestContext } from 'node:test'
import type { ConnectionOptions } from 'node:tls'
import { createTestCa, textsOf } from '../../../test/support/certificates.testkit.ts'
import { missing } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { Skein } from '../../index.ts'
import { freePortRange, MAIN, temporaryDirectory, within } from '../cli.testkit.ts'
import { codeOf } from '../follow/follow.testkit.ts'

const skip = missing('etcd') || missing('openssl')
const temporary = temporaryDirectory()
after(() => temporary.remove())

const CLIENT_MS = 120_000
const REFUSED = 'does not start'

type Row = {
  readonly flags?: readonly string[]
  readonly variables?: Readonly<Record<string, string>>
  /** Omitted if both servers must refuse to start. */
  readonly probe?: (address: string) => Promise<string>
  readonly expected: string
}

let runs = 0

async function outcome(program: readonly string[], { flags = [], variables, probe }: Row): Promise<string> {
  const port = await freePortRange(2)
  const url = `${flags.some((one) => one.startsWith('--cert-file')) ? 'https' : 'http'}://127.0.0.1:${port}`
  const [command = '', ...words] = [
    ...program,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=http://127.0.0.1:${port + 1}`,
    `--data-dir=${join(temporary.path, `data-${++runs}`)}`,
    '--heartbeat-interval=10',
    '--election-timeout=100',
    ...flags,
  ]
  const child = spawn(command, words, { env: { PATH: process.env['PATH'], ...variables } })
  const closed = once(child, 'close')
  let printed = ''
  const serving = new Promise<boolean>((resolve) => {
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (bytes: Buffer) => {
        printed += bytes.toString()
        if (/^serving default|serving (?:insecure )?client (?:requests|traffic)/m.test(printed)) resolve(true)
      })
    child.on('close', () => resolve(false))
  })
  try {
    if (!(await within(serving, () => printed))) return REFUSED
    return (await probe?.(`127.0.0.1:${port}`)) ?? 'starts'
  } finally {
    child.kill('SIGKILL')
    await closed
  }
}

/** A Put of the key `a`, framed for gRPC. */
const PUT = Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x61])

/** Skein's client is not used here, because it retries a connection that is refused. */
function canWrite(address: string, tls: ConnectionOptions): Promise<boolean> {
  const session = connect(`https://${address}`, tls)
  return new Promise<boolean>((resolve) => {
    session.on('error', () => resolve(false))
    const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Put', 'content-type': 'application/grpc' }
    const call = session.request({ ...headers, te: 'trailers' })
    call.on('trailers', (trailers) => resolve(trailers['grpc-status'] === '0'))
    for (const event of ['error', 'close']) call.on(event, () => resolve(false))
    call.resume().end(PUT)
  }).finally(() => session.destroy())
}

function http(address: string, path: string, headers = {}): Promise<{ status?: number | undefined; origin: unknown }> {
  const body = path.startsWith('/v3/') ? '{"key":"YQ=="}' : undefined
  return new Promise((resolve, reject) => {
    request(`http://${address}${path}`, { method: body === undefined ? 'GET' : 'POST', headers, agent: false })
      .on('response', (response) =>
        resolve({ status: response.resume().statusCode, origin: response.headers['access-control-allow-origin'] }),
      )
      .on('error', reject)
      .end(body)
  })
}

function tlsRows(t: TestContext): Readonly<Record<string, Row>> {
  const [testCa, other] = [createTestCa(t), createTestCa(t, 'other')]
  const server = testCa.issue('server')
  const ca = readFileSync(testCa.ca, 'utf8')
  const clients = {
    anonymous: {},
    root: textsOf(testCa.issue('root', { names: 'DNS:app.example.com' })),
    revoked: textsOf(testCa.issue('revoked', { names: 'DNS:app.example.com' })),
    elsewhere: textsOf(testCa.issue('elsewhere', { names: 'DNS:a*.example.com' })),
    stranger: textsOf(other.issue('stranger', { names: 'DNS:app.example.com' })),
  }
  const admitted = async (address: string): Promise<string> => {
    const all = Object.entries(clients).map(async ([name, pair]) =>
      (await canWrite(address, { ca, ...pair })) ? [name] : [],
    )
    return (await Promise.all(all)).flat().join(' ')
  }
  const beforeAndWithAuth = async (address: string): Promise<string> => {
    const before = await admitted(address)
    const client = Skein.connect({ endpoints: [address], tls: { ca, ...clients.root }, timeoutMs: CLIENT_MS })
    try {
      await client.users.add('root', 'password')
      await client.users.roles.add('root')
      await client.users.grant('root', 'root')
      await client.users.enable()
    } finally {
      client.close()
    }
    return `${before}; with auth: ${(await admitted(address)) || 'nobody'}`
  }
  const tls = [`--cert-file=${server.cert}`, `--key-file=${server.key}`, '--bcrypt-cost=4']
  const trusted = `--trusted-ca-file=${testCa.ca}`
  const suite = async (address: string): Promise<string> => {
    const asked = ['ECDHE-ECDSA-AES128-GCM-SHA256', 'ECDHE-ECDSA-AES256-GCM-SHA384']
    return String(await Promise.all(asked.map((ciphers) => canWrite(address, { ca, ciphers, maxVersion: 'TLSv1.2' }))))
  }
  return {
    'empty flags and variables are unset': {
      flags: [...tls, '--trusted-ca-file=', '--client-crl-file='],
      variables: { ETCD_CLIENT_CERT_AUTH: '', ETCD_FORCE_NEW_CLUSTER: 'False', ETCD_AUTO_TLS: '0' },
      probe: admitted,
      expected: 'anonymous root revoked elsewhere stranger',
    },
    'a CA alone requires certificates, and their names are no users': {
      flags: [...tls, trusted, '--client-cert-auth=false'],
      probe: beforeAndWithAuth,
      expected: 'root revoked elsewhere; with auth: nobody',
    },
    'with client-cert-auth their names are users': {
      flags: [...tls, trusted],
      variables: { ETCD_CLIENT_CERT_AUTH: 'True' },
      probe: beforeAndWithAuth,
      expected: 'root revoked elsewhere; with auth: root',
    },
    'a CRL and an allowed host': {
      flags: [...tls, trusted, `--client-crl-file=${testCa.revoke('revoked')}`],
      variables: { ETCD_CLIENT_CERT_ALLOWED_HOSTNAME: 'app.example.com' },
      probe: admitted,
      expected: 'root',
    },
    'cipher suites': {
      flags: [...tls, '--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256'],
      probe: suite,
      expected: 'true,false',
    },
    'a misspelt boolean': { flags: tls, variables: { ETCD_CLIENT_CERT_AUTH: 'ture' }, expected: REFUSED },
    'a flag that contradicts its variable': {
      flags: [...tls, '--trusted-ca-file='],
      variables: { ETCD_TRUSTED_CA_FILE: testCa.ca },
      expected: REFUSED,
    },
  }
}

async function hostsAndOrigins(address: string): Promise<string> {
  const hosts = ['etcd.example.com:1', 'localhost', address].flatMap((host) =>
    ['/version', '/v3/kv/put'].map(async (path) => (await http(address, path, { host })).status),
  )
  const origins = ['http://a.example.com:80', 'http://b.example.com:80'].map(
    async (origin) => (await http(address, '/version', { host: 'etcd.example.com', origin })).origin === origin,
  )
  return [...(await Promise.all(hosts)), ...(await Promise.all(origins))].join(' ')
}

async function fillUp(address: string): Promise<string> {
  const client = Skein.connect({ endpoints: [address], timeoutMs: CLIENT_MS })
  try {
    let code = 'done'
    // This is more than the quota, and less than its digits would mean as a decimal number.
    for (let i = 0; i < 150 && code === 'done'; i++) {
      code = await codeOf(client.put('a', 'x'.repeat(100_000)))
      // etcd measures its database only when it commits a batch, which this forces.
      await client.maintenance.hashKv(address, 0)
    }
    return `${code === 'done' ? 'not full' : 'full'}; first revision: ${await codeOf(client.range({ key: 'a', revision: 2 }))}`
  } finally {
    client.close()
  }
}

const OTHER_ROWS: Readonly<Record<string, Row>> = {
  'a host whitelist and origins': {
    flags: ['--host-whitelist=etcd.example.com', '--cors=http://a.example.com:80'],
    probe: hostsAndOrigins,
    expected: '200 200 421 421 421 421 true false',
  },
  'no gateway': {
    flags: ['--enable-grpc-gateway=F', '--auth-token-ttl=0'],
    probe: async (address) => String((await http(address, '/v3/kv/put')).status),
    expected: '404',
  },
  'an octal quota, and all history is kept': {
    flags: ['--quota-backend-bytes=020000000', '--auto-compaction-retention=0'],
    probe: fillUp,
    expected: 'full; first revision: done',
  },
  'a quota with a unit': { flags: ['--quota-backend-bytes=-8GB'], expected: REFUSED },
  'a retention in days': { flags: ['--auto-compaction-retention=1d'], expected: REFUSED },
  'an existing cluster without data': { flags: ['--initial-cluster-state=existing'], expected: REFUSED },
}

test('skein etcd does with flags and variables what etcd does', { skip }, async (t) => {
  for (const [name, row] of Object.entries({ ...tlsRows(t), ...OTHER_ROWS }))
    await t.test(name, async () => {
      const [etcd, skein] = await Promise.all([outcome(['etcd'], row), outcome([process.execPath, MAIN, 'etcd'], row)])
      assert.deepEqual({ etcd, skein }, { etcd: row.expected, skein: row.expected })
    })
})
