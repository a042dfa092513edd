/** Tests `skein etcd` with the command lines that programs give to their etcd. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'
import { translate } from './etcd-flags.ts'

const temporary = temporaryDirectory()
after(() => temporary.remove())

test('accepts the etcd configuration of Milvus', () => {
  const variables = {
    ETCD_AUTO_COMPACTION_MODE: 'revision',
    ETCD_AUTO_COMPACTION_RETENTION: '1000',
    ETCD_QUOTA_BACKEND_BYTES: '4294967296',
    ETCD_SNAPSHOT_COUNT: '50000',
    PATH: '/bin',
  }
  const words = [
    '-advertise-client-urls=http://etcd:2379',
    '-listen-client-urls',
    'http://0.0.0.0:2379',
    '--data-dir',
    '/etcd',
  ]
  const { words: given, warnings } = translate(words, variables)
  assert.equal(
    given.join(' '),
    '--name=default --data=/etcd --listen=0.0.0.0:2379 --log-to=stderr --log-level=info --insecure ' +
      '--auto-compaction-mode=revision --auto-compaction-retention=1000 --quota-bytes=4294967296',
  )
  assert.deepEqual(warnings, [
    'without a meaning here: --snapshot-count',
    '0.0.0.0:2379 has no TLS, and other machines may reach it',
  ])
})

test('accepts the etcd configuration of APISIX', () => {
  const url = 'http://0.0.0.0:2379'
  const variables = {
    ETCD_ENABLE_V2: 'true',
    ALLOW_NONE_AUTHENTICATION: 'yes',
    ETCD_ADVERTISE_CLIENT_URLS: url,
    ETCD_LISTEN_CLIENT_URLS: url,
  }
  const { words, warnings, address } = translate([], variables)
  assert.equal(address, '127.0.0.1:2379')
  assert.ok(words.includes('--insecure'))
  assert.equal(warnings[0], 'without a meaning here: --enable-v2')
})

test('a flag that controls neither access nor data overrides its variable, and booleans take no word', () => {
  const variables = { ETCD_NAME: 'a', ETCD_DATA_DIR: 'x', ETCD_NONSENSE: '1', ETCD_CERT_FILE: '' }
  const { name, dataDirectory, warnings, words } = translate(
    ['-name=b', '-enable-v2', '--quota-backend-bytes=-1'],
    variables,
  )
  assert.deepEqual([name, dataDirectory], ['b', 'x'])
  assert.deepEqual(words.slice(-2), ['--quota-bytes', '-1'])
  assert.deepEqual(warnings, ['without a meaning here: --enable-v2', 'etcd knows no such variable: ETCD_NONSENSE'])
})

test('rejects flags that would be harmful to ignore', () => {
  const cases: [words: string[], message: RegExp][] = [
    [['--nonsense=1'], /does not know the flag --nonsense/],
    [['data'], /takes the flags of etcd, not "data"/],
    [['--data-dir'], /--data-dir needs a value/],
    [['--listen-client-urls=http://10.0.0.1:2379'], /needs --advertise-client-urls/],
    [['--listen-metrics-urls=https://127.0.0.1:2381'], /says https, which needs --cert-file/],
    [['--listen-client-urls=unix://x', '--advertise-client-urls=http://a:1'], /must be like http:/],
    [['--advertise-client-urls=https://a:2379'], /says https, which needs --cert-file/],
    [
      ['--advertise-client-urls=http://a:2379', '--cert-file=c', '--key-file=k'],
      /says http, but there is a --cert-file/,
    ],
    [['--force-new-cluster'], /skein restore makes a new cluster/],
    [['--config-file=x'], /give its settings as flags/],
  ]
  for (const [words, message] of cases) assert.throws(() => translate(words, {}), { message })
  assert.throws(() => translate([], { ETCD_ROOT_PASSWORD: 'x' }), { message: /skein auth enable/ })
  assert.equal(translate(['--force-new-cluster=false', '--proxy', 'off'], {}).warnings.length, 0)
})

test('without a retention the server keeps its own default, as in 0.4.0', () => {
  assert.doesNotMatch(translate(['--auto-compaction-mode=revision'], {}).words.join(' '), /retention/)
})

test('values have Go’s syntax', () => {
  const cases: [flag: string, word: string | RegExp][] = [
    ['--quota-backend-bytes=0x100000', '--quota-bytes=1048576'],
    ['--quota-backend-bytes=010000000', '--quota-bytes=2097152'],
    ['--quota-backend-bytes=+1_000_000', '--quota-bytes=1000000'],
    ['--quota-backend-bytes=-8GB', /must be a whole number/],
    ['--quota-backend-bytes=08', /must be a whole number/],
    ['--quota-backend-bytes=9223372036854775808', /must be a whole number/],
    ['--auth-token-ttl=0300', '--auth-token-ttl=192'],
    ['--bcrypt-cost=010', '--bcrypt-cost=8'],
    ['--auto-compaction-retention=010', '--auto-compaction-retention=10'],
    ['--auto-compaction-retention=', '--auto-compaction-retention=0'],
    ['--auto-compaction-retention=.5h30m', '--auto-compaction-retention=3600000ms'],
    ['--auto-compaction-retention=2000us', '--auto-compaction-retention=2ms'],
    ['--auto-compaction-retention=1d', /must be a time/],
    ['--auto-compaction-retention=1.5', /must be a time/],
    ['--auto-compaction-retention=-1h', /must be a time/],
    ['--watch-progress-notify-interval=5s', '--watch-progress-notify-interval=5000ms'],
    ['--experimental-watch-progress-notify-interval=1us', '--watch-progress-notify-interval=100ms'],
    ['--watch-progress-notify-interval=5', /must be a time/],
    ['--cors=', '--cors=*'],
    ['--cors=http://a:1,*', /or \* alone/],
    ['--data-dir=', '--data=default.etcd'],
    ['--client-cert-auth=', /must be true or false/],
    ['--force-new-cluster=T', /does not support --force-new-cluster/],
    ['--force-new-cluster=F', '--name=default'],
    ['--listen-client-urls=', /must be like http:/],
    ['--host-whitelist=a:2379', /without scheme and port/],
    ['--initial-cluster=a=http://a:1,a=http://b:1', '--name=default'],
    ['--constructor=1', /does not know the flag/],
  ]
  for (const [flag, expected] of cases) {
    if (typeof expected === 'string') assert.ok(translate([flag], {}).words.includes(expected), flag)
    else assert.throws(() => translate([flag], {}), { message: expected }, flag)
  }
})

test('no spelling of the flags weakens client authentication', () => {
  const tls = ['--cert-file=c', '--key-file=k']
  const demands = (words: readonly string[], variables = {}): boolean =>
    translate([...tls, ...words], variables).words.includes('--client-cert-auth')
  assert.equal(demands([]), false)
  assert.equal(demands(['--trusted-ca-file=ca', '--client-cert-auth=false']), true)
  assert.equal(demands([], { ETCD_TRUSTED_CA_FILE: 'ca' }), true)
  assert.equal(demands(['--experimental-compact-hash-check-enabled', '--trusted-ca-file=ca']), true)
  assert.equal(demands(['--trusted-ca-file=ca'], { ETCD_TRUSTED_CA_FILE: 'ca' }), true)
  const refused: [words: string[], variables: Record<string, string>, message: RegExp][] = [
    [[], { ETCD_CLIENT_CERT_AUTH: 'True' }, /needs --cert-file, --key-file and --trusted-ca-file/],
    [[], { ETCD_CLIENT_CERT_AUTH: 'yes' }, /ETCD_CLIENT_CERT_AUTH must be true or false/],
    [['--trusted-ca-file='], { ETCD_TRUSTED_CA_FILE: 'ca' }, /and ETCD_TRUSTED_CA_FILE differ/],
    [['--data-dir=a'], { ETCD_DATA_DIR: 'b' }, /and ETCD_DATA_DIR differ/],
    [[], { ETCD_client_cert_auth: 'false' }, /write ETCD_CLIENT_CERT_AUTH/],
    [[], { ETCD_TLS_MAX_VERSION: 'TLS1.2' }, /does not support --tls-max-version/],
    [[], { ETCD_ROOT_PASSWORD_FILE: 'secret' }, /skein auth enable/],
    [['--trusted-ca-file=ca', '--client-cert-allowed-hostname=.example.com'], {}, /whole names/],
    [['--trusted-ca-file=ca', '--client-cert-allowed-hostname=a', '--client-cert-allowed-cn=b'], {}, /not both/],
  ]
  for (const [words, variables, message] of refused) assert.throws(() => demands(words, variables), { message })
})

test('serves, persists its data, and leaves an etcd’s data directory untouched', async () => {
  const port = await freePortRange(1)
  const url = `http://127.0.0.1:${port}`
  const data = join(temporary.path, 'own')
  const words = [
    'etcd',
    '-data-dir',
    data,
    `-listen-client-urls=${url}`,
    '-advertise-client-urls',
    url,
    '--snapshot-count=5',
  ]
  const endpoints = ['--endpoints', `127.0.0.1:${port}`]
  for (const value of ['', 'kept']) {
    const running = startSkein(words)
    await running.line(new RegExp(`^serving default at 127.0.0.1:${port}$`))
    if (value === '') assert.equal((await skein(['put', 'k', 'kept', ...endpoints])).code, 0)
    else assert.equal((await skein(['get', 'k', '--value-only', ...endpoints])).stdout, value)
    running.child.kill('SIGTERM')
    assert.deepEqual(await running.ended(), { code: 0, signal: null })
  }
  const old = join(temporary.path, 'old')
  mkdirSync(join(old, 'member'), { recursive: true })
  const { code, stderr } = await skein(['etcd', '--data-dir', old])
  assert.equal(code, 1)
  assert.match(stderr, /old has the data of an etcd, which stays as it is\n {2}Stop that etcd, [^]*skein restore /)
  assert.match((await skein(['etcd', '-h'])).stdout, /run one server as a drop-in replacement/)
})

test('keeps etcd out of its directory, and serves its data if one ran there', async () => {
  const address = `127.0.0.1:${await freePortRange(1)}`
  const data = join(temporary.path, 'shared')
  const member = join(data, 'member')
  const urls = [`--listen-client-urls=http://${address}`, `--advertise-client-urls=http://${address}`]
  const whileServing = async (use: () => Promise<void>): Promise<string> => {
    const running = startSkein(['etcd', '--data-dir', data, ...urls])
    try {
      await running.line(/^serving/)
      await use()
    } finally {
      running.child.kill('SIGTERM')
      await running.ended()
    }
    return running.stderr()
  }
  await whileServing(async () => {
    assert.equal((await skein(['put', 'pod', 'running', '--endpoints', address])).code, 0)
    await untilTrue('the guard is placed', () => existsSync(member))
  })
  assert.ok(statSync(member).isFile())
  rmSync(member)
  mkdirSync(join(member, 'wal'), { recursive: true })
  const warning = await whileServing(async () =>
    assert.equal((await skein(['get', 'pod', '--value-only', '--endpoints', address])).stdout, 'running'),
  )
  assert.match(warning, /an etcd has run in Skein's directory.*shared\/member/)
  assert.ok(existsSync(join(member, 'wal')))
})

test('names the flags of etcd if a port is taken', async (t) => {
  const taken = createServer().listen(0, '127.0.0.1')
  t.after(() => void taken.close())
  await once(taken, 'listening')
  const url = `http://127.0.0.1:${(taken.address() as { port: number }).port}`
  const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`]
  const { stderr } = await skein(['etcd', '--data-dir', join(temporary.path, 'taken'), ...urls])
  assert.match(stderr, /address-in-use[^]*--listen-\*-urls/)
})
