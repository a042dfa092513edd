/**
 * The encryption of backups: AES-256-GCM in segments, so that a file of any size is streamed and no unauthenticated
 * byte is released. Source: Hoang, Reyhanitabar, Rogaway and Vizár, "Online Authenticated-Encryption and its
 * Nonce-Reuse Misuse-Resistance" (STREAM).
 *
 * A file is a header and segments. The header: `SKEINENC`, version u8, key id (8 bytes), salt (32), SHA-256 of a label
 * (32). The file's key is derived from the whole header by HKDF, which authenticates it. Each segment has 64 KiB of
 * ciphertext and a tag, except the last, which is always shorter. Its nonce is its number and whether it is the last,
 * which reveals reordering and truncation.
 */
import { createCipheriv, createDecipheriv, createHash, createHmac, hkdfSync, randomBytes } from 'node:crypto'
import { refuse } from '../../../platform/base/index.ts'
import type { Cipher } from '../../backup/index.ts'

const MAGIC = Buffer.from('SKEINENC')
const VERSION = 1
const KEY_ID_AT = MAGIC.length + 1
const SALT_AT = KEY_ID_AT + 8
const LABEL_AT = SALT_AT + 32
export const HEADER_BYTES: number = LABEL_AT + 32
const SEGMENT_BYTES = 65_536
const TAG_BYTES = 16
const ALGORITHM = 'aes-256-gcm'
/** Part of the message, because commands that continue after a damaged space print no hint. */
const LEFT_OVER = '. If an incomplete backup with --force left it behind, name the file instead of its directory'

type Chunks = AsyncIterable<Uint8Array>

export interface FileCipher extends Cipher {
  /** `label` says where the file belongs, so that it cannot stand in for another. */
  encrypt(chunks: Chunks, label: string): Chunks
  /** Throws `backup-damaged`, naming `place`. If `label` is undefined, a file with any label is accepted. */
  decrypt(chunks: Chunks, location: string, label: string | undefined): Chunks
}

/** The id of the key with which the file that starts with `head` is encrypted, or undefined if it is not. */
export function keyIdIn(head: Buffer): string | undefined {
  return head.subarray(0, MAGIC.length).equals(MAGIC) ? head.toString('hex', KEY_ID_AT, SALT_AT) : undefined
}

/** Converts a byte stream that arrives in parts of any size. */
type Transform = { push(bytes: Uint8Array): readonly Buffer[]; end(): Buffer }

/** `key` has 32 random bytes. */
export function createCipher(key: Uint8Array): FileCipher {
  const derive = (purpose: string, salt: Uint8Array = new Uint8Array()): Buffer =>
    Buffer.from(hkdfSync('sha256', key, salt, `skein backup ${purpose}`, 32))
  const keys: Keys = {
    id: derive('key id').toString('hex', 0, SALT_AT - KEY_ID_AT),
    ofFile: (header) => derive('file', header),
  }
  const digestKey = derive('content id')
  const transformAll = (transform: Transform, bytes: Uint8Array): Uint8Array => {
    const joined = Buffer.concat([...transform.push(bytes), transform.end()])
    // Not a Buffer, whose `slice` does not copy.
    return new Uint8Array(joined.buffer, joined.byteOffset, joined.length)
  }
  return {
    keyId: keys.id,
    digest: (bytes) => createHmac('sha256', digestKey).update(bytes).digest('hex'),
    seal: (name, bytes) => transformAll(encryptor(keys, name), bytes),
    open: (name, sealed) => transformAll(decryptor(keys, name, name), sealed),
    encrypt: (chunks, label) => streamed(encryptor(keys, label), chunks),
    decrypt: (chunks, location, label) => streamed(decryptor(keys, location, label, LEFT_OVER), chunks),
    plaintextBytes(sealedBytes) {
      const body = sealedBytes - HEADER_BYTES
      return Math.max(0, body - TAG_BYTES * (Math.floor(body / (SEGMENT_BYTES + TAG_BYTES)) + 1))
    },
  }
}

