/**
 * A sans-I/O HTTP/1.1 server with keep-alive and pipelining (RFC 9112). A request claimed by the `take` callback gets
 * its body and an asynchronous, possibly streamed response. Others are answered immediately: a short GET or HEAD body
 * is discarded; any other body is rejected and closes the connection, which prevents request smuggling.
 */
import { concatBytes, failure, fromLatin1, utf8, type Failure } from '../../platform/base/index.ts'
import type { HttpExchange, HttpReply, HttpRequest } from './grpc-types.ts'
import { Http1Body } from './http1-body.ts'
import { HeadReader, readHead, type Head } from './http1-head.ts'
import { httpReason, isBodiless } from './http-status.ts'

/**
 * The limit of output that waits for a client. A client that sends requests and does not read the answers is
 * disconnected.
 */
const MAX_OUTPUT_BYTES = 4 * 1024 * 1024
/** Output buffers of at least this size are sent as they are; smaller ones are concatenated. */
const LONG_BYTES = 65_536
/** Maximum size of a GET or HEAD request body that is discarded instead of rejected. */
const MAX_IGNORED_BYTES = 16_384
const SWITCHING = 101
const CONTINUE = utf8('HTTP/1.1 100 Continue\r\n\r\n')
const CRLF = utf8('\r\n')
const LAST_CHUNK = utf8('0\r\n\r\n')

type Accepted = Extract<Head, { status: undefined }>
/** A request that was accepted and whose answer is not complete. */
type OpenRequest = {
  readonly head: Accepted
  readonly exchange: HttpExchange
  readonly body: Http1Body
  /** The client is not, or no longer, waiting for `100 Continue`. */
  hasRequest: boolean
  /** The response has a Content-Length, so it is not chunked. */
  hasLength: boolean
}

/** The server side of one HTTP/1.1 connection. */
export class Http1Server {
  /** Close the connection after flushing the output: the request was malformed, or the client asked for it. */
  finished = false
  failed: Failure | undefined
  /** The last response was `101 Switching Protocols`, so further input belongs to another protocol. */
  isUpgraded = false
  private readonly answer: (request: HttpRequest) => HttpReply
  private readonly take: (request: HttpRequest) => HttpExchange | undefined
  private readonly heads = new HeadReader()
  private output: Uint8Array[] = []
  private outputBytes = 0
  private open: OpenRequest | undefined
  /** Pipelined input, held until the previous response is complete and its output taken. */
  private held: Uint8Array[] = []
  private mustRest = false

  /** `answer` handles requests without a body. `take` may claim a request by returning its body handler. */
  constructor(
    response: (request: HttpRequest) => HttpReply,
    take: (request: HttpRequest) => HttpExchange | undefined = () => undefined,
  ) {
    this.answer = response
    this.take = take
  }

  /** Whether pipelined requests are waiting, in which case the caller should stop reading. */
  get isHolding(): boolean {
    return this.held.length > 0
  }

  /** A response has just completed, and the next pipelined request waits until `proceed` is called. */
  get isResting(): boolean {
    return this.mustRest
  }

  /** Whether a request is partly received, so that the rest of it should arrive soon. */
  get isMidRequest(): boolean {
    const { heads, open } = this
    return !heads.isEmpty || (open !== undefined && !open.body.isWhole && !open.exchange.isOpenEnded)
  }

  /** Whether an asynchronously handled request still awaits the end of its response. */
  get isAnswering(): boolean {
    return this.open !== undefined
  }

  /** Bytes of output not yet returned by `takeOutput`. */
  get waitingBytes(): number {
    return this.outputBytes
  }

  receive(bytes: Uint8Array): void {
    let at = 0
    while (at < bytes.length && !this.finished) {
      if (this.open !== undefined && !this.open.body.isWhole) at = this.receiveBody(this.open, bytes, at)
      else if (this.open === undefined && !this.mustRest && !this.isUpgraded) at = this.receiveHead(bytes, at)
      else {
        this.held.push(bytes.subarray(at))
        return
      }
    }
    if (this.finished || this.heads.isEmpty) this.heads.clear()
  }

  /**
   * Returns the next bytes to send. Call it until it returns undefined. Short pieces are joined, and long ones are
   * not copied.
   */
  takeOutput(): Uint8Array | undefined {
    const { output } = this
    const [first] = output
    if (first === undefined) return undefined
    const long = output.findIndex(({ length }) => length >= LONG_BYTES)
    const taken = output.splice(0, long < 0 ? output.length : Math.max(1, long))
    const bytes = taken.length === 1 ? first : concatBytes(taken)
    this.outputBytes -= bytes.length
    return bytes
  }

  /** Sends the whole response to the request that is being handled asynchronously. */
  reply(reply: HttpReply): void {
    const { open } = this
    if (open === undefined) return
    // Close the connection if the client never got `100 Continue`: it may mistake the next response for part of this
    // one.
    const mustClose = open.head.close || !open.body.isWhole || !open.hasRequest
    this.respond(reply, open.head.request.method === 'HEAD', mustClose)
    this.complete(open)
  }

  /** Sends `100 Continue` if the client is waiting for it. */
  sendContinue(): void {
    if (this.open === undefined || this.open.hasRequest) return
    this.open.hasRequest = true
    this.push(CONTINUE)
  }

  /** Starts a streamed response; write its body with `write` and `end`. `lengthBytes` sets Content-Length. */
  begin(reply: Omit<HttpReply, 'body'>): void {
    if (this.open === undefined) return undefined
    const { takesChunks, close } = this.open.head
    this.open.hasLength = reply.lengthBytes !== undefined
    if (this.open.hasLength) return this.push(encodeHead(reply, `content-length: ${reply.lengthBytes}`, close))
    // Without chunked encoding or Content-Length, only closing the connection can mark the end of the response.
    return this.push(encodeHead(reply, takesChunks ? 'transfer-encoding: chunked' : undefined, close || !takesChunks))
  }

