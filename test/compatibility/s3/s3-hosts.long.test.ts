/** Tests virtual-hosted-style S3 requests, as the AWS SDKs send them, and other requests to such host names. */
import assert from 'node:assert/strict'
import { Agent, request } from 'node:http'
import type { LookupFunction } from 'node:net'
import { after, before, beforeEach, test } from 'node:test'
import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadBucketCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client as Sdk,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { Skein, type Client } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { s3Client, type S3Response, type S3Client } from '../../support/s3.testkit.ts'

/** The buckets `member` and `member.s3` collide with prefixes of the server's host names. */
const BUCKETS = ['a.b', 'films', 'member', 'member.s3', 'photos']
const HOSTS = ['example.com', 's3.example.com', 'member.example.com']

let cluster: TestCluster
let client: Client
let s3: S3Client
let sdk: Sdk
let port: string

/** Not every system knows that all names below `localhost` are this machine. */
const lookup: LookupFunction = (_host, { all }, done) => {
  const found = { address: '127.0.0.1', family: 4 }
  if (all === true) done(null, [found])
  else done(null, found.address, found.family)
}

before(async () => {
  cluster = await startCluster(1, { httpHosts: HOSTS })
  const [endpoint = ''] = cluster.endpoints
  port = endpoint.replace(/^.*:/, '')
  client = Skein.connect({ endpoints: cluster.endpoints })
  const key = await client.accessKeys.create()
  s3 = s3Client(endpoint, key)
  sdk = new Sdk({
    endpoint: `http://localhost:${port}`,
    region: 'us-east-1',
    credentials: { accessKeyId: key.id, secretAccessKey: key.secret },
    maxAttempts: 1,
    requestHandler: { httpAgent: new Agent({ lookup }) },
  })
})
after(async () => {
  sdk?.destroy()
  client?.close()
  await cluster?.close()
})
beforeEach(async () => {
  for (const name of BUCKETS) await client.buckets.create(name)
})

const bucketNames = async (): Promise<readonly string[]> => (await client.buckets.list()).map(({ name }) => name)
/** Sends a request to the server with another Host header. */
const under = (
  host: string,
  method: string,
  path: string,
  body: string | Buffer = '',
  more: Readonly<Record<string, string>> = {},
): Promise<S3Response> => s3(method, path, { body, fields: { ...more, host: `${host}:${port}` } })
const keysIn = (listing: S3Response): readonly (string | undefined)[] =>
  Array.from(listing.body.matchAll(/<Key>([^<]*)/g), ([, key]) => key)

test('the AWS SDK works as it does without settings', async () => {
  const place = { Bucket: 'fresh', Key: 'a folder/film' }
  await assert.rejects(sdk.send(new HeadBucketCommand({ Bucket: 'fresh' })), { name: 'NotFound' })
  await sdk.send(new CreateBucketCommand({ Bucket: 'fresh' }))
  await sdk.send(new PutObjectCommand({ ...place, Body: 'text' }))
  assert.equal((await s3('GET', '/fresh/a%20folder/film')).body, 'text')
  const { Contents } = await sdk.send(new ListObjectsV2Command({ Bucket: 'fresh' }))
  assert.deepEqual(
    Contents?.map(({ Key }) => Key),
    [place.Key],
  )
  const { UploadId } = await sdk.send(new CreateMultipartUploadCommand(place))
  const { ETag } = await sdk.send(new UploadPartCommand({ ...place, UploadId, PartNumber: 1, Body: 'in parts' }))
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] }
  const { Location } = await sdk.send(new CompleteMultipartUploadCommand({ ...place, UploadId, MultipartUpload }))
  assert.equal(Location, `http://fresh.localhost:${port}/a%20folder/film`)
  const url = new URL(await getSignedUrl(sdk, new GetObjectCommand(place), { expiresIn: 60 }))
  assert.equal(url.host, `fresh.localhost:${port}`)
  assert.equal((await under(url.hostname, 'GET', '/a%20folder/film')).body, 'in parts')
  await sdk.send(new DeleteObjectCommand(place))
  await sdk.send(new DeleteBucketCommand({ Bucket: 'fresh' }))
  assert.deepEqual(await bucketNames(), BUCKETS)
})

test('the longest known domain matches, and its prefix is the bucket', async () => {
  for (const [host, bucket] of [
    ['photos.localhost', 'photos'],
    ['a.b.localhost', 'a.b'],
    ['a.b.example.com', 'a.b'],
    ['photos.s3.example.com', 'photos'],
    // `member.s3` is a bucket too, but `s3.example.com` is the longer name.
    ['member.s3.example.com', 'member'],
  ] as const) {
    const body = Buffer.alloc(100_000, host)
    assert.equal((await under(host, 'PUT', `/${host}`, body)).status, 200)
    assert.ok((await s3('GET', `/${bucket}/${host}`)).bytes.equals(body), host)
    assert.deepEqual(keysIn(await under(host, 'GET', '/')).includes(host), true)
    assert.equal((await under(host, 'DELETE', `/${host}`)).status, 204)
    assert.equal((await s3('GET', `/${bucket}/${host}`)).code, 'NoSuchKey')
  }
  assert.deepEqual(await bucketNames(), BUCKETS)
})

