/**
 * A sans-I/O WebSocket server (RFC 6455). It carries a byte stream, so message boundaries are ignored and payloads are
 * passed on unbuffered. No extensions or subprotocols.
 */
import { sha1 } from '@noble/hashes/legacy.js'
import { EMPTY, toBase64, utf8 } from '../../platform/base/index.ts'
import type { HttpReply, HttpRequest } from './grpc-types.ts'

/** WebSocket close codes (RFC 6455 section 7.4.1). */
export const CLOSE = { normal: 1000, goingAway: 1001, protocolError: 1002, unsupported: 1003, tooBig: 1009 } as const

/** A protocol violation by the client. `code` is one of `CLOSE`. */
export type WebSocketViolation = { readonly code: number; readonly why: string }

export interface WebSocketHandlers {
  /** Payload bytes from the client. The receiver may keep the array. */
  onBytes(bytes: Uint8Array): void
  /** The client sent a ping. Reply with `pongFrame` and the same bytes; only the latest ping needs a reply. */
  onPing(bytes: Uint8Array): void
  /** The client closed the WebSocket or violated the protocol. No further events follow. */
  onEnd(problem: WebSocketViolation | undefined): void
}

const OPCODE = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const
const FIN = 0x80
const RESERVED = 0x70
const MASKED = 0x80
const MAX_CONTROL_BYTES = 125
/** The largest WebSocket frame accepted. Skein's clients never send larger ones. */
const MAX_FRAME_BYTES = 64 * 1024 * 1024
const MAX_HEADER_BYTES = 14
const ACCEPT_SUFFIX = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'

/** Answers a WebSocket upgrade request. Status 101 means success. */
export function acceptWebSocket({ method, fields }: HttpRequest): HttpReply {
  const has = (field: string, word: string): boolean =>
    (fields.get(field) ?? '')
      .toLowerCase()
      .split(',')
      .some((token) => token.trim() === word)
  const refuse = (status: number, reason: string, more: HttpReply['fields'] = []): HttpReply => ({
    status,
    contentType: 'text/plain; charset=utf-8',
    body: utf8(`${reason}\n`),
    fields: more,
  })
  if (!has('upgrade', 'websocket') || !has('connection', 'upgrade'))
    return refuse(426, 'This address is for WebSockets.', [
      ['upgrade', 'websocket'],
      ['connection', 'upgrade'],
    ])
  const key = fields.get('sec-websocket-key') ?? ''
  if (method !== 'GET' || !/^[A-Za-z\d+/]{21}[AQgw]==$/.test(key))
    return refuse(400, 'The request for a WebSocket is malformed.')
  if (fields.get('sec-websocket-version') !== '13')
    return refuse(426, 'This server supports only WebSocket version 13.', [['sec-websocket-version', '13']])
  return {
    status: 101,
    contentType: '',
    body: EMPTY,
    fields: [
      ['upgrade', 'websocket'],
      ['connection', 'upgrade'],
      ['sec-websocket-accept', toBase64(sha1(utf8(key + ACCEPT_SUFFIX)))],
    ],
  }
}

/** Incrementally parses a client's WebSocket frames. */
export class WebSocketReader {
  readonly #handlers: WebSocketHandlers
  readonly #header: Uint8Array = new Uint8Array(MAX_HEADER_BYTES)
  #headerUsed = 0
  /** Payload bytes of the current frame: still missing, and already read. */
  #left = 0
  #read = 0
  #opcode: number = OPCODE.binary
  /** Whether a fragmented WebSocket message still awaits its final frame. */
  #isMidMessage = false
  #control: Uint8Array = EMPTY
  #hasEnded = false

  constructor(handlers: WebSocketHandlers) {
    this.#handlers = handlers
  }

