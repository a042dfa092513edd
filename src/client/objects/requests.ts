/**
 * Sends the requests of `client.bucket`, with retries and failover. For a transfer, the client has the chosen server
 * presign an S3 request for its user, and sends that to the same server. So the client's clock does not matter, and no
 * access key exists. Servers check the user's permission when they read or commit the object.
 *
 * S3 has no sessions, so a PutObject that may have committed is never repeated: it could overwrite a later write, and a
 * condition does not prevent that, since a deletion or the old content makes it true again. Further attempts are probes,
 * which write nothing, and succeed only if the first attempt wrote the current object. Otherwise the outcome is unknown.
 */
import {
  concatBytes,
  failure,
  fromLatin1,
  jitteredBackoffMs,
  messageOf,
  SkeinError,
  text,
  toHex,
  utf8,
} from '../../platform/base/index.ts'
import type { Address, TlsOptions, World } from '../../platform/world/index.ts'
import type { Http1ResponseHead } from '../../protocol/http/index.ts'
import { OBJECT_PATHS, PRESIGN_REQUEST, PRESIGN_RESPONSE } from '../../protocol/wire/index.ts'
import { cancelled, CLOSED, type Call, type CallOptions, type Calls } from '../rpc/index.ts'
import { untilAborted } from './cancellation.ts'
import { elementText, errorOfResponse, errorOfRpc } from './errors.ts'
import { createHttpPool, type HttpConnection, type HttpPool } from './http-connection.ts'
import { EMPTY_MD5, hasMd5Etag, isResultOf, notAResult } from './responses.ts'
import { Slots } from './slots.ts'

/** Further requests wait, so that a burst of calls cannot exhaust the servers' connections. */
const MAX_CONCURRENT_REQUESTS = 64
const BACKOFF = { firstMs: 50, longestMs: 1_000 } as const
/** A server responds within 15 s, unless it has to replicate the content again. */
const MAX_SILENCE_MS = 60_000
/** A server also finds no content if that has just been moved or overwritten, so one report is no proof. */
const DAMAGE_REPORTS = 5
const MAX_XML_BYTES = 4_194_304
/** Servers presign an upload for one `Origin`. No web page can have this one. */
const ORIGIN = 'skein://client'

/** No object has this ETag. */
const IMPOSSIBLE_ETAG = '"probe"'

const METHODS = {
  GetObject: 'GET',
  PutObject: 'PUT',
  CreateMultipartUpload: 'POST',
  UploadPart: 'PUT',
  CompleteMultipartUpload: 'POST',
  AbortMultipartUpload: 'DELETE',
} as const

export type ObjectName = { readonly bucket: string; readonly key: string }

