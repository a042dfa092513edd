/**
 * `bucket.put`. Content that can be read again goes in one PutObject. A stream cannot be read again, so it goes in the
 * parts of a multipart upload, each of which stays in memory until a server has it.
 */
import { asBytes, EMPTY, refuse, toHex, utf8 } from '../../platform/base/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { cancellable } from './cancellation.ts'
import { elementText } from './errors.ts'
import { conditionHeaders, storedHeaders, unquotedEtag, versionField } from './headers.ts'
import {
  sendForXml,
  type ObjectName,
  type ObjectRequest,
  type ObjectRequests,
  type ReplayableBody,
} from './requests.ts'
import type { ObjectBody, PutObjectOptions, PutObjectResult } from './types.ts'

const PART_BYTES = 8_388_608
/** S3's limits. */
const MAX_PARTS = 10_000
const MAX_PUT_BYTES = 5_368_709_120
/** The size of one write to the socket, so that a slow upload shows progress. */
const WRITE_BYTES = 262_144
const ABORT_TIMEOUT_MS = 2_000
const HIGH_SURROGATE = /[\ud800-\udbff]/

type Upload = {
  readonly requests: ObjectRequests
  readonly name: ObjectName
  readonly options: CallOptions
  readonly stored: ReadonlyMap<string, string>
  readonly conditions: ReadonlyMap<string, string>
}

type BlobLike = Extract<ObjectBody, { readonly size: number }>

export async function putObject(
  requests: ObjectRequests,
  name: ObjectName,
  body: ObjectBody,
  options: PutObjectOptions,
): Promise<PutObjectResult> {
  const blob = isBlob(body) ? body : undefined
  const stored = storedHeaders(blob?.type ? { ...options, contentType: options.contentType ?? blob.type } : options)
  const upload: Upload = { requests, name, options, stored, conditions: conditionHeaders(options) }
  const bytes = bytesOf(body)
  if (bytes !== undefined) return putWhole(upload, replayable(bytes))
  if (blob !== undefined && blob.size <= MAX_PUT_BYTES)
    return putWhole(upload, { sizeBytes: blob.size, chunks: () => inPieces(blob.stream()) })

  if (blob === undefined) claimStream(requests, body)
  const parts = partsOf(cancellable(requests, options, iterableOf(blob?.stream() ?? body)))
  try {
    const first = (await parts.next()).value as Part
    return await (first.isLast ? putWhole(upload, replayable(first.bytes)) : putInParts(upload, first, parts))
  } finally {
    await parts.return(undefined)
  }
}

const hasMethod = (value: unknown, name: PropertyKey): boolean =>
  typeof value === 'object' && value !== null && typeof Reflect.get(value, name) === 'function'

const isBlob = (body: ObjectBody): body is BlobLike =>
  hasMethod(body, 'stream') && Number.isSafeInteger((body as BlobLike).size)

function bytesOf(value: unknown): Uint8Array | undefined {
  if (typeof value === 'string') return utf8(value)
  const isBuffer = Object.prototype.toString.call(value) === '[object ArrayBuffer]'
  return isBuffer ? new Uint8Array(value as ArrayBuffer) : asBytes(value)
}

/** A stream that was read before yields only its rest, which a repeated `put` would store as the whole object. */
function claimStream({ usedStreams }: ObjectRequests, body: unknown): void {
  if (!['getReader', 'next', 'pipe'].some((method) => hasMethod(body, method))) return
  const stream = body as { readonly readableEnded?: boolean }
  if (usedStreams.has(stream) || stream.readableEnded === true)
    refuse('invalid-request', 'the body is a stream that has already been read', 'Open the stream again.')
  usedStreams.add(stream)
}

function iterableOf(stream: unknown): AsyncIterable<unknown> {
  if (hasMethod(stream, Symbol.asyncIterator)) return stream as AsyncIterable<unknown>
  return refuse('invalid-request', 'the body must be a string, a Uint8Array, an ArrayBuffer, a Blob or a stream')
}

const chunkOf = (chunk: unknown): Uint8Array =>
  bytesOf(chunk) ?? refuse('invalid-request', 'the chunks of a stream must be strings or Uint8Arrays')

/** A high surrogate at the end of a string waits for the next chunk, because UTF-8 turns half a pair into U+FFFD. */
async function* encoded(chunks: AsyncIterable<unknown>): AsyncGenerator<Uint8Array> {
  let pending = ''
  for await (const chunk of chunks) {
    if (typeof chunk === 'string') {
      const joined = pending + chunk
      pending = HIGH_SURROGATE.test(joined.slice(-1)) ? joined.slice(-1) : ''
      yield utf8(joined.slice(0, joined.length - pending.length))
      continue
    }
    if (pending !== '') yield utf8(pending)
    pending = ''
    yield chunkOf(chunk)
  }
  if (pending !== '') yield utf8(pending)
}

function* piecesOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += WRITE_BYTES) yield bytes.subarray(at, at + WRITE_BYTES)
}

async function* inPieces(stream: unknown): AsyncGenerator<Uint8Array> {
  for await (const chunk of encoded(iterableOf(stream))) yield* piecesOf(chunk)
}

const replayable = (bytes: Uint8Array): ReplayableBody => ({ sizeBytes: bytes.length, chunks: () => piecesOf(bytes) })

type Part = { readonly bytes: Uint8Array; readonly isLast: boolean }

/** Splits a stream into parts; there is at least one. They are copies, because a source may reuse its buffer. */
async function* partsOf(chunks: AsyncIterable<unknown>): AsyncGenerator<Part, undefined> {
  let buffer = EMPTY
  let usedBytes = 0
  for await (const chunk of encoded(chunks)) {
    for (let rest = chunk; rest.length > 0;) {
      if (usedBytes === PART_BYTES) {
        yield { bytes: buffer, isLast: false }
        buffer = new Uint8Array(PART_BYTES)
        usedBytes = 0
      }
      const taken = rest.subarray(0, PART_BYTES - usedBytes)
      // The first buffer grows by doubling, because most streams are short.
      if (usedBytes + taken.length > buffer.length) {
        const grown = new Uint8Array(Math.min(PART_BYTES, 2 * (usedBytes + taken.length)))
        grown.set(buffer)
        buffer = grown
      }
      buffer.set(taken, usedBytes)
      usedBytes += taken.length
      rest = rest.subarray(taken.length)
    }
  }
  yield { bytes: buffer.subarray(0, usedBytes), isLast: true }
}

const sendStep = (
  { requests, name, options }: Upload,
  request: Omit<ObjectRequest, keyof ObjectName>,
): ReturnType<typeof sendForXml> => sendForXml(requests, { ...name, ...request }, options)

async function putWhole(upload: Upload, body: ReplayableBody): Promise<PutObjectResult> {
  // By this id a server recognizes its own write, which would otherwise fail the condition of a retry.
  const invocation = toHex(upload.requests.calls.world.random.bytes(16))
  const headers = new Map([...upload.stored, ...upload.conditions, ['amz-sdk-invocation-id', invocation]])
  const { fields } = await sendStep(upload, { operation: 'PutObject', headers, body })
  const etag = unquotedEtag(fields.get('etag'))
  return { sizeBytes: body.sizeBytes, etag, ...versionField(fields.get('x-amz-version-id')) }
}

async function putInParts(upload: Upload, first: Part, rest: AsyncIterator<Part, undefined>): Promise<PutObjectResult> {
  const created = await sendStep(upload, { operation: 'CreateMultipartUpload', headers: upload.stored })
  const uploadId = elementText(created.xml, 'UploadId') ?? refuse('protocol-error', 'the server sent no upload id')
  try {
    const listed: string[] = []
    let sizeBytes = 0
    for (let part: Part | undefined = first; part !== undefined; part = (await rest.next()).value) {
      const partNumber = listed.length + 1
      if (partNumber > MAX_PARTS) refuse('request-too-large', 'a stream has at most 78 GiB', 'Use an S3 client.')
      const body = replayable(part.bytes)
      const { fields } = await sendStep(upload, { operation: 'UploadPart', uploadId, partNumber, body })
      listed.push(`<Part><PartNumber>${partNumber}</PartNumber><ETag>${fields.get('etag')}</ETag></Part>`)
      sizeBytes += body.sizeBytes
    }
    const body = replayable(utf8(`<CompleteMultipartUpload>${listed.join('')}</CompleteMultipartUpload>`))
    const headers = upload.conditions
    const { fields, xml } = await sendStep(upload, { operation: 'CompleteMultipartUpload', uploadId, headers, body })
    return { sizeBytes, etag: unquotedEtag(elementText(xml, 'ETag')), ...versionField(fields.get('x-amz-version-id')) }
  } catch (error) {
    // If this fails too, the servers free the parts after seven days.
    const cleanup = { ...upload, options: { timeoutMs: ABORT_TIMEOUT_MS } }
    await sendStep(cleanup, { operation: 'AbortMultipartUpload', uploadId }).catch(() => {})
    throw error
  }
}
