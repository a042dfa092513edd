/** Reads the key of encrypted backups, in the forms in which tools and editors save 32 random bytes. */
import { isUtf8 } from 'node:buffer'
import { documentText, hexKeyOfFile, refuse, refuseUtf16 } from '../../../platform/base/index.ts'
import { commandLine } from '../index.ts'

const KEY_BYTES = 32
const BASE64 = /^[\w+/-]{43}=?$/

/**
 * Accepts hex or base64, with any white space, or the raw bytes. Rejects a passphrase, with an
 * error that names `path`, which may also be an option.
 */
export function parseKeyFile(path: string, bytes: Uint8Array): Uint8Array {
  const hex = hexKeyOfFile(bytes)
  if (hex !== undefined) return Buffer.from(hex)
  const written = documentText(bytes)
  // Only base64 of 32 bytes survives the round trip: it leaves the last two bits zero.
  const base64 = written.trim().replace(/=$/, '').replaceAll('+', '-').replaceAll('/', '_')
  const decoded = Buffer.from(base64, 'base64url')
  if (BASE64.test(written.trim()) && decoded.toString('base64url') === base64) return decoded
  if (bytes.length === KEY_BYTES && !isText(bytes)) return bytes
  refuseUtf16(bytes, path)
  return refuse(
    'invalid-request',
    `${path} must have a key of 32 random bytes, as 64 hex digits, in base64 or raw${bytes.length === 0 ? ', but is empty' : ''}`,
    `A passphrase is not accepted. For new backups, create a key with ${commandLine('keygen backup-key')}`,
  )
}

/** Whether the bytes are UTF-8, or Latin letters in UTF-16. Fewer than one random key in ten million is. */
function isText(bytes: Uint8Array): boolean {
  const isUtf16 = bytes.filter((byte) => byte === 0).length >= KEY_BYTES / 2 - 1
  return isUtf16 || isUtf8(bytes)
}
