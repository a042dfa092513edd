/** Tests unsigned S3 requests against real servers: what is public, what is refused, and forms. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { request } from 'node:http'
import { connect } from 'node:http2'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Client as Minio } from 'minio'
import { Skein, type Client } from '../../../src/index.ts'
import { runHere, untilTrue } from '../../../src/cli/cli.testkit.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { s3Client, type S3Client } from '../../support/s3.testkit.ts'

const DOMAIN = 's3.example.com'
const SECRET = 'not for everybody'
const LARGE = randomBytes(200_000)

let cluster: TestCluster
let client: Client
let s3: S3Client
let minio: Minio
let endpoint: string
let oldVersion: string

type Response = { readonly status: number; readonly headers: Readonly<Record<string, unknown>>; readonly body: string }

/** Sends a request such as `GET /a/../b` with its path as it is, and without a signature. */
function unsigned(
  line: string,
  headers: Readonly<Record<string, string>> = {},
  at: string = endpoint,
): Promise<Response> {
  const [method, path] = line.split(' ')
  return new Promise((resolve, reject) => {
    request(`http://${at}`, { method, path, headers, agent: false }, (response) => {
      let body = ''
      response.setEncoding('latin1').on('data', (part: string) => (body += part))
      response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, body }))
    })
      .on('error', reject)
      .end()
  })
}

before(async () => {
  // The fourth server is a data server, and one of the four has no replica of the metadata.
  cluster = await startCluster(4, { httpHosts: [DOMAIN], voterCount: 3 })
  endpoint = cluster.endpoints[0] ?? ''
  client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const key = await client.accessKeys.create()
  s3 = s3Client(endpoint, key)
  const port = Number(endpoint.split(':')[1])
  minio = new Minio({ endPoint: '127.0.0.1', port, useSSL: false, accessKey: key.id, secretKey: key.secret })
  for (const bucket of ['photos', 'vault', 'site']) await client.buckets.create(bucket)
  await client.buckets.keepVersions('photos', { days: 1 })
  oldVersion = String((await s3('PUT', '/photos/pub/cat', { body: SECRET })).fields['x-amz-version-id'])
  for (const path of [
    'photos/secret',
    'photos/pub',
    'photos/public/x',
    'photos/pub/gone',
    'vault/secret',
    'vault/pub/cat',
  ])
    assert.equal((await s3('PUT', `/${path}`, { body: SECRET })).status, 200)
  await s3('DELETE', '/photos/pub/gone')
  await s3('PUT', '/photos/pub/cat', { body: 'meow', fields: { 'content-type': 'text/html' } })
  await s3('PUT', '/photos/pub/%C3%A9%20large', { body: LARGE })
  await client.buckets.makePublic('photos', { prefix: 'pub/' })
})
after(async () => {
  client?.close()
  await cluster?.close()
})

test('a public object is served by every server, with ranges, conditions and the sandbox', async () => {
  for (const at of cluster.endpoints)
    assert.equal((await unsigned('GET /photos/pub/%C3%A9%20large?v=2', {}, at)).body, LARGE.toString('latin1'))
  const { body, headers } = await unsigned('GET /photos/pub/cat', { origin: 'https://shop.example' })
  assert.deepEqual([body, headers['content-type'], headers['access-control-allow-origin']], ['meow', 'text/html', '*'])
  assert.match(String(headers['content-security-policy']), /^sandbox (?!.*allow-same-origin)/)
  assert.equal((await unsigned('HEAD /photos/pub/cat')).headers['content-length'], '4')
  assert.equal((await unsigned('GET /photos/pub/cat', { range: 'bytes=1-2' })).body, 'eo')
  assert.equal((await unsigned('GET /photos/pub/cat', { 'if-none-match': String(headers['etag']) })).status, 304)
  for (const host of [`photos.${DOMAIN}`, 'PHOTOS.localhost:1'])
    assert.equal((await unsigned('GET /pub/cat', { host })).body, 'meow')
})

