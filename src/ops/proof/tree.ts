/**
 * An append-only Merkle tree that keeps one hash per 256 leaves in memory, plus the last block: about 50 MB for 100
 * million leaves. Callers supply other leaves for proofs.
 */
import type { Subtrees } from './merkle.ts'
import { consistencyPath, inclusionPath, nodeHash, rootOf } from './merkle.ts'

/** Leaves are kept and read in blocks of this many. */
export const BLOCK_LEAVES = 256
const BLOCK_LEVELS = 8

/** Returns the hash of a leaf. The tree asks only for leaves in the blocks that a function names. */
export type LeafAt = (index: number) => Uint8Array

export interface HashTree {
  readonly size: number
  /** Adds the hash of a leaf. */
  add(leaf: Uint8Array): void
  root(): Uint8Array
  /**
   * Returns the path of a leaf in the tree of the first `size` leaves, which may be smaller than the present one. Needs
   * the leaves of the block that has `index`, and of the one in which the first `size` leaves end.
   */
  inclusionPath(index: number, size: number, leafAt: LeafAt): Uint8Array[]
  /** Needs the leaves of the blocks in which the first `old` and the first `size` leaves end. */
  consistencyPath(old: number, size: number, leafAt: LeafAt): Uint8Array[]
}

export function createTree(): HashTree {
  /** `blocks[n]` has the roots of all complete subtrees with 256 to the power of n + 1 leaves. */
  const blocks: Uint8Array[][] = []
  let last: Uint8Array[] = []
  let size = 0

  const subtrees = (leafAt: LeafAt): Subtrees => {
    const hashOf: Subtrees = (level, index) => {
      if (level === 0) return leafAt(index)
      const kept = level % BLOCK_LEVELS === 0 ? blocks[level / BLOCK_LEVELS - 1]?.[index] : undefined
      return kept ?? nodeHash(hashOf(level - 1, index * 2), hashOf(level - 1, index * 2 + 1))
    }
    return hashOf
  }
  /** Until a leaf opens the next block, `last` still has the whole previous block. */
  const lastLeaf: LeafAt = (index) => last[index % BLOCK_LEAVES] as Uint8Array

  return {
    get size() {
      return size
    },
    add(leaf) {
      if (last.length === BLOCK_LEAVES) last = []
      last.push(leaf)
      size++
      let count = size
      for (let n = 0; count % BLOCK_LEAVES === 0; n++) {
        count /= BLOCK_LEAVES
        const roots = (blocks[n] ??= [])
        roots.push(subtrees(lastLeaf)((n + 1) * BLOCK_LEVELS, count - 1))
      }
    },
    root: () => rootOf(size, subtrees(lastLeaf)),
    inclusionPath: (index, size, leafAt) => inclusionPath(index, size, subtrees(leafAt)),
    consistencyPath: (old, size, leafAt) => consistencyPath(old, size, subtrees(leafAt)),
  }
}
