/**
 * Encodes a change as a Merkle leaf: format (1 byte), type (1), revision (8), key length (4), key, value length (4),
 * value. Key and revision identify a leaf, because a transaction changes a key at most once.
 *
 * Never: changes, which would invalidate existing proofs. A new encoding needs a new format byte.
 */
import { concatBytes, EMPTY, failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import { leafHash } from './merkle.ts'

/** A put or delete to prove. Strings are encoded as UTF-8. */
export type Change = {
  /** The key that was written or deleted. */
  readonly key: Uint8Array | string
  /** The value that was put. Omit it to prove a deletion. */
  readonly value?: Uint8Array | string | undefined
  /** The revision of the put or delete, as its response reported it. */
  readonly revision: number
}

const FORMAT = 1
const PUT = 1
const DELETE = 2

/** Returns the hash of a change's leaf in the Merkle tree. */
export function hashOfChange({ key, value, revision }: Change): Uint8Array {
  if (!Number.isSafeInteger(revision) || revision < 1)
    throw new SkeinError(
      failure('invalid-request', `a revision must be a whole number from 1, not ${String(revision)}`),
    )
  const head = new DataView(new ArrayBuffer(10))
  head.setUint8(0, FORMAT)
  head.setUint8(1, value === undefined ? DELETE : PUT)
  head.setBigUint64(2, BigInt(revision))
  return leafHash(concatBytes([new Uint8Array(head.buffer), ...withLength(key), ...withLength(value ?? EMPTY)]))
}

function withLength(part: Uint8Array | string): Uint8Array[] {
  const bytes = typeof part === 'string' ? utf8(part) : part
  const length = new DataView(new ArrayBuffer(4))
  length.setUint32(0, bytes.length)
  return [new Uint8Array(length.buffer), bytes]
}
