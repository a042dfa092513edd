/** Tests multipart uploads, checksums and bucket listings with the AWS SDK for JavaScript. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { after, before, test } from 'node:test'
import { crc32 } from 'node:zlib'
import type { GetObjectCommandOutput } from '@aws-sdk/client-s3'
import {
  CompleteMultipartUploadCommand,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  GetObjectAttributesCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListBucketsCommand,
  paginateListBuckets,
  PutObjectCommand,
  S3Client,
  UploadPartCommand,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { Skein } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'

const FULL_BYTES = 5_242_880
const FILM = randomBytes(FULL_BYTES + 70_000)
const PIECES = [FILM.subarray(0, FULL_BYTES), FILM.subarray(FULL_BYTES)]
const ATTRIBUTES = ['ETag', 'Checksum', 'ObjectParts', 'StorageClass', 'ObjectSize']

let cluster: TestCluster
/** The first client sends a CRC-32 with every body, the SDK's default. The second sends checksums only on request. */
let checking: S3Client
let plain: S3Client

before(async () => {
  cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  for (const name of ['films', 'photos', 'photos-2', 'texts']) await client.buckets.create(name)
  const { id: accessKeyId, secret: secretAccessKey } = await client.accessKeys.create()
  client.close()
  const common = {
    endpoint: `http://${cluster.endpoints[0]}`,
    region: 'us-east-1',
    forcePathStyle: true,
    credentials: { accessKeyId, secretAccessKey },
  }
  checking = new S3Client(common)
  plain = new S3Client({ ...common, requestChecksumCalculation: 'WHEN_REQUIRED' })
})
after(async () => {
  checking?.destroy()
  plain?.destroy()
  await cluster?.close()
})

const crcOf = (bytes: Uint8Array): string => {
  const value = Buffer.alloc(4)
  value.writeUInt32BE(crc32(bytes))
  return value.toString('base64')
}
const md5Of = (bytes: Uint8Array): string => createHash('md5').update(bytes).digest('hex')
const bytesOf = async ({ Body }: GetObjectCommandOutput): Promise<Uint8Array> =>
  (await Body?.transformToByteArray()) ?? assert.fail()

/** Uploads two parts. `declared` goes with the create request, and `stated` with the complete request. */
async function upload(s3: S3Client, Key: string, declared: object, stated: object) {
  const place = { Bucket: 'films', Key }
  const { UploadId } = await s3.send(new CreateMultipartUploadCommand({ ...place, ...declared }))
  const Parts = await Promise.all(
    PIECES.map(async (Body, i) => {
      const part = await s3.send(new UploadPartCommand({ ...place, UploadId, PartNumber: i + 1, Body }))
      return { PartNumber: i + 1, ETag: part.ETag, ChecksumCRC32: part.ChecksumCRC32 }
    }),
  )
  return s3.send(new CompleteMultipartUploadCommand({ ...place, UploadId, MultipartUpload: { Parts }, ...stated }))
}

test('an upload’s checksum may be given at creation, per part, at completion, or several of these', async () => {
  const whole = { ChecksumCRC32: crcOf(FILM), ChecksumType: 'FULL_OBJECT' }
  for (const [i, [s3, declared, stated]] of [
    [plain, { ChecksumAlgorithm: 'CRC32', ChecksumType: 'FULL_OBJECT' }, { ChecksumType: 'FULL_OBJECT' }],
    [plain, { ChecksumAlgorithm: 'CRC32' }, whole],
    [checking, {}, whole],
    [checking, { ChecksumAlgorithm: 'CRC32', ChecksumType: 'FULL_OBJECT' }, whole],
    [checking, { ChecksumType: 'FULL_OBJECT' }, { ChecksumCRC32: crcOf(FILM) }],
  ].entries()) {
    const done = await upload(s3 as S3Client, `sum-${i}`, declared as object, stated as object)
    assert.deepEqual([done.ChecksumCRC32, done.ChecksumType], [crcOf(FILM), 'FULL_OBJECT'], `case ${i}`)
  }
  for (const [declared, stated] of [
    [{}, {}],
    [{}, { ChecksumType: 'FULL_OBJECT' }],
  ] as const)
    assert.equal((await upload(plain, 'none', declared, stated)).ChecksumCRC32, undefined)
  const wrong = { ...whole, ChecksumCRC32: 'AAAAAA==' }
  await assert.rejects(upload(plain, 'wrong', { ChecksumAlgorithm: 'CRC32' }, wrong), { name: 'BadDigest' })
  // These parts have no checksums, so the final one cannot be verified.
  await assert.rejects(upload(plain, 'wrong', {}, whole), { name: 'InvalidRequest' })
})