type Keys = { readonly id: string; readonly ofFile: (header: Buffer) => Buffer }

async function* streamed(transform: Transform, chunks: Chunks): AsyncGenerator<Uint8Array> {
  for await (const bytes of chunks) yield* transform.push(bytes)
  yield transform.end()
}

const hashOf = (label: string): Buffer => createHash('sha256').update(label).digest()

function nonceOf(segment: number, isLast: boolean): Buffer {
  const nonce = Buffer.alloc(12)
  nonce.writeUIntBE(segment, 5, 6)
  nonce[11] = isLast ? 1 : 0
  return nonce
}

function encryptor(keys: Keys, label: string): Transform {
  const salt = randomBytes(LABEL_AT - SALT_AT)
  const header = Buffer.concat([MAGIC, Buffer.of(VERSION), Buffer.from(keys.id, 'hex'), salt, hashOf(label)])
  const key = keys.ofFile(header)
  let buffered = Buffer.alloc(0)
  let segment = 0
  const seal = (plaintext: Buffer, isLast: boolean): Buffer => {
    const start = segment === 0 ? [header] : []
    const cipher = createCipheriv(ALGORITHM, key, nonceOf(segment++, isLast))
    return Buffer.concat([...start, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()])
  }
  return {
    push(bytes) {
      const sealed: Buffer[] = []
      for (
        buffered = Buffer.concat([buffered, bytes]);
        buffered.length >= SEGMENT_BYTES;
        buffered = buffered.subarray(SEGMENT_BYTES)
      )
        sealed.push(seal(buffered.subarray(0, SEGMENT_BYTES), false))
      return sealed
    },
    end: () => seal(buffered, true),
  }
}

function decryptor(keys: Keys, location: string, label: string | undefined, wrongLabelAdvice = ''): Transform {
  const damaged = (reason: string): never => refuse('backup-damaged', `${location} ${reason}`)
  const keyFrom = (header: Buffer): Buffer => {
    const keyId = keyIdIn(header)
    if (keyId === undefined) damaged('is not encrypted, or its start is damaged')
    if (header.length < HEADER_BYTES) damaged('is truncated')
    if (header[MAGIC.length] !== VERSION) damaged('is damaged, or was encrypted by a newer version of Skein')
    if (keyId !== keys.id) damaged('is encrypted with another key')
    if (label !== undefined && !header.subarray(LABEL_AT).equals(hashOf(label)))
      damaged(`does not belong here: it was written under another name, or for another backup${wrongLabelAdvice}`)
    return keys.ofFile(header)
  }
  let key: Buffer | undefined
  let buffered = Buffer.alloc(0)
  let segment = 0
  const open = (fileKey: Buffer, sealed: Buffer, isLast: boolean): Buffer => {
    if (sealed.length < TAG_BYTES) damaged('is truncated')
    const decipher = createDecipheriv(ALGORITHM, fileKey, nonceOf(segment++, isLast), { authTagLength: TAG_BYTES })
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES))
    const plaintext = decipher.update(sealed.subarray(0, -TAG_BYTES))
    try {
      decipher.final()
    } catch {
      damaged(`fails authentication: it was ${isLast ? 'truncated or ' : ''}changed`)
    }
    return plaintext
  }
  return {
    push(bytes) {
      buffered = Buffer.concat([buffered, bytes])
      if (key === undefined) {
        if (buffered.length < HEADER_BYTES) return []
        key = keyFrom(buffered.subarray(0, HEADER_BYTES))
        buffered = buffered.subarray(HEADER_BYTES)
      }
      const opened: Buffer[] = []
      for (const size = SEGMENT_BYTES + TAG_BYTES; buffered.length >= size; buffered = buffered.subarray(size))
        opened.push(open(key, buffered.subarray(0, size), false))
      return opened
    },
    end: () => open(key ?? keyFrom(buffered), buffered, true),
  }
}
