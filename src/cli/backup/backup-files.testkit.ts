/** Test helpers that fill a bucket with objects of every kind, and compare buckets. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { s3Client, type S3Client } from '../../../test/support/s3.testkit.ts'
import { connectClient } from '../../client/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'

export const ROOT = { username: 'root', password: 'secret' } as const

type Client = ReturnType<typeof connectClient>

export async function withClient<T>(
  endpoints: readonly string[],
  use: (client: Client) => Promise<T>,
  auth?: typeof ROOT,
): Promise<T> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const client = connectClient(world, { endpoints, ...(auth && { auth }) })
  try {
    return await use(client)
  } finally {
    client.close()
    world.stop()
  }
}

/** A multipart upload, whose ETag is not the MD5 of the content. */
async function uploadInParts(s3: S3Client, path: string, parts: readonly Buffer[]): Promise<void> {
  const begun = await s3('POST', `${path}?uploads`, { fields: { 'x-amz-meta-kind': 'in parts' } })
  const [, id = ''] = /<UploadId>([^<]*)/.exec(begun.body) ?? []
  const named: string[] = []
  for (const [at, body] of parts.entries()) {
    const sent = await s3('PUT', `${path}?partNumber=${at + 1}&uploadId=${id}`, { body })
    named.push(`<Part><PartNumber>${at + 1}</PartNumber><ETag>${String(sent.fields['etag'])}</ETag></Part>`)
  }
  const body = `<CompleteMultipartUpload>${named.join('')}</CompleteMultipartUpload>`
  assert.equal((await s3('POST', `${path}?uploadId=${id}`, { body })).status, 200)
}

export const LARGE: Buffer = randomBytes(9_000_000)

/** Fills a bucket with small, large and multipart objects. */
export async function fill(s3: S3Client, bucket: string): Promise<void> {
  const fields = { 'content-type': 'text/plain', 'cache-control': 'max-age=60', 'x-amz-meta-owner': 'ann' }
  const puts = [
    await s3('PUT', `/${bucket}/small.txt`, { body: 'small', fields }),
    await s3('PUT', `/${bucket}/empty`),
    await s3('PUT', `/${bucket}/2026/${encodeURIComponent('größe 1.txt')}`, { body: 'named' }),
    await s3('PUT', `/${bucket}/2026/large.bin`, { body: LARGE, fields }),
  ]
  for (const { status, body } of puts) assert.equal(status, 200, body)
  await uploadInParts(s3, `/${bucket}/2026/parts.bin`, [randomBytes(5_242_880), randomBytes(70_000)])
}

/** The headers and content hash of every object in a bucket. */
export async function seen(s3: S3Client, bucket: string): Promise<readonly string[]> {
  const listed = await s3('GET', `/${bucket}?list-type=2`)
  assert.equal(listed.status, 200, listed.body)
  const files = Array.from(listed.body.matchAll(/<Contents><Key>([^<]*)<\/Key><LastModified>([^<]*)/g))
  return Promise.all(
    files.map(async ([, key = '', modified = '']) => {
      const { status, fields, bytes } = await s3(
        'GET',
        `/${bucket}/${key.split('/').map(encodeURIComponent).join('/')}`,
      )
      const { date: _, connection: __, 'x-amz-request-id': ___, 'x-amz-id-2': ____, ...own } = fields
      return `${key} ${modified} ${status} ${JSON.stringify(own)} ${createHash('sha256').update(bytes).digest('hex')}`
    }),
  )
}

export { s3Client }