test('whatever is not public gets the same 404 as an unknown path', async () => {
  const inPath = [
    '/photos/secret',
    '/photos/pub',
    '/photos/public/x',
    '/photos/PUB/cat',
    '/vault/pub/cat',
    '/none/pub/cat',
    '/photos/pub/none',
    '/photos/pub/gone',
    '/photos/pub/',
    '/photos/pub/cat%00',
    '/photos/pub/%ff',
    '/photos/pub/../secret',
    '/photos/pub/%2e%2e/secret',
    '/photos/pub%2F..%2Fsecret',
    '/photos/pub/..%5Csecret',
    '/photos/pub/%252e%252e/secret',
    '/photos/./secret',
    '/photos//secret',
    '/photos/pub/../../vault/secret',
    '/photos/%73ecret',
    '/photos%2Fpub/cat',
    '/photos%2Fpub/../secret',
    '/photos%00/pub/cat',
    '/photos/secret?/pub/',
    '/',
    '/photos',
    '/photos/',
    '/photos?list-type=2&prefix=pub/',
    '/photos?versions',
    '/photos?policy',
    ...[
      `versionId=${oldVersion}`,
      `version%49d=${oldVersion}`,
      'versionId=null',
      'versionId',
      'acl',
      'tagging',
      'attributes',
    ]
      .concat(['uploadId=1', 'response-content-type=application/pdf', 'Response-Content-Disposition=inline'])
      .map((query) => `/photos/pub/cat?${query}`),
  ]
  const table = [
    ...inPath.map((path) => [path, {}] as const),
    ['/photos/secret', { range: 'bytes=99-' }],
    ['/photos/secret', { 'if-none-match': '*' }],
    ['/photos/secret', { 'if-match': '"other"' }],
    ['/photos/pub/none', { 'x-amz-copy-source': '/vault/secret' }],
    ...['/secret', '/pub/../secret', '/', '/?list-type=2', '/vault/secret', `/pub/cat?versionId=${oldVersion}`].map(
      (path) => [path, { host: `photos.${DOMAIN}` }] as const,
    ),
    ...[`vault.${DOMAIN}`, `none.${DOMAIN}`, 'vault.localhost', `a.photos.${DOMAIN}`].flatMap((host) =>
      ['/pub/cat', '/photos/pub/cat'].map((path) => [path, { host }] as const),
    ),
  ] as const
  for (const at of [endpoint, cluster.endpoints[3]])
    for (const method of ['GET', 'HEAD']) {
      const unknown = await unsigned(`${method} /unknown`, {}, at)
      assert.deepEqual([unknown.status, unknown.headers['access-control-allow-origin']], [404, '*'])
      if (method === 'GET') assert.match(unknown.body, /<Code>NoSuchKey</)
      for (const [path, headers] of table)
        assert.deepEqual(
          await unsigned(`${method} ${path}`, headers, at),
          unknown,
          `${path} ${JSON.stringify(headers)}`,
        )
    }
})

test('an anonymous client cannot write, copy or delete', async () => {
  const copy = { 'x-amz-copy-source': '/vault/secret' }
  for (const line of [
    'PUT /photos/pub/cat',
    'DELETE /photos/pub/cat',
    'POST /photos/pub/cat?uploads',
    'DELETE /photos?policy',
  ])
    for (const headers of [{}, copy]) assert.equal((await unsigned(line, headers)).status, 405, line)
  assert.equal((await unsigned('GET /photos/pub/cat', copy)).body, 'meow')
})

test('anonymous reads get the Host check, and the own routes of the server win on every host', async () => {
  for (const host of ['rebound.example.org', `photos.${DOMAIN}.example.org`, `photos${DOMAIN}`])
    for (const path of ['/photos/pub/cat', '/pub/cat'])
      assert.equal((await unsigned(`GET ${path}`, { host })).status, 421)
  const own = [
    'metrics',
    'health',
    'version',
    'readyz',
    'scale',
    'history',
    'console',
    'console/x',
    'v3/kv/range',
    'skein/a/pull',
  ]
  for (const key of [...own, 'index.html'])
    assert.equal((await s3('PUT', `/site/${key}`, { body: 'an object' })).status, 200)
  await client.buckets.makePublic('site')
  assert.equal((await unsigned('GET /index.html', { host: 'site.localhost' })).body, 'an object')
  for (const key of own) {
    for (const host of ['site.localhost', `site.${DOMAIN}`])
      assert.notEqual((await unsigned(`GET /${key}`, { host })).body, 'an object', key)
    assert.equal((await unsigned(`GET /site/${key}`)).body, 'an object')
  }
  assert.equal((await unsigned('GET /metrics', { host: `site.${DOMAIN}` })).status, 421)
  const form = { 'content-type': 'multipart/form-data; boundary=b', origin: 'https://shop.example' }
  assert.match((await unsigned('POST /v3/kv/put', form)).body, /^Web pages of this origin may not/)
  await client.buckets.makePrivate('site')
})

test('MinIO’s health probes pass, except the one for maintenance', async () => {
  assert.equal((await unsigned('GET /minio/health/cluster?maintenance=true')).status, 501)
  for (const probe of ['live', 'ready', 'cluster', 'cluster/read'])
    await untilTrue(probe, async () => (await unsigned(`GET /minio/health/${probe}`)).status === 200)
})