test('100 Continue is sent only for a request that is not rejected', async () => {
  const waits = { expect: '100-continue' }
  const put = await under('photos.localhost', 'PUT', '/waits', 'text', waits)
  assert.deepEqual([put.status, put.hasAsked], [200, true])
  const refused = await under('photos.localhost', 'PUT', '/waits', 'text', { ...waits, 'if-none-match': '*' })
  assert.deepEqual([refused.status, refused.hasAsked], [412, false])
  await under('photos.localhost', 'DELETE', '/waits')
})

test('path-style requests work under any host name', async () => {
  for (const host of [
    'localhost',
    's3.localhost',
    'skein',
    'example.com',
    's3.example.com',
    'member.example.com',
    'other.example.org',
    'nothing.example.com',
  ]) {
    assert.equal((await under(host, 'PUT', '/photos/by-path', host)).status, 200, host)
    assert.equal((await s3('GET', '/photos/by-path')).body, host)
    assert.deepEqual(keysIn(await under(host, 'GET', '/photos?list-type=2')), ['by-path'])
    assert.match((await under(host, 'GET', '/')).body, /<Name>photos</)
    assert.equal((await under(host, 'PUT', '/made-by-path')).status, 200)
    const region = '<CreateBucketConfiguration><LocationConstraint>eu</LocationConstraint></CreateBucketConfiguration>'
    assert.equal((await under(host, 'PUT', '/made-by-path', region)).status, 200)
    assert.equal((await under(host, 'DELETE', '/made-by-path')).status, 204)
    assert.deepEqual(await bucketNames(), BUCKETS)
  }
  await s3('DELETE', '/photos/by-path')
})

test('different buckets in host and path are rejected with a hint', async () => {
  const answer = await under('photos.localhost', 'PUT', '/films/cat', 'meow')
  assert.deepEqual([answer.status, answer.code], [400, 'InvalidRequest'])
  assert.match(answer.body, /bucket photos, and the path the bucket films: set your program to path style/)
  assert.equal((await s3('GET', '/films/cat')).code, 'NoSuchKey')
  // The name of an object may begin with that of its own bucket.
  assert.equal((await under('photos.localhost', 'PUT', '/photos/cat', 'meow')).status, 200)
  assert.equal((await s3('GET', '/photos/photos/cat')).body, 'meow')
  await s3('DELETE', '/photos/photos/cat')
})

test('under an unknown host name, a put creates no bucket and a listing is rejected', async () => {
  const refusals = [
    ['PUT', '/cat?x-id=PutObject', ''],
    ['PUT', '/cat', 'meow'],
    ['PUT', '/cat', '<cat/>'],
    ['PUT', '/cat', Buffer.alloc(1_000_000)],
    ['PUT', '/cat', '', { 'x-amz-copy-source': '/photos/cat' }],
    ['PUT', '/cat', '', { 'x-amz-checksum-crc32': 'AAAAAA==' }],
    ['DELETE', '/films?x-id=DeleteObject', ''],
    ['GET', '/films?x-id=GetObject', ''],
    ['GET', '/?list-type=2&prefix=', ''],
    ...['delimiter=/', 'marker=a', 'max-keys=1', 'start-after=a', 'fetch-owner=true', 'encoding-type=url'].map(
      (parameter) => ['GET', `/?${parameter}`, ''] as const,
    ),
    ['HEAD', '/', ''],
    ['POST', '/?delete', '<Delete><Object><Key>cat</Key></Object></Delete>'],
  ] as const
  for (const host of ['photos.example.org', 'nothing.localhost'])
    for (const [method, path, body, more = {}] of refusals) {
      const answer = await under(host, method, path, body, more)
      assert.equal(answer.status, 404, `${method} ${host}${path}`)
      if (method !== 'HEAD') assert.match(answer.body, /<Code>NoSuchBucket<.*path style.*--http-host/, path)
      assert.deepEqual(await bucketNames(), BUCKETS)
    }
})

test('the host name of a private bucket reveals nothing to web pages', async () => {
  await under('photos.example.com', 'PUT', '/secret', 'meow')
  const asked = (path: string, authorization?: string): Promise<{ readonly status?: number; readonly body: string }> =>
    new Promise((resolve, reject) => {
      const headers = { host: `photos.example.com:${port}`, ...(authorization !== undefined && { authorization }) }
      request({ host: '127.0.0.1', port, path, headers }, (answer) => {
        let body = ''
        answer.setEncoding('utf8').on('data', (part: string) => (body += part))
        answer.on('end', () => resolve({ status: answer.statusCode ?? 0, body }))
      })
        .on('error', reject)
        .end()
    })
  for (const path of ['/metrics', '/version', '/health', '/console/'])
    assert.deepEqual([path, (await asked(path)).status], [path, 421])
  assert.equal((await asked('/secret')).status, 404)
  const day = new Date().toISOString().slice(0, 10).replaceAll('-', '')
  const forged = `AWS4-HMAC-SHA256 Credential=A/${day}/us-east-1/s3/aws4_request,SignedHeaders=host,Signature=${'0'.repeat(64)}`
  const answer = await asked('/secret', forged)
  assert.ok((answer.status ?? 0) >= 400 && !answer.body.includes('meow'), answer.body)
  await s3('DELETE', '/photos/secret')
})
