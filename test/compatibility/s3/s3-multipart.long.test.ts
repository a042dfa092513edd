/** Tests multipart uploads through three servers, and the CLI's folder copy. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { skein } from '../../../src/cli/cli.testkit.ts'
import { Skein, type Client } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { s3Client, type S3Client } from '../../support/s3.testkit.ts'

const FULL_BYTES = 5_242_880

let cluster: TestCluster
let client: Client
let s3: S3Client

before(async () => {
  cluster = await startCluster(3)
  client = Skein.connect({ endpoints: cluster.endpoints })
  await client.buckets.create('films')
  s3 = s3Client(cluster.endpoints[0] ?? '', await client.accessKeys.create())
})
after(async () => {
  client?.close()
  await cluster?.close()
})

const inside = (body: string, name: string): string => new RegExp(`<${name}>([^<]*)`).exec(body)?.[1] ?? ''
const md5 = (bytes: Buffer, as: 'hex' | 'binary' = 'hex'): string => createHash('md5').update(bytes).digest(as)

const completing = (etags: readonly unknown[]): string => {
  const parts = etags.map((etag, i) => `<Part><PartNumber>${i + 1}</PartNumber><ETag>${String(etag)}</ETag></Part>`)
  return `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`
}

test('a multipart upload across servers reads back whole and in ranges', async () => {
  const film = randomBytes(FULL_BYTES + 70_000)
  const begun = await s3('POST', '/films/one?uploads', { fields: { 'content-type': 'video/mp4' } })
  const id = inside(begun.body, 'UploadId')
  const pieces = [film.subarray(0, FULL_BYTES), film.subarray(FULL_BYTES)]
  const etags = await Promise.all(
    pieces.map(async (body, i) => {
      const endpoint = cluster.endpoints[i] ?? ''
      const sent = await s3('PUT', `/films/one?partNumber=${i + 1}&uploadId=${id}`, { body, endpoint })
      assert.deepEqual([sent.status, sent.fields['etag']], [200, `"${md5(body)}"`])
      return sent.fields['etag']
    }),
  )
  assert.equal((await s3('GET', '/films/one')).code, 'NoSuchKey')
  const ask = { body: completing(etags), endpoint: cluster.endpoints[2] ?? '' }
  const done = await s3('POST', `/films/one?uploadId=${id}`, ask)
  const whole = md5(Buffer.from(pieces.map((piece) => md5(piece, 'binary')).join(''), 'binary'))
  assert.equal(inside(done.body, 'ETag'), `&quot;${whole}-2&quot;`)
  assert.equal((await s3('POST', `/films/one?uploadId=${id}`, ask)).body, done.body)
  const found = await s3('GET', '/films/one')
  assert.deepEqual([found.fields['content-type'], found.fields['etag']], ['video/mp4', `"${whole}-2"`])
  assert.ok(film.equals(found.bytes))
  const middle = await s3('GET', '/films/one', { fields: { range: `bytes=${FULL_BYTES - 5}-${FULL_BYTES + 4}` } })
  assert.ok(film.subarray(FULL_BYTES - 5, FULL_BYTES + 5).equals(middle.bytes))
})

test('parts are copied from other objects, and an upload that was aborted has none', async () => {
  const source = randomBytes(200_000)
  assert.equal((await s3('PUT', '/films/source', { body: source })).status, 200)
  const id = inside((await s3('POST', '/films/copy?uploads')).body, 'UploadId')
  const fields = { 'x-amz-copy-source': '/films/source', 'x-amz-copy-source-range': 'bytes=100-150099' }
  const copied = await s3('PUT', `/films/copy?partNumber=1&uploadId=${id}`, { fields })
  const etag = `"${md5(source.subarray(100, 150_100))}"`
  assert.equal(inside(copied.body, 'ETag').replaceAll('&quot;', '"'), etag)
  const outside = { ...fields, 'x-amz-copy-source-range': 'bytes=100-200000' }
  assert.equal((await s3('PUT', `/films/copy?partNumber=2&uploadId=${id}`, { fields: outside })).code, 'InvalidRange')
  const malformed = { ...fields, 'x-amz-copy-source-range': '0-99' }
  assert.equal(
    (await s3('PUT', `/films/copy?partNumber=2&uploadId=${id}`, { fields: malformed })).code,
    'InvalidArgument',
  )
  assert.match((await s3('GET', '/films?uploads')).body, new RegExp(`<Key>copy</Key><UploadId>${id}`))
  assert.equal((await s3('POST', `/films/copy?uploadId=${id}`, { body: completing([etag]) })).status, 200)
  assert.ok(source.subarray(100, 150_100).equals((await s3('GET', '/films/copy')).bytes))
  const other = inside((await s3('POST', '/films/other?uploads')).body, 'UploadId')
  assert.equal((await s3('DELETE', `/films/other?uploadId=${other}`)).status, 204)
  assert.equal((await s3('GET', `/films/other?uploadId=${other}`)).code, 'NoSuchUpload')
  assert.doesNotMatch((await s3('GET', '/films?uploads')).body, /<Upload>/)
})

test('a bucket can be deleted while it has uploads', async () => {
  await client.buckets.create('short')
  const id = inside((await s3('POST', '/short/a?uploads')).body, 'UploadId')
  assert.equal((await s3('PUT', `/short/a?partNumber=1&uploadId=${id}`, { body: 'x' })).status, 200)
  assert.equal((await s3('DELETE', '/short')).status, 204)
  assert.equal((await s3('GET', `/short/a?uploadId=${id}`)).code, 'NoSuchBucket')
})

test('the command copies a folder into a bucket', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-copy-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  mkdirSync(join(folder, 'deep'))
  const large = randomBytes(300_000)
  writeFileSync(join(folder, 'a b+ü.txt'), 'small')
  writeFileSync(join(folder, 'empty'), '')
  writeFileSync(join(folder, 'deep', 'large'), large)
  symlinkSync('large', join(folder, 'deep', 'link'))
  const keys = await client.accessKeys.list()
  const endpoints = ['--endpoints', cluster.endpoints.join(',')]
  const copied = await skein(['object', 'copy', folder, 'films/2026', '--skip-special', ...endpoints])
  const told = '3 files with 293 KiB are in films/2026.\nLinks and special files that were not copied: 1\n'
  assert.deepEqual([copied.code, copied.stdout], [0, told], copied.stderr)
  assert.equal((await s3('GET', '/films/2026/a%20b%2B%C3%BC.txt')).body, 'small')
  assert.equal((await s3('GET', '/films/2026/empty')).status, 200)
  assert.ok(large.equals((await s3('GET', '/films/2026/deep/large')).bytes))
  assert.deepEqual(await client.accessKeys.list(), keys)
  const nowhere = await skein(['object', 'copy', folder, 'nowhere/2026', ...endpoints])
  assert.match(nowhere.stderr, /there is no bucket "nowhere"\n {2}See all buckets: /)
  const unknown = await skein(['access-key', 'delete', 'SKEINX', ...endpoints])
  assert.match(unknown.stderr, /there is no access key "SKEINX"\n {2}See all: /)
})

test('a multipart upload completes only if its stated checksum matches', async () => {
  const begun = await s3('POST', '/films/sum?uploads', { fields: { 'x-amz-checksum-algorithm': 'CRC32' } })
  assert.equal(begun.fields['x-amz-checksum-algorithm'], 'CRC32')
  const id = inside(begun.body, 'UploadId')
  // The standard CRC-32 check value, of `123456789`.
  const fields = { 'x-amz-checksum-crc32': 'y/Q5Jg==' }
  const part = await s3('PUT', `/films/sum?partNumber=1&uploadId=${id}`, { body: '123456789', fields })
  assert.equal(part.status, 200)
  const finish = (crc32: string): ReturnType<S3Client> =>
    s3('POST', `/films/sum?uploadId=${id}`, {
      body: completing([part.fields['etag']]),
      fields: { 'x-amz-checksum-crc32': crc32, 'x-amz-checksum-type': 'FULL_OBJECT' },
    })
  assert.equal((await finish('AAAAAA==')).code, 'BadDigest')
  assert.equal((await s3('GET', '/films/sum')).code, 'NoSuchKey')
  assert.equal(inside((await finish('y/Q5Jg==')).body, 'ChecksumCRC32'), 'y/Q5Jg==')
  const head = await s3('HEAD', '/films/sum', { fields: { 'x-amz-checksum-mode': 'ENABLED' } })
  assert.deepEqual(
    [head.fields['x-amz-checksum-crc32'], head.fields['x-amz-checksum-type']],
    ['y/Q5Jg==', 'FULL_OBJECT'],
  )
})