  write(bytes: Uint8Array): void {
    if (this.open === undefined || bytes.length === 0) return
    const isInChunks = this.open.head.takesChunks && !this.open.hasLength
    if (isInChunks) this.push(utf8(`${bytes.length.toString(16)}\r\n`))
    this.push(bytes)
    if (isInChunks) this.push(CRLF)
  }

  end(): void {
    if (this.open === undefined) return
    const { head, hasLength } = this.open
    if (head.takesChunks && !hasLength) this.push(LAST_CHUNK)
    if (head.close || !(head.takesChunks || hasLength)) this.finished = true
    this.complete(this.open)
  }

  /** Handles requests that arrived while an earlier one was being answered. Call it after the output was taken. */
  proceed(): void {
    if (this.output.length > 0) return
    this.mustRest = false
    if (this.held.length > 0 && this.open === undefined) this.receive(this.takeRest())
  }

  /** Returns the input after the last request. After an upgrade it belongs to the new protocol. */
  takeRest(): Uint8Array {
    const rest = concatBytes(this.held)
    this.held = []
    return rest
  }

  private receiveHead(bytes: Uint8Array, at: number): number {
    const { next, head } = this.heads.take(bytes, at)
    if (next === -1) this.refuse(431, 'the head of a request has more than 16384 bytes')
    else if (head !== undefined) this.onHead(readHead(head))
    return next === -1 ? bytes.length : next
  }

  private receiveBody({ body, exchange }: OpenRequest, bytes: Uint8Array, at: number): number {
    const next = body.take(bytes, at)
    if (next !== -1) return next
    this.open = undefined
    exchange.onCancel()
    this.refuse(400, 'the body is malformed')
    return bytes.length
  }

  private onHead(head: Head): void {
    if (head.status !== undefined) return this.refuse(head.status, head.why)
    const { request, body, close } = head
    // Without valid framing, the end of the request is unknown.
    if (body === undefined) return this.refuse(400, 'content-length or transfer-encoding is malformed')
    const exchange = this.take(request)
    if (exchange !== undefined) return this.accept(head, body, exchange)
    if (typeof body === 'number' && body > 0 && body <= MAX_IGNORED_BYTES && /^(?:GET|HEAD)$/.test(request.method))
      return this.accept(head, body, this.ignoringBody(request))
    if (body !== 0) return this.refuse(413, 'this path accepts no request body. S3 uploads must be signed requests')
    if (request.fields.has('expect')) return this.refuse(417, 'this path does not support the Expect header')
    this.respond(this.answer(request), request.method === 'HEAD', close)
    if (this.outputBytes <= MAX_OUTPUT_BYTES || this.finished) return undefined
    this.failed = failure('protocol-error', 'HTTP/1.1: the client sends requests and does not read the responses')
    this.finished = true
    return undefined
  }

  private accept(head: Accepted, framing: number | 'chunked', exchange: HttpExchange): void {
    const body = new Http1Body(framing, exchange)
    // The AWS CLI waits for `100 Continue` even with an empty body.
    const isWaiting = head.request.fields.get('expect')?.toLowerCase() === '100-continue'
    this.open = { head, exchange, body, hasRequest: !isWaiting, hasLength: false }
    if (exchange.expectsContinue !== true) this.sendContinue()
    body.begin()
  }

  /**
   * Some clients send a body with every GET. It must be read, because its bytes would otherwise be taken for the next
   * request.
   */
  private ignoringBody(request: HttpRequest): HttpExchange {
    return {
      isOpenEnded: false,
      onBody() {},
      onBodyEnd: () => this.reply(this.answer(request)),
      onCancel() {},
      onWritable() {},
    }
  }

  private refuse(status: number, reason: string): void {
    this.failed = failure('protocol-error', `HTTP/1.1: ${reason}`)
    this.respond({ status, contentType: 'text/plain', body: utf8(`${reason}\n`) }, false, true)
  }

  private respond(reply: HttpReply, isHead: boolean, close: boolean): void {
    this.isUpgraded = reply.status === SWITCHING
    const hasBody = !isBodiless(reply.status)
    const length = hasBody ? `content-length: ${reply.lengthBytes ?? reply.body.length}` : undefined
    this.push(encodeHead(reply, length, close))
    if (hasBody && !isHead) this.push(reply.body)
    if (close) this.finished = true
  }

  /**
   * Completes the response. If the request body is unfinished, the connection must close: its remainder would be parsed
   * as the next request.
   */
  private complete({ body }: OpenRequest): void {
    if (!body.isWhole) this.finished = true
    this.open = undefined
    this.mustRest = true
  }

  private push(bytes: Uint8Array): void {
    this.output.push(bytes)
    this.outputBytes += bytes.length
  }
}

/** Encodes the status line and headers. `length` is the Content-Length or Transfer-Encoding header line. */
function encodeHead(reply: Omit<HttpReply, 'body'>, length: string | undefined, close: boolean): Uint8Array {
  const lines = [`HTTP/1.1 ${reply.status} ${httpReason(reply.status)}`]
  if (reply.contentType !== '') lines.push(`content-type: ${reply.contentType}`)
  if (length !== undefined) lines.push(length)
  if (reply.allow !== undefined) lines.push(`allow: ${reply.allow}`)
  for (const [name, value] of reply.fields ?? []) lines.push(`${name}: ${value}`)
  if (close) lines.push('connection: close')
  return fromLatin1(`${lines.join('\r\n')}\r\n\r\n`)
}
