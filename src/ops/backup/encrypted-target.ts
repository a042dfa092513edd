/**
 * Encrypts a backup target's content and manifests. Locks, damage marks and the owner file stay readable: they hold no
 * data of the cluster. A target is encrypted with one key from its first backup, or not at all.
 */
import { failure, fromBase64, refuse, SkeinError, text, toBase64, utf8 } from '../../platform/base/index.ts'
import { isContentName } from './inventory.ts'
import { ENCRYPTED_FORMAT, foreignSnapshot, isManifestPath, MANIFESTS, PACKED_FORMAT } from './manifest.ts'
import { OWNER_FILE } from './target-owner.ts'
import type { Target } from './target.ts'

/** Authenticated encryption with one key. */
export interface Cipher {
  /** The key's fingerprint in hex, which reveals nothing about the key. */
  readonly keyId: string
  /** Encrypts `bytes` and binds them to `name`, so that stored files cannot be swapped. */
  seal(name: string, bytes: Uint8Array): Uint8Array
  /** Throws `backup-damaged` unless `seal` returned exactly these bytes for this name. */
  open(name: string, sealed: Uint8Array): Uint8Array
  plaintextBytes(sealedBytes: number): number
  /** A keyed hash in hex, to name content. A plain hash would let the storage provider confirm guessed content. */
  digest(bytes: Uint8Array): string
}

/** Throws unless `cipher` has the key `keyId`, with which the backup at `place` is encrypted. Undefined means none. */
export function requireKey(
  location: string,
  keyId: string | undefined,
  cipher: Pick<Cipher, 'keyId'> | undefined,
): void {
  if (keyId === cipher?.keyId) return
  if (cipher === undefined)
    refuse('invalid-request', `${location} is encrypted`, 'Give its key with --encryption-key-file FILE.')
  if (keyId === undefined)
    refuse(
      'invalid-request',
      `${location} is not encrypted, although a key was given`,
      'If it never was, read it without --encryption-key-file. Encrypted backups need a directory or prefix of their own.',
    )
  refuse(
    'invalid-request',
    `${location} is encrypted with the key ${keyId}, but the given key is ${cipher.keyId}`,
    'Give --encryption-key-file the key with which this backup was made.',
  )
}

/** Returns `target`, encrypted if there is a cipher. Rejects if its backups were made with another key, or none. */
export async function withEncryption(location: string, target: Target, cipher: Cipher | undefined): Promise<Target> {
  const owner = text((await target.get(OWNER_FILE)) ?? new Uint8Array())
  const claimed = owner.trim() === '' ? undefined : { keyId: OWNER.exec(owner)?.[1] }
  // The manifests also name the key, so that a lost or damaged owner file does not block a restore.
  const isDecided = claimed !== undefined && (cipher === undefined || claimed.keyId === cipher.keyId)
  const found = isDecided ? claimed : ((await keyOfNewestManifest(target)) ?? claimed)
  if (found !== undefined) requireKey(location, found.keyId, cipher)
  return cipher === undefined ? target : encrypted(target, cipher)
}

/** The start of the owner file. Older versions take it for another cluster's id, and so never add plaintext. */
const OWNER = /^encrypted with the key ([0-9a-f]+): /

async function keyOfNewestManifest(target: Target): Promise<{ readonly keyId: string | undefined } | undefined> {
  const names = (await target.list(MANIFESTS)).map(({ name }) => name).filter(isManifestPath)
  for (const name of names.toSorted().toReversed()) {
    const manifest = parsed(await target.get(name))
    if (manifest !== undefined)
      return { keyId: manifest.format === ENCRYPTED_FORMAT ? String(manifest.key) : undefined }
  }
  return undefined
}

/** An encrypted manifest is JSON with a format number, so that older versions refuse to prune around it. */
type Envelope = { readonly format?: unknown; readonly key?: unknown; readonly encrypted?: unknown }

function parsed(bytes: Uint8Array | undefined): Envelope | undefined {
  try {
    return (JSON.parse(text(bytes ?? new Uint8Array())) as Envelope | null) ?? undefined
  } catch {
    return undefined
  }
}

function encrypted(target: Target, cipher: Cipher): Target {
  const ownerPrefix = `encrypted with the key ${cipher.keyId}: `
  const encode = (name: string, bytes: Uint8Array): Uint8Array => {
    if (isContentName(name)) return cipher.seal(name, bytes)
    if (name === OWNER_FILE) return utf8(ownerPrefix + text(bytes))
    if (!isManifestPath(name)) return bytes
    const envelope = { format: ENCRYPTED_FORMAT, key: cipher.keyId, encrypted: toBase64(cipher.seal(name, bytes)) }
    return utf8(JSON.stringify(envelope))
  }
  const decode = (name: string, bytes: Uint8Array): Uint8Array => {
    if (isContentName(name)) return cipher.open(name, bytes)
    if (isManifestPath(name)) return openManifest(cipher, name, bytes)
    const owner = name === OWNER_FILE ? text(bytes).trim() : ''
    if (owner === '') return bytes
    // If a concurrent first backup has claimed the target without this key, the cluster ids must not match.
    return utf8(owner.startsWith(ownerPrefix) ? owner.slice(ownerPrefix.length) : `${owner} (without this key)`)
  }
  return {
    ...target,
    pieceId: (bytes) => cipher.digest(bytes),
    put: async (name, bytes, only) => target.put(name, encode(name, bytes), only),
    async get(name) {
      const bytes = await target.get(name)
      return bytes && decode(name, bytes)
    },
    list: async (prefix, range) =>
      (await target.list(prefix, range)).map(({ name, sizeBytes }) => ({
        name,
        sizeBytes: isContentName(name) ? cipher.plaintextBytes(sizeBytes) : sizeBytes,
      })),
  }
}

function openManifest(cipher: Cipher, name: string, bytes: Uint8Array): Uint8Array {
  const { format, key, encrypted: base64 } = parsed(bytes) ?? {}
  const isPlain = typeof format === 'number' && (format < ENCRYPTED_FORMAT || format === PACKED_FORMAT)
  if (isPlain) throw foreignSnapshot(name, 'is not encrypted')
  if (typeof key === 'string' && key !== cipher.keyId) throw foreignSnapshot(name, 'is encrypted with another key')
  const sealed = typeof base64 === 'string' ? fromBase64(base64) : undefined
  if (sealed === undefined) throw new SkeinError(failure('backup-damaged', `${name} is damaged`))
  return cipher.open(name, sealed)
}
