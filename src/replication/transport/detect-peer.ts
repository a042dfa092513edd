/**
 * Detects peer connections on the port shared with clients. Their first byte is NUL, which starts no text protocol and
 * no TLS.
 */
import { startsWith } from '../../platform/base/index.ts'

/** First bytes of a peer connection: NUL, "skein", CR, LF. The CRLF reveals line-ending translation in transit. */
export const MAGIC: Uint8Array = Uint8Array.of(0, 0x73, 0x6b, 0x65, 0x69, 0x6e, 13, 10)

/** Whether a connection's first bytes are those of a peer. Returns 'need-more' only for a proper prefix of `MAGIC`. */
export function detectPeer(bytes: Uint8Array): 'yes' | 'no' | 'need-more' {
  if (startsWith(bytes, MAGIC)) return 'yes'
  return startsWith(MAGIC, bytes) ? 'need-more' : 'no'
}
