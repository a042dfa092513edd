/**
 * A minimal HTTP/2 GET client for bounded responses such as metrics. For programs that have only a byte stream to a
 * server, such as a browser page.
 */
import { concatBytes, err, failure, ok, type Result } from '../../platform/base/index.ts'
import { encodeHeaders } from './hpack-encode.ts'
import { Http2Connection } from './http2.ts'
import { ERROR } from './http2-constants.ts'
import type { Stream } from './http2-stream.ts'

export type HttpOrigin = { readonly authority: string; readonly scheme: 'http' | 'https' }
export type HttpGet = {
  readonly path: string
  /** Maximum response size; a longer one fails the request. */
  readonly maxBytes: number
}

export interface HttpGetConnection {
  /**
   * Starts a GET, and returns a function that cancels it. Otherwise `done` is called once: with the body if the status
   * is 200, or with an error.
   */
  get(request: HttpGet, done: (response: Result<Uint8Array>) => void): () => void
  /** False once the server has sent GOAWAY or the connection has failed. */
  isUsable(): boolean
  receive(bytes: Uint8Array, nowMs: number): void
  /** Returns the next bytes to write to the socket. Call it until it returns undefined. */
  takeOutput(): Uint8Array | undefined
  /** Call when the socket has closed. */
  closed(): void
}

type OpenGet = HttpGet & {
  readonly done: (response: Result<Uint8Array>) => void
  readonly parts: Uint8Array[]
  sizeBytes: number
}

const WINDOW_BYTES = 1024 * 1024
const LIMITS = {
  maxConcurrentStreams: 100,
  maxHeaderListBytes: 16 * 1024,
  streamWindowBytes: WINDOW_BYTES,
  connectionWindowBytes: WINDOW_BYTES,
  maxOutputBytes: WINDOW_BYTES,
} as const

/** Starts an HTTP/2 connection, on which GETs can run concurrently. */
export function createHttpGetConnection({ authority, scheme }: HttpOrigin): HttpGetConnection {
  const open = new Map<Stream, OpenGet>()
  let isUsable = true
  const problem = (path: string, reason: string): Result<never> =>
    err(failure('protocol-error', `${authority}${path}: ${reason}`))
  /** Completes a request, with an error if there is a reason `why`. */
  const end = (stream: Stream, reason?: string): void => {
    const request = open.get(stream)
    if (request === undefined) return
    open.delete(stream)
    if (reason !== undefined) connection.cancel(stream, ERROR.cancel)
    request.done(reason === undefined ? ok(concatBytes(request.parts)) : problem(request.path, reason))
  }
  const failAll = (reason: string): void => {
    isUsable = false
    for (const stream of open.keys()) end(stream, reason)
  }
  const connection: Http2Connection = new Http2Connection('client', LIMITS, {
    onHead(stream, { headers }, ends) {
      const status = headers.find(([name]) => name === ':status')?.[1]
      if (status !== '200') end(stream, `the server answered with HTTP status ${status}`)
      else if (ends) end(stream)
    },
    onTrailers: (stream) => end(stream),
    onData(stream, bytes, from, to, ends) {
      const request = open.get(stream)
      if (request === undefined) return
      request.sizeBytes += to - from
      if (request.sizeBytes > request.maxBytes) return end(stream, `the answer has more than ${request.maxBytes} bytes`)
      request.parts.push(bytes.slice(from, to))
      if (ends) end(stream)
    },
    onHeadTooLarge: (stream) => end(stream, 'the headers of the answer are too large'),
    onReset: (stream, code) => end(stream, `the stream was reset with HTTP/2 error ${code}`),
    onDrained: () => undefined,
    onGoaway: () => void (isUsable = false),
    onPong: () => undefined,
  })
  return {
    get(request, done) {
      const head = encodeHeaders([
        [':method', 'GET'],
        [':scheme', scheme],
        [':path', request.path],
        [':authority', authority],
      ])
      const stream = isUsable ? connection.open(head) : undefined
      if (stream === undefined) {
        done(problem(request.path, 'the connection takes no more requests'))
        return () => undefined
      }
      open.set(stream, { ...request, done, parts: [], sizeBytes: 0 })
      connection.sender.end(stream, null)
      return () => {
        if (open.delete(stream)) connection.cancel(stream, ERROR.cancel)
      }
    },
    isUsable: () => isUsable,
    receive(bytes, nowMs) {
      connection.receive(bytes, nowMs)
      if (connection.failed !== undefined) failAll(connection.failed.message)
    },
    takeOutput: () => connection.takeOutput(),
    closed: () => failAll('the connection ended'),
  }
}
