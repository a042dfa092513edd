/**
 * Signed notes and their keys. Source: c2sp.org/signed-note, of which only Ed25519 is supported. A key is written as
 * `NAME+ID+KEY`, as Go's `golang.org/x/mod/sumdb/note` does.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { concatBytes, equalBytes, toBase64, toHex, utf8 } from '../../platform/base/index.ts'
import { decodeCanonicalBase64, invalid } from './invalid.ts'
import { isSigned } from './web.ts'

const ED25519 = 1
const KEY_BYTES = 32
const ID_BYTES = 4
/** Size limit of a signed note, with ample space for witness cosignatures. */
const MAX_NOTE_CHARACTERS = 100_000
const SIGNATURE = /^\u2014 (\S+) (\S+)$/

/** A notary's public key, with its name and key id. */
export type NoteKey = {
  /** The key's name. */
  readonly name: string
  /** The key id, by which a signature names its key. */
  readonly id: Uint8Array
  /** The Ed25519 public key. */
  readonly publicKey: Uint8Array
}

/** Computes the key id of a named public key. */
export function noteKey(name: string, publicKey: Uint8Array): NoteKey {
  const id = sha256(concatBytes([utf8(`${name}\n`), Uint8Array.of(ED25519), publicKey])).subarray(0, ID_BYTES)
  return { name, id, publicKey }
}

/** Formats a public key as verifiers are given it. */
export function keyText({ name, id, publicKey }: NoteKey): string {
  return `${name}+${toHex(id)}+${toBase64(concatBytes([Uint8Array.of(ED25519), publicKey]))}`
}

/** Parses a notary's public key from `NAME+ID+KEY`. Throws `proof-invalid` if it is malformed. */
export function readKey(text: string): NoteKey {
  const [, name = '', id = '', encoded = ''] = /^([^\s+]+)\+([0-9a-f]{8})\+([A-Za-z0-9+/=]+)$/.exec(text.trim()) ?? []
  const bytes = decodeCanonicalBase64(encoded)
  if (name === '' || bytes === undefined) return invalid('a notary’s key must be written as NAME+ID+KEY')
  if (bytes.length !== KEY_BYTES + 1 || bytes[0] !== ED25519) return invalid('the key is not an Ed25519 key')
  const key = noteKey(name, bytes.subarray(1))
  return toHex(key.id) === id ? key : invalid(`the key of ${name} is damaged: its id does not match its public key`)
}

/** Appends a signature to a note's text. */
export function signedNote(text: string, { name, id }: NoteKey, signature: Uint8Array): string {
  return `${text}\n\u2014 ${name} ${toBase64(concatBytes([id, signature]))}\n`
}

/**
 * Verifies a signed note, and returns its text and the key that signed it. Throws `proof-invalid` if none of `keys` has
 * signed it, or if a signature by one of them is wrong.
 */
export async function readNote(
  note: string,
  keys: readonly NoteKey[],
): Promise<{ readonly text: string; readonly key: NoteKey }> {
  if (note.length > MAX_NOTE_CHARACTERS)
    return invalid(`the signed note is longer than ${MAX_NOTE_CHARACTERS} characters`)
  const end = note.lastIndexOf('\n\n')
  if (end === -1 || !note.endsWith('\n')) return invalid('it has no signed note')
  const text = note.slice(0, end + 1)
  let found: NoteKey | undefined
  for (const line of note.slice(end + 2, -1).split('\n')) {
    const [, name, encoded = ''] = SIGNATURE.exec(line) ?? []
    const bytes = decodeCanonicalBase64(encoded)
    if (name === undefined || bytes === undefined) return invalid('a line of the signatures is damaged')
    const key = keys.find(
      (candidate) => candidate.name === name && equalBytes(candidate.id, bytes.subarray(0, ID_BYTES)),
    )
    // Ignore signatures by unknown keys, such as witnesses.
    if (key === undefined) continue
    if (!(await isSigned(key.publicKey, utf8(text), bytes.subarray(ID_BYTES))))
      return invalid(`the signature of ${name} is wrong`)
    found ??= key
  }
  return found === undefined ? invalid('none of the given keys has signed it') : { text, key: found }
}
