/** Recognises the protocol of a client's connection by its first bytes. */
import { startsWith } from '../../platform/base/index.ts'
import { PREFACE } from './http2-constants.ts'

export type DetectedProtocol = 'http2' | 'http1' | 'tls' | 'unknown' | 'need-more'

/** Maximum length of an HTTP/1.1 method, with slack for future methods. */
const MAX_METHOD_BYTES = 16
const SPACE = 0x20
const TLS_HANDSHAKE = 0x16
const TLS_MAJOR_VERSION = 3

/**
 * Detects HTTP/2, HTTP/1.1 or TLS from a connection's first bytes, at most 24. 'need-more' means they are still
 * ambiguous.
 */
export function detectProtocol(bytes: Uint8Array): DetectedProtocol {
  if (startsWith(bytes, PREFACE)) return 'http2'
  if (startsWith(PREFACE, bytes)) return 'need-more'
  if (bytes[0] === TLS_HANDSHAKE) {
    if (bytes.length === 1) return 'need-more'
    return bytes[1] === TLS_MAJOR_VERSION ? 'tls' : 'unknown'
  }
  // `PRI` is reserved (RFC 9113 section 11.6), so it begins nothing but HTTP/2's preface.
  if (startsWith(bytes, PREFACE.subarray(0, 4))) return 'unknown'
  for (let i = 0; i < bytes.length && i <= MAX_METHOD_BYTES; i++) {
    const byte = bytes[i] as number
    if (byte === SPACE) return i > 0 ? 'http1' : 'unknown'
    if (byte < 0x41 || byte > 0x5a) return 'unknown'
  }
  return bytes.length <= MAX_METHOD_BYTES ? 'need-more' : 'unknown'
}
