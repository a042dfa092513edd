/** Tests the S3 API on servers without a replica of the objects, with users, and at the quota. */
import assert from 'node:assert/strict'
import { connect } from 'node:http2'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { skein } from '../../../src/cli/cli.testkit.ts'
import { Skein, type Client } from '../../../src/index.ts'
import { signatureFor, targetOf } from '../../../src/objects/s3/sigv4.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { s3Client } from '../../support/s3.testkit.ts'

test('a server without a replica of the objects responds like the others', async (t) => {
  const cluster = await startCluster(4)
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(() => client.close())
  await client.buckets.create('photos', { timeoutMs: 30_000 })
  const key = await client.accessKeys.create()
  const s3 = s3Client(cluster.endpoints[0] ?? '', key)
  const large = 'x'.repeat(1_048_576)
  for (const [i, endpoint] of cluster.endpoints.entries())
    assert.equal((await s3('PUT', `/photos/${i}`, { endpoint, body: large })).status, 200)
  for (const endpoint of cluster.endpoints) {
    assert.equal((await s3('GET', '/photos/3', { endpoint })).body, large)
    assert.equal((await s3('GET', '/photos?list-type=2', { endpoint })).body.match(/<Key>/g)?.length, 4)
  }
  const answers = await Promise.all(
    Array.from({ length: 40 }, (_, i) =>
      s3('PUT', '/photos/lock', {
        body: `${i}`,
        fields: { 'if-none-match': '*' },
        endpoint: cluster.endpoints[i % 4] ?? '',
      }),
    ),
  )
  assert.equal(answers.filter(({ status }) => status === 200).length, 1)
})

test('a server counts as drained only after its objects have moved too', async (t) => {
  const cluster = await startCluster(4)
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(() => client.close())
  await client.buckets.create('photos', { timeoutMs: 30_000 })
  const holders = async (asked: Client = client): Promise<readonly string[]> =>
    (await asked.spaces.drain()).spaces.flatMap(({ name, replicas }) =>
      name === '.files' ? replicas.map((copy) => copy.name) : [],
    )
  // Until a server has loaded the blob placement, it reports that every server may hold blobs.
  for (const endpoint of cluster.endpoints) {
    const one = Skein.connect({ endpoints: [endpoint] })
    while ((await holders(one)).length !== 3) await setTimeout(20)
    one.close()
  }
  const [first = ''] = await holders()
  const drained = await skein(['member', 'drain', first, '--endpoints', cluster.endpoints.join(',')])
  assert.equal(drained.code, 0, drained.stderr)
  const left = await holders()
  assert.deepEqual([left.length, left.includes(first)], [3, false])
})

test('deleting objects frees space after the quota is reached', async (t) => {
  const cluster = await startCluster(1, { quotaBytes: 2_000_000 })
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(() => client.close())
  await client.buckets.create('photos', { timeoutMs: 30_000 })
  const s3 = s3Client(cluster.endpoints[0] ?? '', await client.accessKeys.create())
  // Content spills to blobs, so only metadata fills the quota.
  const [body, fields] = ['x'.repeat(500), { 'x-amz-meta-padding': 'x'.repeat(8_000) }]
  let [taken, status] = [0, 200]
  for (; status === 200 && taken < 500; taken++) status = (await s3('PUT', `/photos/${taken}`, { body, fields })).status
  assert.equal(status, 507)
  for (let i = 0; i < taken; i++) assert.equal((await s3('DELETE', `/photos/${i}`)).status, 204)
  assert.equal((await s3('PUT', '/photos/again', { body, fields })).status, 200)
})

for (const [when, isFirst] of [
  ['before', false],
  ['after', true],
] as const) {
  test(`users were made ${when === 'before' ? 'after' : 'before'} the first bucket: only keys of root count`, async (t) => {
    const cluster = await startCluster(1)
    t.after(() => cluster.close())
    const open = Skein.connect({ endpoints: cluster.endpoints })
    t.after(() => open.close())
    const [endpoint = ''] = cluster.endpoints
    const old = isFirst ? undefined : await open.accessKeys.create()
    await open.users.add('root', 'secret')
    await open.users.grant('root', 'root')
    await open.users.enable()
    const root = Skein.connect({ endpoints: cluster.endpoints, auth: { username: 'root', password: 'secret' } })
    t.after(() => root.close())
    if (old !== undefined) assert.equal((await s3Client(endpoint, old)('GET', '/')).code, 'AccessDenied')
    await assert.rejects(open.accessKeys.create())
    await root.buckets.create('photos')
    const s3 = s3Client(endpoint, await root.accessKeys.create())
    assert.equal((await s3('PUT', '/photos/a', { body: 'hello' })).status, 200)
    assert.equal((await s3('GET', '/photos/a')).body, 'hello')
  })
}

test('a presigned URL works without further headers, over HTTP/1.1 and HTTP/2', async (t) => {
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints })
  t.after(() => client.close())
  await client.buckets.create('photos', { timeoutMs: 30_000 })
  const { id, secret } = await client.accessKeys.create()
  const [host = ''] = cluster.endpoints
  const presigned = (method: string): string => {
    const time = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, '')
    const scope = `${time.slice(0, 8)}/us-east-1/s3/aws4_request`
    const path =
      `/photos/a?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=${encodeURIComponent(`${id}/${scope}`)}` +
      `&X-Amz-Date=${time}&X-Amz-Expires=60&X-Amz-SignedHeaders=host`
    const request = { method, path, fields: new Map([['host', host]]) }
    const own = { keyId: id, scope, time, timeMs: 0, expiresMs: 60_000, signature: '', payload: 'UNSIGNED-PAYLOAD' }
    const signature = signatureFor(request, targetOf(request), { ...own, signedFields: ['host'] }, secret)
    return `${path}&X-Amz-Signature=${signature}`
  }
  const put = await fetch(`http://${host}${presigned('PUT')}`, { method: 'PUT', body: 'hello' })
  assert.equal(put.status, 200)
  assert.equal(await (await fetch(`http://${host}${presigned('GET')}`)).text(), 'hello')
  assert.equal((await fetch(`http://${host}${presigned('PUT')}`)).status, 403)
  const session = connect(`http://${host}`)
  t.after(() => session.destroy())
  const stream = session.request({ ':path': presigned('GET') })
  let body = ''
  for await (const part of stream) body += String(part)
  assert.equal(body, 'hello')
})
