/** A client's side of WebSockets, for tests. */
import { concatBytes, utf8 } from '../../platform/base/index.ts'

/** The bytes of a frame as clients send it, with a mask. */
export function clientFrame(opcode: number, payload: Uint8Array, first: number = 0x80): Uint8Array {
  const { length } = payload
  const size = length < 126 ? [length] : length < 65_536 ? [126, length >>> 8, length] : [127, 0, 0, 0, 0]
  if (length >= 65_536) size.push(length >>> 24, length >>> 16, length >>> 8, length)
  size[0] = (size[0] as number) | 0x80
  const mask = [0x11, 0x82, 0xf3, 0x04]
  const masked = payload.map((byte, i) => byte ^ (mask[i & 3] as number))
  return concatBytes([Uint8Array.from([first | opcode, ...size, ...mask]), masked])
}

export type ServerFrame = { readonly opcode: number; readonly payload: Uint8Array }

/** Reads the frames of a server, which have no masks. Returns those that are whole, and the rest. */
export function serverFrames(bytes: Uint8Array): {
  readonly frames: readonly ServerFrame[]
  readonly rest: Uint8Array
} {
  const frames: ServerFrame[] = []
  let at = 0
  for (;;) {
    const view = new DataView(bytes.buffer, bytes.byteOffset + at, bytes.length - at)
    const short = view.byteLength < 2 ? 0 : view.getUint8(1)
    const head = short === 127 ? 10 : short === 126 ? 4 : 2
    if (view.byteLength < head) break
    const length = short === 127 ? Number(view.getBigUint64(2)) : short === 126 ? view.getUint16(2) : short
    if (view.byteLength < head + length) break
    frames.push({ opcode: view.getUint8(0) & 0x0f, payload: bytes.slice(at + head, at + head + length) })
    at += head + length
  }
  return { frames, rest: bytes.subarray(at) }
}

/** The fields with which a page of the same server asks for a WebSocket. The key is the one of the RFC's example. */
export function upgradeFields(host: string): Readonly<Record<string, string>> {
  return {
    host,
    origin: `http://${host}`,
    upgrade: 'websocket',
    connection: 'keep-alive, Upgrade',
    'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
    'sec-websocket-version': '13',
  }
}

export function upgradeRequest(fields: Readonly<Record<string, string>>): Uint8Array {
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`)
  return utf8(`GET /console/ws HTTP/1.1\r\n${lines.join('')}\r\n`)
}