  /** Parses WebSocket frames from socket input. Payloads are unmasked in place, so the caller must own `bytes`. */
  receive(bytes: Uint8Array): void {
    let at = 0
    while (at < bytes.length && !this.#hasEnded) {
      if (this.#left === 0) {
        this.#header[this.#headerUsed++] = bytes[at++] as number
        if (this.#headerUsed === this.#headerLength()) this.#begin()
        continue
      }
      const part = bytes.subarray(at, at + this.#left)
      at += part.length
      this.#take(part)
    }
  }

  /** The length of the current frame's header, which its first two bytes determine. */
  #headerLength(): number {
    if (this.#headerUsed < 2) return 2
    const second = this.#header[1] as number
    const length = second & 0x7f
    return 2 + (length === 127 ? 8 : length === 126 ? 2 : 0) + (second & MASKED ? 4 : 0)
  }

  #begin(): void {
    const problem = this.#problemOfHeader()
    if (problem !== undefined) return this.#end(problem)
    const first = this.#header[0] as number
    this.#opcode = first & 0x0f
    const isControl = this.#opcode >= OPCODE.close
    if (!isControl) this.#isMidMessage = (first & FIN) === 0
    this.#left = this.#length()
    this.#read = 0
    this.#control = isControl ? new Uint8Array(this.#left) : EMPTY
    if (this.#left === 0) this.#finish()
    return undefined
  }

  #length(): number {
    const view = new DataView(this.#header.buffer)
    const short = view.getUint8(1) & 0x7f
    if (short < 126) return short
    return short === 126 ? view.getUint16(2) : view.getUint32(2) * 2 ** 32 + view.getUint32(6)
  }

  #problemOfHeader(): WebSocketViolation | undefined {
    const [first = 0, second = 0] = this.#header
    const opcode = first & 0x0f
    const wrong = (reason: string): WebSocketViolation => ({ code: CLOSE.protocolError, why: reason })
    if ((first & RESERVED) !== 0) return wrong('it uses an extension that was not agreed on')
    if ((second & MASKED) === 0) return wrong('its frames have no mask')
    const coded = second & 0x7f
    if ((coded === 126 && this.#length() < 126) || (coded === 127 && this.#length() < 65_536))
      return wrong('the length of a frame is written too long')
    if (opcode >= OPCODE.close) {
      if (opcode > OPCODE.pong) return wrong('it sends an unknown kind of frame')
      const isWhole = (first & FIN) !== 0 && this.#length() <= MAX_CONTROL_BYTES
      return isWhole ? undefined : wrong('a control frame is too long or in parts')
    }
    if (opcode === OPCODE.text) return { code: CLOSE.unsupported, why: 'it sends text, and only bytes are accepted' }
    if (opcode > OPCODE.binary) return wrong('it sends an unknown kind of frame')
    if ((opcode === OPCODE.continuation) !== this.#isMidMessage) return wrong('the parts of a message are out of order')
    if (this.#length() > MAX_FRAME_BYTES)
      return { code: CLOSE.tooBig, why: `a frame has more than ${MAX_FRAME_BYTES} bytes` }
    return undefined
  }

  #take(part: Uint8Array): void {
    const mask = this.#headerUsed - 4
    for (let i = 0; i < part.length; i++)
      part[i] = (part[i] as number) ^ (this.#header[mask + ((this.#read + i) & 3)] as number)
    if (this.#opcode >= OPCODE.close) this.#control.set(part, this.#read)
    else this.#handlers.onBytes(part)
    this.#read += part.length
    this.#left -= part.length
    if (this.#left === 0) this.#finish()
  }

  #finish(): void {
    this.#headerUsed = 0
    if (this.#opcode === OPCODE.ping) this.#handlers.onPing(this.#control)
    if (this.#opcode === OPCODE.close) this.#end(undefined)
  }

  #end(problem: WebSocketViolation | undefined): void {
    this.#hasEnded = true
    this.#handlers.onEnd(problem)
  }
}

/** The header of a binary message that has `length` bytes. */
export function messageHeader(length: number): Uint8Array {
  return header(OPCODE.binary, length)
}

export function pongFrame(bytes: Uint8Array): Uint8Array {
  return withHeader(OPCODE.pong, bytes)
}

/** Builds a close frame. `why` is truncated to fit. */
export function closeFrame(code: number, reason = ''): Uint8Array {
  return withHeader(OPCODE.close, Uint8Array.of(code >>> 8, code, ...utf8(reason).subarray(0, MAX_CONTROL_BYTES - 2)))
}

function withHeader(opcode: number, bytes: Uint8Array): Uint8Array {
  const frame = new Uint8Array(2 + bytes.length)
  frame.set(header(opcode, bytes.length))
  frame.set(bytes, 2)
  return frame
}

function header(opcode: number, length: number): Uint8Array {
  if (length <= MAX_CONTROL_BYTES) return Uint8Array.of(FIN | opcode, length)
  if (length < 65_536) return Uint8Array.of(FIN | opcode, 126, length >>> 8, length)
  const bytes = new Uint8Array(10)
  bytes.set([FIN | opcode, 127])
  new DataView(bytes.buffer).setBigUint64(2, BigInt(length))
  return bytes
}
