/**
 * The Merkle tree of RFC 6962, section 2.1: hashes, roots, inclusion proofs and consistency proofs. Callers supply the
 * subtree hashes.
 *
 * Never: uses 32-bit arithmetic, because a tree may have more leaves than that.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { concatBytes, EMPTY } from '../../platform/base/index.ts'

/** The length of a SHA-256 hash. */
export const HASH_BYTES = 32

/** Domain separation of leaves and inner nodes, which prevents second-preimage attacks. */
const LEAF: Readonly<Uint8Array> = Uint8Array.of(0)
const NODE: Readonly<Uint8Array> = Uint8Array.of(1)

/** Returns the hash of the `index`-th complete subtree of 2^`level` leaves. */
export type Subtrees = (level: number, index: number) => Uint8Array

export function leafHash(data: Uint8Array): Uint8Array {
  return sha256(concatBytes([LEAF, data]))
}

export function nodeHash(left: Uint8Array, right: Uint8Array): Uint8Array {
  return sha256(concatBytes([NODE, left, right]))
}

/** Returns how many of `size` leaves belong to the left subtree: the largest power of two below `size`. */
function splitOf(size: number): number {
  let left = 1
  while (left * 2 < size) left *= 2
  return left
}

/** Returns the Merkle root of the leaves in `[begin, end)`. */
function rootBetween(begin: number, end: number, subtrees: Subtrees): Uint8Array {
  const size = end - begin
  if (size === 1) return subtrees(0, begin)
  const left = splitOf(size)
  if (left * 2 === size) return subtrees(Math.round(Math.log2(size)), begin / size)
  return nodeHash(rootBetween(begin, begin + left, subtrees), rootBetween(begin + left, end, subtrees))
}

export function rootOf(size: number, subtrees: Subtrees): Uint8Array {
  return size === 0 ? sha256(EMPTY) : rootBetween(0, size, subtrees)
}

/** The inclusion proof of leaf `index` in the tree of `size` leaves: PATH in RFC 6962. */
export function inclusionPath(index: number, size: number, subtrees: Subtrees): Uint8Array[] {
  const path: Uint8Array[] = []
  let [begin, end] = [0, size]
  while (end - begin > 1) {
    const middle = begin + splitOf(end - begin)
    if (index < middle) {
      path.push(rootBetween(middle, end, subtrees))
      end = middle
    } else {
      path.push(rootBetween(begin, middle, subtrees))
      begin = middle
    }
  }
  return path.toReversed()
}

/** The consistency proof between the trees of `old` and `size` leaves: PROOF in RFC 6962. */
export function consistencyPath(oldSize: number, size: number, subtrees: Subtrees): Uint8Array[] {
  if (oldSize === 0 || oldSize === size) return []
  const path: Uint8Array[] = []
  let [begin, end] = [0, size]
  while (end !== oldSize) {
    const middle = begin + splitOf(end - begin)
    if (oldSize <= middle) {
      path.push(rootBetween(middle, end, subtrees))
      end = middle
    } else {
      path.push(rootBetween(begin, middle, subtrees))
      begin = middle
    }
  }
  // The proof ends with the subtree in which the old tree ends, unless that is the old root, which the verifier already
  // has.
  if (begin > 0) path.push(rootBetween(begin, end, subtrees))
  return path.toReversed()
}

/**
 * Computes the Merkle root implied by a leaf and its inclusion proof, or returns undefined if the proof's length is
 * wrong.
 */
export function rootByInclusion(
  leaf: Uint8Array,
  index: number,
  size: number,
  path: readonly Uint8Array[],
): Uint8Array | undefined {
  if (size === 1) return path.length === 0 ? leaf : undefined
  const last = path.at(-1)
  if (last === undefined) return undefined
  const left = splitOf(size)
  const isLeft = index < left
  const inner = isLeft
    ? rootByInclusion(leaf, index, left, path.slice(0, -1))
    : rootByInclusion(leaf, index - left, size - left, path.slice(0, -1))
  if (inner === undefined) return undefined
  return isLeft ? nodeHash(inner, last) : nodeHash(last, inner)
}

/**
 * The old and new roots implied by a consistency proof, or undefined if its length is wrong. The caller must compare
 * the first with `known`, its trusted old root.
 */
export function rootsByConsistency(
  oldRoot: Uint8Array,
  oldSize: number,
  size: number,
  path: readonly Uint8Array[],
): readonly [old: Uint8Array, now: Uint8Array] | undefined {
  const walk = (
    oldCount: number,
    newCount: number,
    isFirst: boolean,
    rest: readonly Uint8Array[],
  ): readonly [Uint8Array, Uint8Array] | undefined => {
    if (oldCount === newCount) {
      const root = isFirst ? oldRoot : rest[0]
      return root === undefined || rest.length !== (isFirst ? 0 : 1) ? undefined : [root, root]
    }
    const last = rest.at(-1)
    if (last === undefined) return undefined
    const left = splitOf(newCount)
    if (oldCount <= left) {
      const inner = walk(oldCount, left, isFirst, rest.slice(0, -1))
      return inner && [inner[0], nodeHash(inner[1], last)]
    }
    const inner = walk(oldCount - left, newCount - left, false, rest.slice(0, -1))
    return inner && [nodeHash(last, inner[0]), nodeHash(last, inner[1])]
  }
  return walk(oldSize, size, true, path)
}
