/**
 * A minimal HTTP/2 GET client for bounded responses such as metrics. For programs that have only a byte stream to a
 * server, such as a browser page.
 */
import type { Result } from '../../platform/base/index.ts'
import { concatBytes, err, failure, ok } from '../../platform/base/index.ts'
import { encodeHeaders } from './hpack-encode.ts'
import { Http2Connection } from './http2.ts'

export type HttpGet = {
  readonly path: string
  readonly authority: string
  readonly scheme: 'http' | 'https'
  /** Maximum response size; a longer one fails the request. */
  readonly maxBytes: number
}

export interface HttpGetConnection {
  receive(bytes: Uint8Array, nowMs: number): void
  /** Returns the next bytes to write to the socket. Call it until it returns undefined. */
  takeOutput(): Uint8Array | undefined
  /** Call when the socket has closed. */
  closed(): void
}

const WINDOW_BYTES = 1024 * 1024
const MAX_HEADER_BYTES = 16 * 1024

/** Starts an HTTP/2 GET. Calls `done` once: with the body if the status is 200, otherwise with an error. */
export function createHttpGet(request: HttpGet, done: (answer: Result<Uint8Array>) => void): HttpGetConnection {
  const { path, authority, scheme, maxBytes } = request
  const parts: Uint8Array[] = []
  let sizeBytes = 0
  let isOver = false
  const end = (answer: Result<Uint8Array>): void => {
    if (isOver) return
    isOver = true
    done(answer)
  }
  const fail = (why: string): void => end(err(failure('protocol-error', `${authority}${path}: ${why}`)))
  const connection = new Http2Connection(
    'client',
    {
      maxConcurrentStreams: 1,
      maxHeaderListBytes: MAX_HEADER_BYTES,
      streamWindowBytes: WINDOW_BYTES,
      connectionWindowBytes: WINDOW_BYTES,
      maxOutputBytes: WINDOW_BYTES,
    },
    {
      onHead(_, { headers }, ends) {
        const status = headers.find(([name]) => name === ':status')?.[1]
        if (status !== '200') fail(`the server answered with HTTP status ${status}`)
        else if (ends) end(ok(concatBytes([])))
      },
      onTrailers: () => end(ok(concatBytes(parts))),
      onData(_, bytes, from, to, ends) {
        if (isOver) return
        sizeBytes += to - from
        if (sizeBytes > maxBytes) return fail(`the answer has more than ${maxBytes} bytes`)
        parts.push(bytes.slice(from, to))
        if (ends) end(ok(concatBytes(parts)))
      },
      onHeadTooLarge: () => fail('the headers of the answer are too large'),
      onReset: (_, code) => fail(`the stream was reset with HTTP/2 error ${code}`),
      onDrained: () => undefined,
      onGoaway: () => undefined,
      onPong: () => undefined,
    },
  )
  const head = encodeHeaders([
    [':method', 'GET'],
    [':scheme', scheme],
    [':path', path],
    [':authority', authority],
  ])
  const stream = connection.open(head)
  if (stream !== undefined) connection.sender.end(stream, null)
  return {
    receive(bytes, nowMs) {
      connection.receive(bytes, nowMs)
      if (connection.failed !== undefined) fail(connection.failed.message)
    },
    takeOutput: () => connection.takeOutput(),
    closed: () => fail('the connection ended'),
  }
}
