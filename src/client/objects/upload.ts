/**
 * `bucket.put`. Content that can be read again goes in one PutObject. A stream cannot be read again, so it goes in the
 * parts of a multipart upload, each of which stays in memory until a server has it.
 */
import { asBytes, EMPTY, refuse, toHex, utf8 } from '../../platform/base/index.ts'
import type { Clock, Timer } from '../../platform/world/index.ts'
import { toBytes, toOwnBytes } from '../base/bytes.ts'
import type { CallOptions } from '../rpc/index.ts'
import { elementText } from './errors.ts'
import { conditionHeaders, storedHeaders, unquotedEtag, versionField } from './headers.ts'
import {
  sendForXml,
  wrongSize,
  type ObjectName,
  type ObjectRequest,
  type ObjectRequests,
  type ReplayableBody,
} from './requests.ts'
import { chunksOf, hasMethod, openSource, type UploadSource } from './source.ts'
import type { ObjectBody, PutObjectOptions, PutObjectResult } from './types.ts'

const PART_BYTES = 8_388_608
/** S3's limits. */
const MAX_PARTS = 10_000
const MAX_PUT_BYTES = 5_368_709_120
/** The size of one write to the socket, so that a slow upload shows progress. */
const WRITE_BYTES = 262_144
const ABORT_TIMEOUT_MS = 2_000
/** A source that is silent for this long loses its slot: it may be waiting for an upload that has none yet. */
const IDLE_SOURCE_MS = 2_000
const HIGH_SURROGATE = /[\ud800-\udbff]/

type Upload = {
  readonly requests: ObjectRequests
  readonly name: ObjectName
  readonly options: CallOptions
  readonly stored: ReadonlyMap<string, string>
  readonly conditions: ReadonlyMap<string, string>
}

type BlobLike = Extract<ObjectBody, { readonly size: number }>

type Content =
  | { readonly type: 'bytes'; readonly bytes: Uint8Array }
  | { readonly type: 'blob'; readonly blob: BlobLike }
  | { readonly type: 'stream'; readonly source: UploadSource }

/** `checkedName` throws if the call's arguments are invalid. It is called here, so that a stream is cancelled then too. */
export async function putObject(
  requests: ObjectRequests,
  checkedName: () => ObjectName,
  body: ObjectBody,
  options: PutObjectOptions,
): Promise<PutObjectResult> {
  const content = contentOf(requests, body)
  try {
    const name = checkedName()
    const blobType = content.type === 'blob' ? content.blob.type : ''
    const stored = storedHeaders(blobType ? { ...options, contentType: options.contentType ?? blobType } : options)
    const upload: Upload = { requests, name, options, stored, conditions: conditionHeaders(options) }
    if (content.type === 'bytes') return await putWhole(upload, replayable(content.bytes))
    return await (content.type === 'blob' ? putBlob(upload, content.blob) : putStream(upload, () => content.source))
  } finally {
    if (content.type === 'stream') content.source.close()
  }
}

function contentOf(requests: ObjectRequests, body: ObjectBody): Content {
  const bytes = typeof body === 'string' ? body : bytesOf(body)
  // A copy, as in `fetch`, because the caller may reuse its buffer while the upload waits or is sent again.
  if (bytes !== undefined) return { type: 'bytes', bytes: toOwnBytes('the body', bytes) }
  return isBlob(body) ? { type: 'blob', blob: body } : { type: 'stream', source: openSource(requests, body) }
}

const isBlob = (body: ObjectBody): body is BlobLike =>
  hasMethod(body, 'stream') && typeof (body as BlobLike).size === 'number'

function putBlob(upload: Upload, blob: BlobLike): Promise<PutObjectResult> {
  const { requests, options } = upload
  const { size } = blob
  const open = (): UploadSource => openSource(requests, blob.stream())
  // The Blob of a file reports 0 if that is missing, in /proc, or a multiple of 4 GiB, and Infinity for a pipe.
  if (!Number.isSafeInteger(size) || size <= 0) return putStream(upload, open)
  if (size > MAX_PUT_BYTES) return putStream(upload, open, size)
  return putWhole(upload, { sizeBytes: size, chunks: () => inPieces(chunksOf(requests, options, open())) })
}

/** Reads nothing until it is this upload's turn, so that the uploads that wait need no memory. */
async function putStream(upload: Upload, open: () => UploadSource, sizeBytes?: number): Promise<PutObjectResult> {
  const { requests, options } = upload
  const { streamSlots, requestSlots, calls } = requests
  await streamSlots.acquire(options)
  let hasSlot = true
  const releaseSlot = (): void => {
    if (hasSlot) streamSlots.release()
    hasSlot = false
  }
  let parts: AsyncGenerator<Part, undefined> | undefined
  try {
    // Other kinds of request may be ahead too.
    await requestSlots.acquire(options)
    requestSlots.release()
    const source = withIdleTimer(calls.world.clock, open(), releaseSlot)
    parts = partsOf(chunksOf(requests, options, source), sizeBytes)
    const first = (await parts.next()).value as Part
    return await (first.isLast ? putWhole(upload, replayable(first.bytes)) : putInParts(upload, first, parts))
  } finally {
    releaseSlot()
    await parts?.return(undefined)
  }
}

function withIdleTimer(clock: Clock, source: UploadSource, onIdle: () => void): UploadSource {
  let timer: Timer | undefined
  return {
    read() {
      timer = clock.setTimer(IDLE_SOURCE_MS, onIdle)
      return source.read().finally(() => timer?.cancel())
    },
    close() {
      timer?.cancel()
      source.close()
    },
  }
}

function bytesOf(value: unknown): Uint8Array | undefined {
  const isBuffer = Object.prototype.toString.call(value) === '[object ArrayBuffer]'
  return isBuffer ? new Uint8Array(value as ArrayBuffer) : asBytes(value)
}

const chunkOf = (chunk: unknown): Uint8Array =>
  toBytes(
    'a chunk of the stream',
    bytesOf(chunk) ?? refuse('invalid-request', 'the chunks of a stream must be strings or Uint8Arrays'),
  )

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

/** The pieces are copies, because a source may reuse its buffer while the socket still has them. */
async function* inPieces(chunks: AsyncIterable<unknown>): AsyncGenerator<Uint8Array> {
  for await (const chunk of encoded(chunks)) for (const piece of piecesOf(chunk)) yield new Uint8Array(piece)
}

const replayable = (bytes: Uint8Array): ReplayableBody => ({ sizeBytes: bytes.length, chunks: () => piecesOf(bytes) })

type Part = { readonly bytes: Uint8Array; readonly isLast: boolean }

/** Splits a stream into parts; there is at least one. They are copies, because a source may reuse its buffer. */
async function* partsOf(chunks: AsyncIterable<unknown>, sizeBytes?: number): AsyncGenerator<Part, undefined> {
  let buffer = EMPTY
  let usedBytes = 0
  let readBytes = 0
  for await (const chunk of encoded(chunks)) {
    readBytes += chunk.length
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
  if (sizeBytes !== undefined && readBytes !== sizeBytes) throw wrongSize(sizeBytes)
  yield { bytes: buffer.subarray(0, usedBytes), isLast: true }
}

const sendStep = (
  { requests, name, options }: Upload,
  request: Omit<ObjectRequest, keyof ObjectName>,
): ReturnType<typeof sendForXml> => sendForXml(requests, { ...name, ...request }, options)

async function putWhole(upload: Upload, body: ReplayableBody): Promise<PutObjectResult> {
  // By this id a server recognizes the write when a probe asks for it (`requests.ts`).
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