test('HTTP/2 serves and refuses the same', async (t) => {
  const session = connect(`http://${endpoint}`)
  t.after(() => session.close())
  const get = async (path: string): Promise<string> =>
    (await session.request({ ':path': path }).end().setEncoding('utf8').toArray()).join('')
  assert.equal(await get('/photos/pub/cat'), 'meow')
  assert.equal(await get('/photos/secret'), await get('/unknown'))
})

test('a prefix is private on every server when the call returns', async () => {
  const everywhere = async (): Promise<readonly number[]> =>
    Promise.all(cluster.endpoints.map(async (at) => (await unsigned('GET /vault/pub/cat', {}, at)).status))
  const statement = { Effect: 'Allow', Principal: { AWS: ['*'] }, Action: ['s3:GetObject'] }
  const policy = JSON.stringify({ Statement: [{ ...statement, Resource: ['arn:aws:s3:::vault/pub/*'] }] })
  for (const revoke of [() => minio.setBucketPolicy('vault', ''), () => client.buckets.makePrivate('vault')]) {
    await minio.setBucketPolicy('vault', policy)
    assert.deepEqual([await everywhere(), await minio.getBucketPolicy('vault')], [[200, 200, 200, 200], policy])
    await revoke()
    assert.deepEqual(await everywhere(), [404, 404, 404, 404])
  }
})

test('a mistaken option does not make the whole bucket public', async () => {
  for (const options of ['pub/', ['pub/'], { prefixes: ['pub/'] }, { prefix: undefined }, null])
    await assert.rejects(client.buckets.makePublic('vault', options as never), { code: 'invalid-request' })
})

test('a mistaken option does not delete the current version of an object', async () => {
  for (const options of [{ version: oldVersion }, { versionId: oldVersion }, oldVersion, { ifMatch: null }])
    await assert.rejects(client.bucket('photos').delete('pub/cat', options as never), {
      code: 'invalid-request',
    })
  assert.equal((await unsigned('GET /photos/pub/cat')).body, 'meow')
})

test('the command switches prefixes, and bucket list and doctor show them', async () => {
  const run = async (line: string): Promise<string> =>
    (await runHere([...line.split(' '), '--endpoints', endpoint, '--timeout', '60s'])).stdout
  assert.match(await run('bucket public site/img'), /\/site\/img\*\n.*no final slash/)
  assert.match(await run('bucket list'), /PUBLIC\nphotos .* photos\/pub\/\*\nsite .* site\/img\*\nvault +\S+\n/)
  assert.match(await run('doctor'), /^Public, readable without a signature: photos\/pub\/\*, site\/img\*$/m)
  assert.equal(await run('bucket private site'), 'site is private.\n')
})

test('a dry run names what a restore would make public', async () => {
  const target = join(cluster.directory, 'backup')
  const run = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await runHere([...words, '--endpoints', endpoint, '--timeout', '60s'])
    assert.equal(code, 0, stderr)
    return stdout
  }
  const preview = (...more: readonly string[]): Promise<string> =>
    run('restore', target, '--bucket', 'logos', '--dry-run', ...more)
  await client.buckets.create('logos')
  await client.buckets.makePublic('logos', { prefix: 'svg/' })
  await run('backup', 'create', target)
  assert.doesNotMatch(await preview(), /Public/)
  await client.buckets.delete('logos')
  assert.match(await preview(), /^ {2}Public in the backup: logos\/svg\/\*$/m)
  assert.doesNotMatch(await preview('--to', 'vault'), /Public/)
})

test('a form of MinIO’s client uploads from any origin, up to its size limit', async () => {
  const policy = minio.newPostPolicy()
  policy.setBucket('vault')
  policy.setKeyStartsWith('forms/')
  policy.setContentType('image/png')
  policy.setUserMetaData({ by: 'ann' })
  policy.setContentLengthRange(1, LARGE.length)
  const { postURL, formData } = await minio.presignedPostPolicy(policy)
  const upload = async (name: string, ...content: readonly Buffer[]): Promise<number> => {
    const body = new FormData()
    for (const [field, value] of Object.entries({ ...formData, key: 'forms/${filename}' })) body.set(field, value)
    body.set('file', new Blob([Buffer.concat(content)]), name)
    const response = await fetch(postURL, { method: 'POST', body, headers: { origin: 'https://shop.example' } })
    await response.arrayBuffer()
    return response.status
  }
  assert.deepEqual(
    [await upload('fits', LARGE), await upload('over', LARGE, Buffer.of(0)), await upload('empty')],
    [204, 400, 400],
  )
  const stored = await s3('GET', '/vault/forms/fits')
  assert.deepEqual(
    [stored.bytes, stored.fields['content-type'], stored.fields['x-amz-meta-by']],
    [LARGE, 'image/png', 'ann'],
  )
  assert.deepEqual((await s3('GET', '/vault?prefix=forms/')).body.match(/<Key>.*?</g), ['<Key>forms/fits<'])
})
