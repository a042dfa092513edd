/** `bucket.get`. After a connection fails, the download resumes at the next byte, if the object still has its ETag. */
import {
  concatBytes,
  decodeHeader,
  documentText,
  failure,
  refuse,
  SkeinError,
  toHex,
} from '../../platform/base/index.ts'
import { parseHttpDate, type Http1ResponseHead } from '../../protocol/http/index.ts'
import { cancelled } from '../rpc/index.ts'
import { describeHeaders, unquotedEtag, versionField } from './headers.ts'
import type { HttpConnection } from './http-connection.ts'
import { send, type ObjectName, type ObjectRequests } from './requests.ts'
import { isContent, notAResult } from './responses.ts'
import type { ByteRange, GetObjectOptions, ObjectInfo, StoredObject } from './types.ts'

type Download = { readonly requests: ObjectRequests; readonly name: ObjectName; readonly options: GetObjectOptions }

/** A response, with the start of its body. `connection` has the rest, and is undefined if there is none. */
type OpenResponse = {
  readonly head: Http1ResponseHead
  readonly chunks: Uint8Array[]
  connection: HttpConnection | undefined
}

export async function getObject(
  requests: ObjectRequests,
  name: ObjectName,
  options: GetObjectOptions,
): Promise<StoredObject | undefined> {
  const download = { requests, name, options }
  const range = options.range ?? undefined
  let response: OpenResponse
  try {
    response = await open(download, range)
  } catch (error) {
    if (error instanceof SkeinError && error.details['s3Code'] === 'NoSuchKey') return undefined
    throw error
  }
  const info = infoOf(name, response.head)
  const source = sourceOf(download, info, response)
  const body = new ReadableStream<Uint8Array>(source, { highWaterMark: 0 })
  const bytes = async (): Promise<Uint8Array> => {
    if (body.locked || source.isUsed()) refuse('invalid-request', 'the content of an object can be read only once')
    const reader = body.getReader()
    const chunks: Uint8Array[] = []
    for (let next = await reader.read(); !next.done; next = await reader.read()) chunks.push(next.value)
    return concatBytes(chunks)
  }
  return { ...info, body, bytes, text: async () => documentText(await bytes()) }
}

/** HTTP ignores a malformed range, and would return the whole object. */
function rangeHeader(range: ByteRange): string {
  const { offset, length, ...unknown } = range
  const isLength = length === undefined || (Number.isSafeInteger(length) && length > 0)
  if (!Number.isSafeInteger(offset) || offset < 0 || !isLength || Object.keys(unknown).length > 0)
    refuse('invalid-request', 'range must be { offset, length }: whole numbers, from 0 and from 1')
  return `bytes=${offset}-${length === undefined ? '' : offset + length - 1}`
}

/** Also waits for the first bytes, so that a download that keeps failing without progress times out. */
function open(
  { requests, name, options }: Download,
  range: ByteRange | undefined,
  etag?: string,
): Promise<OpenResponse> {
  const headers = new Map<string, string>()
  if (range !== undefined) headers.set('range', rangeHeader(range))
  if (etag !== undefined) headers.set('if-match', `"${etag}"`)
  return send(requests, { ...name, operation: 'GetObject', headers }, options, async (head, connection) => {
    const isSameObject = etag === undefined || unquotedEtag(head.fields.get('etag')) === etag
    if (!isContent(head, range) || !isSameObject) throw notAResult(connection.address, 'GetObject', head)
    const first = await connection.read()
    const rest = connection.takeRest()
    if (rest !== undefined) requests.pool.release(connection)
    const chunks = [...(first === undefined ? [] : [first]), ...(rest ?? [])]
    return { head, chunks, connection: rest === undefined ? connection : undefined }
  })
}

function infoOf({ key }: ObjectName, { fields }: Http1ResponseHead): ObjectInfo {
  return {
    key,
    sizeBytes: Number(fields.get('content-range')?.split('/')[1] ?? fields.get('content-length')),
    modifiedMs: parseHttpDate(fields.get('last-modified') ?? '') ?? 0,
    etag: unquotedEtag(fields.get('etag')),
    ...versionField(fields.get('x-amz-version-id')),
    ...describeHeaders(new Map(Array.from(fields, ([name, value]) => [name, decodeHeader(name, value)]))),
  }
}

type ContentSource = {
  pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void>
  cancel(): void
  /** Whether any content was read or discarded. */
  isUsed(): boolean
}

function sourceOf(download: Download, { key, etag, sizeBytes }: ObjectInfo, first: OpenResponse): ContentSource {
  const { requests, options } = download
  const { signal } = options
  const range = options.range ?? undefined
  const { signals, world } = requests.calls
  let response = first
  let offset = range?.offset ?? 0
  const end = Math.min(sizeBytes, offset + (range?.length ?? sizeBytes))
  // The ETag of a multipart upload is not the MD5 of its content.
  const md5 = range === undefined && /^[0-9a-f]{32}$/.test(etag) ? world.hasher?.('md5') : undefined
  let isCancelled = false

  const release = (): void => {
    if (response.connection !== undefined) requests.pool.release(response.connection)
    response.connection = undefined
  }
  /** Resolves with undefined if the connection has failed. */
  const readConnection = async (): Promise<Uint8Array | undefined> => {
    const { connection } = response
    const unsubscribe = signals.on(signal, () => connection?.abort(cancelled('the download', signal)))
    const chunk = await connection?.read().catch(() => undefined)
    unsubscribe()
    return chunk
  }
  const resume = async (): Promise<void> => {
    release()
    response = await open(download, { offset, length: end - offset }, etag).catch((error: unknown) => {
      if (!(error instanceof SkeinError) || error.code !== 'precondition-failed') throw error
      return refuse('precondition-failed', `${JSON.stringify(key)} was changed while it was read`, 'Read it again.')
    })
  }
  const pull: ContentSource['pull'] = async (controller) => {
    if (signal?.aborted === true) throw cancelled('the download', signal)
    if (offset === end) return controller.close()
    let chunk = response.chunks.shift() ?? (await readConnection())
    if (chunk === undefined && !isCancelled) await resume()
    if (isCancelled) return release()
    chunk ??= response.chunks.shift() ?? refuse('protocol-error', 'the server sent less than the requested range')
    offset += chunk.length
    md5?.update(chunk)
    if (offset > end) refuse('protocol-error', 'the server sent more than the requested range')
    if (offset === end) release()
    // Checked before the last bytes are delivered, because a reader that knows the size may not wait for the end.
    if (offset === end && md5 !== undefined && toHex(md5.digest()) !== etag)
      throw new SkeinError(failure('connection-lost', `${JSON.stringify(key)} was corrupted in transit`))
    // The chunk is a view of a buffer of the connection, which may hold other responses.
    return controller.enqueue(new Uint8Array(chunk))
  }
  return {
    pull: (controller) =>
      pull(controller).catch((error: unknown) => {
        release()
        throw error
      }),
    isUsed: () => isCancelled || offset > (range?.offset ?? 0),
    cancel() {
      isCancelled = true
      response.connection?.abort(cancelled('the download', undefined))
    },
  }
}