test('an object is read part by part, and describes its parts', async () => {
  const place = { Bucket: 'films', Key: 'parts' }
  const { ETag } = await upload(checking, place.Key, { ChecksumAlgorithm: 'CRC32' }, {})
  for (const [i, piece] of PIECES.entries()) {
    const asked = { ...place, PartNumber: i + 1 }
    const head = await checking.send(new HeadObjectCommand({ ...asked, ChecksumMode: 'ENABLED' }))
    assert.deepEqual([head.PartsCount, head.ContentLength, head.ETag], [2, piece.length, ETag])
    assert.deepEqual([head.ChecksumCRC32, head.ChecksumType], [crcOf(piece), 'COMPOSITE'])
    const got = await checking.send(new GetObjectCommand(asked))
    assert.equal(got.PartsCount, 2)
    assert.equal(md5Of(await bytesOf(got)), md5Of(piece))
  }
  await assert.rejects(checking.send(new GetObjectCommand({ ...place, PartNumber: 3 })), { name: 'InvalidPartNumber' })
  const both = new GetObjectCommand({ ...place, PartNumber: 1, Range: 'bytes=0-1' })
  await assert.rejects(checking.send(both), { name: 'InvalidRequest' })

  const ask = { ...place, ObjectAttributes: ATTRIBUTES as [] }
  const whole = await checking.send(new GetObjectAttributesCommand(ask))
  assert.deepEqual([`"${whole.ETag}"`, whole.ObjectSize, whole.StorageClass], [ETag, FILM.length, 'STANDARD'])
  assert.match(whole.Checksum?.ChecksumCRC32 ?? '', /-2$/)
  assert.deepEqual(
    whole.ObjectParts?.Parts,
    PIECES.map((piece, i) => ({ PartNumber: i + 1, Size: piece.length, ChecksumCRC32: crcOf(piece) })),
  )
  const page = await checking.send(new GetObjectAttributesCommand({ ...ask, MaxParts: 1, PartNumberMarker: '0' }))
  assert.deepEqual(
    [page.ObjectParts?.TotalPartsCount, page.ObjectParts?.IsTruncated, page.ObjectParts?.NextPartNumberMarker],
    [2, true, '1'],
  )
  const some = await checking.send(new GetObjectAttributesCommand({ ...place, ObjectAttributes: ['ObjectSize'] }))
  assert.deepEqual([some.ObjectSize, some.ETag, some.ObjectParts], [FILM.length, undefined, undefined])
})

test('a single-part object is its own first part, and so is a copy of a multipart object', async () => {
  await checking.send(new PutObjectCommand({ Bucket: 'films', Key: 'small', Body: 'text' }))
  const place = { Bucket: 'films', Key: 'copy' }
  await upload(checking, 'source', { ChecksumAlgorithm: 'CRC32' }, {})
  const { CopyObjectResult } = await checking.send(new CopyObjectCommand({ ...place, CopySource: 'films/source' }))
  assert.equal(CopyObjectResult?.ETag, `"${md5Of(FILM)}"`)
  for (const [Key, content] of [
    ['small', Buffer.from('text')],
    ['copy', FILM],
  ] as const) {
    const got = await checking.send(new GetObjectCommand({ Bucket: 'films', Key, PartNumber: 1 }))
    assert.deepEqual([got.PartsCount, got.ETag, got.ChecksumCRC32], [undefined, `"${md5Of(content)}"`, crcOf(content)])
    assert.equal(md5Of(await bytesOf(got)), md5Of(content))
    const described = await checking.send(
      new GetObjectAttributesCommand({ Bucket: 'films', Key, ObjectAttributes: ATTRIBUTES as [] }),
    )
    assert.deepEqual([described.ObjectParts, described.Checksum?.ChecksumType], [undefined, 'FULL_OBJECT'])
  }
})

test('parts that are copied from other objects get the checksum of their upload', async () => {
  await checking.send(new PutObjectCommand({ Bucket: 'films', Key: 'small', Body: 'text' }))
  const place = { Bucket: 'films', Key: 'of-copies' }
  const begun = await checking.send(new CreateMultipartUploadCommand({ ...place, ChecksumAlgorithm: 'SHA256' }))
  const { CopyPartResult: part } = await checking.send(
    new UploadPartCopyCommand({ ...place, UploadId: begun.UploadId, PartNumber: 1, CopySource: 'films/small' }),
  )
  assert.equal(part?.ChecksumSHA256, createHash('sha256').update('text').digest('base64'))
  const Parts = [{ PartNumber: 1, ETag: part.ETag, ChecksumSHA256: part.ChecksumSHA256 }]
  const done = await checking.send(
    new CompleteMultipartUploadCommand({ ...place, UploadId: begun.UploadId, MultipartUpload: { Parts } }),
  )
  assert.equal(done.ChecksumType, 'COMPOSITE')
})

test('a presigned URL needs no other credentials', async () => {
  const place = { Bucket: 'films', Key: 'guest' }
  const put = async (more: object): Promise<number> => {
    const url = await getSignedUrl(checking, new PutObjectCommand({ ...place, ...more }), { expiresIn: 600 })
    return (await fetch(url, { method: 'PUT', body: 'from a guest' })).status
  }
  assert.equal(await put({ Metadata: { by: 'ann' } }), 200)
  const url = await getSignedUrl(checking, new GetObjectCommand(place), { expiresIn: 600 })
  const got = await fetch(url)
  assert.deepEqual([await got.text(), got.headers.get('x-amz-meta-by')], ['from a guest', 'ann'])
  // An unsupported parameter in the URL is rejected, not ignored.
  assert.equal(await put({ ExpectedBucketOwner: '123456789012' }), 501)
})

test('buckets are listed in pages', async () => {
  const pages: (readonly unknown[])[] = []
  for await (const { Buckets = [] } of paginateListBuckets({ client: checking, pageSize: 3 }, {}))
    pages.push(Buckets.map(({ Name }) => Name))
  assert.deepEqual(pages, [['films', 'photos', 'photos-2'], ['texts']])
  const found = await checking.send(new ListBucketsCommand({ Prefix: 'photos', MaxBuckets: 2 }))
  assert.deepEqual([found.Buckets?.length, found.Prefix, found.ContinuationToken], [2, 'photos', undefined])
  await assert.rejects(checking.send(new ListBucketsCommand({ MaxBuckets: 0 })), { name: 'InvalidArgument' })
})
