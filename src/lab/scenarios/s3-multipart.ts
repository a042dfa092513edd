/**
 * Multipart uploads whose completion races with an abort, a replaced part or a second completion. A completed upload
 * stays readable with the bytes of the part that it listed, and an aborted one never becomes an object.
 *
 * An object lists only one of its two parts, because all but the last need 5 MiB. The other one must be freed.
 */
import { equalBytes, text, utf8 } from '../../platform/base/index.ts'
import type { SimS3Request, SimS3Response } from './s3-client.ts'
import type { SendS3 } from './s3-retries.ts'
import type { OperationContext } from './scenario-template.ts'

/** Above the inline limit, so that the check for orphaned blobs expects a blob for the object. */
const PART_BYTES = 70_000
const MAX_RACE_OFFSET_MS = 10

export interface MultipartCheck {
  readonly problems: readonly string[]
  /** The number of acknowledged completions. */
  completed(): number
  access(turn: OperationContext, send: SendS3): Promise<void>
  /** Reads the object of every upload whose outcome is known. */
  verifyAll(send: SendS3): Promise<void>
}

const partOf = (name: string): Uint8Array => utf8(name.padEnd(PART_BYTES, name))
const elementsIn = ({ body }: SimS3Response, name: string): readonly string[] =>
  Array.from(text(body).matchAll(new RegExp(`<${name}>([^<]*)<`, 'g')), ([, content = '']) => content)

export function createMultipartCheck(prefix: string): MultipartCheck {
  const problems: string[] = []
  const completed = new Set<string>()
  const aborted = new Set<string>()

  const verify = async (path: string, send: SendS3): Promise<void> => {
    const { status, body } = await send({ method: 'GET', path })
    // A server with clock skew rejects the signature.
    if (status === 403) return
    if (status === 200 && !equalBytes(body, partOf(path)))
      problems.push(`multipart: ${path} has other bytes than the part that its completion listed`)
    if (status !== 200 && completed.has(path))
      problems.push(`multipart: ${path} was completed, but a read gets ${status}`)
    if (status !== 404 && aborted.has(path)) problems.push(`multipart: ${path} was aborted, but a read gets ${status}`)
  }

  const access = async ({ id, fraction, integer, sleep }: OperationContext, send: SendS3): Promise<void> => {
    const path = prefix + id
    const [uploadId] = elementsIn(await send({ method: 'POST', path: `${path}?uploads` }), 'UploadId')
    if (uploadId === undefined) return
    const upload = `${path}?uploadId=${uploadId}`
    const putPart = (number: number, name: string): SimS3Request => ({
      method: 'PUT',
      path: `${upload}&partNumber=${number}`,
      body: partOf(name),
    })
    const etag = (await send(putPart(1, path))).fields.get('etag')
    if (etag === undefined) return
    await send(putPart(2, 'unlisted'))

    const list = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part></CompleteMultipartUpload>`
    const complete: SimS3Request = { method: 'POST', path: upload, body: utf8(list) }
    const abort: SimS3Request = { method: 'DELETE', path: upload }
    const rivals = [abort, putPart(1, 'replaced'), complete]
    const results = await Promise.allSettled(
      [complete, rivals[integer(2, rivals.length)] ?? abort].map(async (request, i) => {
        await sleep(fraction(3 + i) ** 3 * MAX_RACE_OFFSET_MS)
        const { status } = await send(request)
        if (request === complete && status === 200) completed.add(path)
        if (request === abort && status === 204) aborted.add(path)
      }),
    )
    for (const result of results) if (result.status === 'rejected') throw result.reason
    await verify(path, send)
  }

  return {
    problems,
    completed: () => completed.size,
    access,
    async verifyAll(send) {
      for (const path of [...completed, ...aborted]) await verify(path, send)
    },
  }
}

/** Aborts the bucket's incomplete uploads, which frees their parts. */
export async function abortUploads(send: SendS3): Promise<void> {
  const listing = await send({ method: 'GET', path: '?uploads' })
  const ids = elementsIn(listing, 'UploadId')
  for (const [i, key] of elementsIn(listing, 'Key').entries())
    await send({ method: 'DELETE', path: `${key}?uploadId=${ids[i]}` })
}