/** A request body that can be sent more than once. */
export type ReplayableBody = {
  readonly sizeBytes: number
  readonly chunks: () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

export type ObjectRequest = ObjectName & {
  readonly operation: keyof typeof METHODS
  readonly uploadId?: string
  readonly partNumber?: number
  /** By lower-case name, with Latin-1 values. */
  readonly headers?: ReadonlyMap<string, string>
  readonly body?: ReplayableBody
}

/** Reads a successful response, and releases its connection unless it rejects. If it does, the request is retried. */
export type ReadResponse<T> = (head: Http1ResponseHead, connection: HttpConnection) => Promise<T>

export type ObjectRequests = {
  readonly calls: Calls
  readonly closed: AbortSignal
  readonly pool: HttpPool
  readonly requestSlots: Slots
  /** For the uploads that buffer a stream. These are apart, because that stream may be a download that must resume. */
  readonly streamSlots: Slots
  /** The streams that `put` has taken. */
  readonly usedStreams: WeakSet<object>
}

export function createObjectRequests(calls: Calls, tls: TlsOptions | undefined, closed: AbortSignal): ObjectRequests {
  const pool = createHttpPool(calls.world, tls)
  calls.signals.on(closed, () => pool.abortAll(new SkeinError(CLOSED)))
  const requestSlots = new Slots({ calls, closed }, MAX_CONCURRENT_REQUESTS)
  const streamSlots = new Slots({ calls, closed }, MAX_CONCURRENT_REQUESTS)
  return { calls, closed, pool, requestSlots, streamSlots, usedStreams: new WeakSet() }
}

async function backOff(requests: ObjectRequests, options: CallOptions, pauseMs: number): Promise<void> {
  let resume = (): void => {}
  const timer = requests.calls.world.clock.setTimer(pauseMs, () => resume())
  await untilAborted(requests, options, new Promise<void>((resolve) => (resume = resolve))).finally(() =>
    timer.cancel(),
  )
}

const pauseMsOf = ({ random }: World, failures: number): number =>
  jitteredBackoffMs(BACKOFF, failures, random.fraction())

/** A full disk waits for an operator, so it fails once every server has been tried, as it does for keys. */
const isTransient = ({ code, retryable }: SkeinError): boolean => retryable && code !== 'disk-full'

/** Returns a `Call` for the object RPCs of a bucket. Like a transfer, it outlasts an election. */
export function patientCall(requests: ObjectRequests, bucket: string): Call {
  const { call, world, deadlineOf } = requests.calls
  return async (rpc, options = {}) => {
    const deadlineMs = deadlineOf(options)
    for (let failures = 0; ; failures++) {
      try {
        return await call(rpc, { ...options, timeoutMs: deadlineMs - world.clock.monotonicMs() })
      } catch (error) {
        const pauseMs = pauseMsOf(world, failures)
        const hasTime = world.clock.monotonicMs() + 2 * pauseMs < deadlineMs
        if (!(error instanceof SkeinError && isTransient(error) && hasTime)) throw errorOfRpc(bucket, error)
        await backOff(requests, options, pauseMs)
      }
    }
  }
}

/** One request, over all its attempts. */
type Transfer = {
  readonly requests: ObjectRequests
  readonly request: ObjectRequest
  readonly options: CallOptions
  /** How long a server may be silent before the next one is tried. */
  readonly silenceMs: number
  /** Time spent sending the body postpones it. */
  deadlineMs: number
  /** Whether the current attempt may commit the object. */
  isCommitting: boolean
  /** Whether an earlier attempt may have committed it. */
  mayHaveCommitted: boolean
}

/** Sends an S3 request. Rejects with a `SkeinError`, or with what the body's source has thrown. */
export async function send<T>(
  requests: ObjectRequests,
  request: ObjectRequest,
  options: CallOptions,
  read: ReadResponse<T>,
): Promise<T> {
  const { requestSlots, calls } = requests
  await requestSlots.acquire(options)
  try {
    const deadlineMs = calls.deadlineOf(options)
    const timeoutMs = deadlineMs - calls.world.clock.monotonicMs()
    const silenceMs = Math.min(MAX_SILENCE_MS, timeoutMs / Math.min(3, calls.connections.length))
    const transfer = { requests, request, options, silenceMs, deadlineMs, isCommitting: false, mayHaveCommitted: false }
    return await sendWithRetries(transfer, read)
  } finally {
    requestSlots.release()
  }
}

async function sendWithRetries<T>(transfer: Transfer, read: ReadResponse<T>): Promise<T> {
  const { requests, request, options } = transfer
  const { world, balancer, connections, resendWrites } = requests.calls
  const tried = new Set<number>()
  /** Servers that are too old or have a full disk. */
  const refusing = new Set<number>()
  let damageReports = 0
  try {
    for (let failures = 0; ; failures++) {
      if (new Set([...tried, ...refusing]).size === connections.length) tried.clear()
      const server = balancer.pick(new Set([...tried, ...refusing])) ?? 0
      tried.add(server)
      transfer.isCommitting = false
      try {
        return await attempt(transfer, connections[server]?.address ?? '', read)
      } catch (error) {
        transfer.mayHaveCommitted ||= transfer.isCommitting
        if (!isOfServer(error)) throw error
        const isSilent = error.code === 'timed-out'
        if (isSilent || error.code === 'unreachable') balancer.failed(server)
        if (isProbe(transfer) && !resendWrites) throw error
        const isRefusing = error.code === 'unimplemented' || error.code === 'disk-full'
        if (isRefusing && refusing.add(server).size < connections.length) continue
        const pauseMs = pauseMsOf(world, failures)
        const isUnconfirmed = error.code === 'object-damaged' && ++damageReports < DAMAGE_REPORTS
        const mayRetry = isTransient(error) || isSilent || isUnconfirmed
        if (!mayRetry || world.clock.monotonicMs() + pauseMs >= transfer.deadlineMs) throw error
        await backOff(requests, options, pauseMs)
      }
    }
  } catch (error) {
    if (transfer.mayHaveCommitted) throw unknownOutcome(request, error)
    if (!isOfServer(error)) throw error
    // For a write, `timed-out` would mean that the outcome is unknown.
    throw error.code === 'timed-out' ? new SkeinError(failure('unreachable', error.message)) : error
  }
}

/** A repeated CompleteMultipartUpload needs none: it has no effect, however late it arrives. */
const isProbe = ({ request, mayHaveCommitted }: Transfer): boolean =>
  mayHaveCommitted && request.operation === 'PutObject'

const isOfServer = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.details['party'] !== 'source'

function unknownOutcome({ key }: ObjectName, cause: unknown): SkeinError {
  const message = `the object ${JSON.stringify(key)} may or may not have been stored: ${messageOf(cause)}`
  return new SkeinError({ ...failure('outcome-unknown', message), hint: 'Read the object to find out.' }, { cause })
}

async function attempt<T>(transfer: Transfer, address: Address, read: ReadResponse<T>): Promise<T> {
  const { requests, request, options, silenceMs } = transfer
  const { operation, body } = request
  const { pool, calls } = requests
  const path = await untilAborted(requests, options, presign(transfer, address))
  const fields = new Map([['host', address], ...(request.headers ?? [])])
  if (METHODS[operation] !== 'GET') fields.set('origin', ORIGIN)
  if (METHODS[operation] !== 'GET') fields.set('content-length', String(body?.sizeBytes ?? 0))
  if (isProbe(transfer)) {
    // A server that finds the request's invocation id on the current object ignores the condition.
    fields.set('if-match', IMPOSSIBLE_ETAG)
    fields.delete('if-none-match')
  }
  const hasBody = body !== undefined && body.sizeBytes > 0
  // Before `100 Continue`, the server reads the object's metadata. So a server without a quorum never gets the body.
  if (hasBody) fields.set('expect', '100-continue')
  const commits = operation === 'PutObject' || operation === 'CompleteMultipartUpload'

  // `untilAborted` has seen neither signal, but one may have aborted since.
  if (requests.closed.aborted) throw new SkeinError(CLOSED)
  if (options.signal?.aborted === true) throw cancelled('the call', options.signal)
  const connection = pool.take(address, silenceMs)
  const unsubscribe = calls.signals.on(options.signal, () => connection.abort(cancelled('the call', options.signal)))
  try {
    await connection.begin({ method: METHODS[operation], path, fields }, silenceMs)
    const sent = hasBody ? await sendBody(transfer, connection, body) : { isWhole: true, md5: EMPTY_MD5 }
    transfer.isCommitting = commits && sent.isWhole
    const leftMs = Math.min(MAX_SILENCE_MS, transfer.deadlineMs - calls.world.clock.monotonicMs())
    const mustWait = transfer.isCommitting && operation === 'PutObject'
    const head = await connection.response(mustWait ? Math.max(silenceMs, leftMs) : silenceMs)
    if (head.status >= 300) {
      const xml = await readText(connection)
      // A proxy's error does not say what the server has done.
      const isRefusal = elementText(xml, 'Code') !== undefined && (head.status < 500 || head.status === 507)
      if (isRefusal) transfer.isCommitting = false
      throw errorOfResponse(request, head, xml)
    }
    if (!sent.isWhole) throw notAResult(address, operation, head)
    const isComparable = METHODS[operation] === 'PUT' && sent.md5 !== undefined && hasMd5Etag(head)
    if (isComparable && head.fields.get('etag') !== `"${sent.md5}"`)
      throw new SkeinError(failure('connection-lost', `the upload to ${address} was corrupted in transit`))
    return await read(head, connection)
  } catch (error) {
    pool.release(connection)
    throw error
  } finally {
    unsubscribe()
  }
}

async function presign({ requests, request, options, silenceMs }: Transfer, host: Address): Promise<string> {
  const { bucket, key, operation, uploadId = '', partNumber = 0, headers = [] } = request
  const metadata = Array.from(headers).flatMap(([name, value]) =>
    name.startsWith('x-amz-meta-') ? [{ name, value: fromLatin1(value) }] : [],
  )
  const isDownload = operation === 'GetObject'
  const isPlain = isDownload || (operation === 'PutObject' && metadata.length === 0)
  const message = PRESIGN_REQUEST.encode({
    bucket,
    key: utf8(key),
    host,
    ...(isDownload ? { uploadOrigin: '', isInline: true } : { uploadOrigin: ORIGIN }),
    ...(!isPlain && { upload: { operation, uploadId, partNumber, metadata } }),
  })
  const rpc = { path: OBJECT_PATHS.address, message, writes: false, isPinned: true, decode: PRESIGN_RESPONSE.decode }
  const callOptions = { timeoutMs: silenceMs, ...(options.signal && { signal: options.signal }) }
  const presigned = await requests.calls.callAt(host, rpc, callOptions).catch((error: unknown) => {
    throw errorOfRpc(bucket, error)
  })
  return presigned.path
}

/** Sends the body unless the server responds first. `md5` is undefined if the World has no native hasher. */
async function sendBody(
  transfer: Transfer,
  connection: HttpConnection,
  { sizeBytes, chunks }: ReplayableBody,
): Promise<{ readonly isWhole: boolean; readonly md5: string | undefined }> {
  const { clock, hasher } = transfer.requests.calls.world
  const md5 = hasher?.('md5')
  const refused = { isWhole: false, md5: undefined }
  if (!(await connection.isWritable())) return refused
  let progressMs = clock.monotonicMs()
  let sentBytes = 0
  // The last chunk commits the object, so it waits until the source has ended at the announced size.
  let lastChunk: Uint8Array | undefined
  for await (const chunk of chunks()) {
    if (chunk.length === 0) continue
    sentBytes += chunk.length
    if (sentBytes > sizeBytes) break
    md5?.update(chunk)
    if (!(await connection.isWritable())) return refused
    if (sentBytes === sizeBytes) lastChunk = chunk
    else connection.write(chunk)
    transfer.deadlineMs += clock.monotonicMs() - progressMs
    progressMs = clock.monotonicMs()
  }
  if (sentBytes !== sizeBytes || lastChunk === undefined) throw wrongSize(sizeBytes)
  connection.write(lastChunk)
  return { isWhole: true, md5: md5 && toHex(md5.digest()) }
}

export function wrongSize(sizeBytes: number): SkeinError {
  const refusal = failure('invalid-request', `the content no longer has its size of ${sizeBytes} bytes`)
  return new SkeinError({ ...refusal, hint: 'If the Blob reports a wrong size, pass its stream instead.' })
}

/** Sends a request whose response is an XML document or empty. */
export function sendForXml(
  requests: ObjectRequests,
  request: ObjectRequest,
  options: CallOptions,
): Promise<{ readonly fields: ReadonlyMap<string, string>; readonly xml: string }> {
  return send(requests, request, options, async (head, connection) => {
    const xml = await readText(connection)
    if (!isResultOf(request.operation, head, xml)) throw notAResult(connection.address, request.operation, head)
    requests.pool.release(connection)
    return { fields: head.fields, xml }
  })
}

async function readText(connection: HttpConnection): Promise<string> {
  const chunks: Uint8Array[] = []
  for (let sizeBytes = 0; sizeBytes < MAX_XML_BYTES;) {
    const chunk = await connection.read()
    if (chunk === undefined) break
    chunks.push(chunk)
    sizeBytes += chunk.length
  }
  return text(concatBytes(chunks))
}
