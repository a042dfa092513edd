/** Tests object versioning on three servers. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { Skein, type Client } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { s3Client, type S3Response, type S3Client } from '../../support/s3.testkit.ts'

let cluster: TestCluster
let client: Client
let s3: S3Client

before(async () => {
  cluster = await startCluster(3)
  client = Skein.connect({ endpoints: cluster.endpoints })
  await client.buckets.create('photos')
  s3 = s3Client(cluster.endpoints[0] ?? '', await client.accessKeys.create())
  await turn('Enabled')
})
after(async () => {
  client?.close()
  await cluster?.close()
})

async function turn(status: string): Promise<void> {
  const body = `<VersioningConfiguration><Status>${status}</Status></VersioningConfiguration>`
  assert.equal((await s3('PUT', '/photos?versioning', { body })).status, 200)
}

const idOf = ({ fields }: S3Response): string => String(fields['x-amz-version-id'])

test('a deleted object shows its delete marker, its versions stay readable, and copying one restores it', async () => {
  const first = await s3('PUT', '/photos/cat', { body: 'one' })
  const second = await s3('PUT', '/photos/cat', { body: 'x'.repeat(100_000) })
  const deleted = await s3('DELETE', '/photos/cat')
  assert.deepEqual([deleted.status, deleted.fields['x-amz-delete-marker']], [204, 'true'])
  const gone = await s3('GET', '/photos/cat')
  assert.deepEqual([gone.code, gone.fields['x-amz-delete-marker'], idOf(gone)], ['NoSuchKey', 'true', idOf(deleted)])
  for (const endpoint of cluster.endpoints) {
    const [one, two] = [first, second].map((put) => s3('GET', `/photos/cat?versionId=${idOf(put)}`, { endpoint }))
    assert.equal((await one)?.body, 'one')
    assert.equal((await two)?.body.length, 100_000)
  }
  const marker = await s3('GET', `/photos/cat?versionId=${idOf(deleted)}`)
  assert.deepEqual([marker.status, marker.code, marker.fields['allow']], [405, 'MethodNotAllowed', 'DELETE'])
  const source = { 'x-amz-copy-source': `/photos/cat?versionId=${idOf(first)}` }
  const copied = await s3('PUT', '/photos/cat', { fields: source })
  assert.equal(copied.fields['x-amz-copy-source-version-id'], idOf(first))
  assert.equal((await s3('GET', '/photos/cat')).body, 'one')
})

test('a retried put returns the version of its first attempt', async () => {
  const fields = { 'amz-sdk-invocation-id': 'call' }
  const put = (): Promise<S3Response> => s3('PUT', '/photos/again', { body: 'x', fields })
  assert.equal(idOf(await put()), idOf(await put()))
  const remove = (): Promise<S3Response> => s3('DELETE', '/photos/again', { fields })
  assert.equal(idOf(await remove()), idOf(await remove()))
  const lock = { 'if-none-match': '*' }
  assert.equal((await s3('PUT', '/photos/again', { body: 'x', fields: lock })).status, 200, 'a marker is no object')
  assert.equal((await s3('PUT', '/photos/again', { body: 'x', fields: lock })).status, 412)
})

test('concurrent puts of one key each get their own version', async () => {
  const bodies = Array.from({ length: 20 }, (_, i) => `body ${i}`)
  const put = async (body: string, i: number): Promise<readonly [string, string]> => {
    const endpoint = cluster.endpoints[i % 3] ?? ''
    const fields = { 'amz-sdk-invocation-id': body }
    let answer = await s3('PUT', '/photos/race', { body, fields, endpoint })
    // A busy server responds with 503, which the AWS SDKs retry.
    while (answer.status === 503) answer = await s3('PUT', '/photos/race', { body, fields, endpoint })
    assert.equal(answer.status, 200)
    return [idOf(answer), body]
  }
  const written = new Map(await Promise.all(bodies.map(put)))
  assert.equal(written.size, bodies.length)
  const list = await s3('GET', '/photos?versions&prefix=race')
  const ids = Array.from(list.body.matchAll(/<VersionId>(\w+)/g), ([, id = '']) => id)
  assert.deepEqual(ids, Array.from(written.keys()).sort())
  assert.equal((await s3('GET', '/photos/race')).body, written.get(ids[0] ?? ''))
})

test('responses report lifecycle expiration, through every server', async () => {
  await client.buckets.create('logs')
  const rule = (id: string, days: number): string =>
    `<Rule><ID>${id}</ID><Status>Enabled</Status><Filter><Prefix>${id}/</Prefix></Filter>` +
    `<Expiration><Days>${days}</Days></Expiration></Rule>`
  const rules = `<LifecycleConfiguration>${rule('a', 3)}${rule('a/b', 1)}</LifecycleConfiguration>`
  assert.equal((await s3('PUT', '/logs?lifecycle', { body: rules })).status, 200)
  const told = ({ fields }: S3Response): string => String(fields['x-amz-expiration'])
  const put = await s3('PUT', '/logs/a/b/c', { body: 'x' })
  assert.match(told(put), /^expiry-date="\w{3}, \d\d \w{3} \d{4} 00:00:00 GMT", rule-id="a%2Fb"$/)
  const days = (Date.parse(told(put).split('"')[1] ?? '') - Date.now()) / 86_400_000
  assert.ok(days >= 1 && days <= 2, `${days} days`)
  assert.match(told(await s3('PUT', '/logs/a/x', { body: 'x' })), /rule-id="a"$/)
  assert.equal(told(await s3('PUT', '/logs/b', { body: 'x' })), 'undefined')
  for (const endpoint of cluster.endpoints)
    // Lifecycle rules take a moment to reach the other servers.
    while (told(await s3('HEAD', '/logs/a/b/c', { endpoint })) !== told(put)) await setTimeout(10)
  assert.equal((await s3('DELETE', '/logs?lifecycle')).status, 204)
  assert.equal(told(await s3('GET', '/logs/a/x')), 'undefined')
})
