/** Parses checkpoints (signed tree heads). Source: c2sp.org/tlog-checkpoint. */
import { toBase64 } from '../../platform/base/index.ts'
import { HASH_BYTES } from './merkle.ts'
import { decodeCanonicalBase64, invalid } from './invalid.ts'
import { readNote, type NoteKey } from './signed-note.ts'

/** The state of a Merkle tree that a notary signs. */
export type Checkpoint = {
  /** The name of the Merkle tree, which is also the name of the key that signs it. */
  readonly origin: string
  /** The number of leaves in the Merkle tree, one per put or delete. */
  readonly size: number
  /** The tree's root hash. */
  readonly root: Uint8Array
}

/** Formats a checkpoint as the text that is signed. */
export function checkpointText({ origin, size, root }: Checkpoint): string {
  return `${origin}\n${size}\n${toBase64(root)}\n`
}

/** Parses and verifies a signed checkpoint. Throws `proof-invalid` unless one of `keys` has signed it. */
export async function readCheckpoint(note: string, keys: readonly NoteKey[]): Promise<Checkpoint> {
  const { text, key } = await readNote(note, keys)
  const head = headOf(text) ?? invalid('the signed text is not a checkpoint')
  return head.origin === key.name ? head : invalid(`the key of ${key.name} has signed a checkpoint with another origin`)
}

/** Parses a checkpoint without verifying its signature. Undefined if it is malformed. */
export function headOf(text: string): Checkpoint | undefined {
  const [origin = '', digits = '', encoded = ''] = text.split('\n')
  const size = parseCanonicalInteger(digits)
  const root = decodeCanonicalBase64(encoded)
  return size === undefined || root?.length !== HASH_BYTES ? undefined : { origin, size, root }
}

/** Parses a canonical decimal integer below 2^53, or returns undefined. */
export function parseCanonicalInteger(digits: string): number | undefined {
  const number = Number(digits)
  return /^\d+$/.test(digits) && Number.isSafeInteger(number) && String(number) === digits ? number : undefined
}
