/**
 * An append-only Merkle tree that keeps one hash per 256 leaves in memory, plus the last block: about 50 MB for 100
 * million leaves. Callers supply other leaves for proofs.
 */
import { consistencyPath, inclusionPath, nodeHash, rootOf, type Subtrees } from './merkle.ts'

/** Merkle leaves are stored and read in blocks of this many. */
export const BLOCK_LEAVES = 256
const BLOCK_LEVELS = 8

/**
 * Returns the hash of the leaf at `index`. Each proof method of `HashTree` says which blocks of leaves it must cover.
 */
export type LeafAt = (index: number) => Uint8Array

/** An append-only Merkle tree. */
export interface HashTree {
  /** The number of leaves. */
  readonly size: number
  /** Appends a leaf, given its hash. */
  add(leaf: Uint8Array): void
  /** Returns the root hash. */
  root(): Uint8Array
  /**
   * Returns the inclusion proof of leaf `index` in the tree of the first `size` leaves, which may be an earlier state.
   * `leafAt` must cover the blocks that contain leaves `index` and `size - 1`.
   */
  inclusionPath(index: number, size: number, leafAt: LeafAt): Uint8Array[]
  /**
   * Returns the consistency proof between two tree sizes. `leafAt` must cover the blocks that contain leaves `old - 1`
   * and `size - 1`.
   */
  consistencyPath(oldSize: number, size: number, leafAt: LeafAt): Uint8Array[]
}

/** Creates an empty Merkle tree. */
export function createTree(): HashTree {
  /** `blocks[n]` has the roots of all complete subtrees with 256 to the power of n + 1 leaves. */
  const blocks: Uint8Array[][] = []
  let last: Uint8Array[] = []
  let size = 0

  const subtrees = (leafAt: LeafAt): Subtrees => {
    const hashOf: Subtrees = (level, index) => {
      if (level === 0) return leafAt(index)
      const stored = level % BLOCK_LEVELS === 0 ? blocks[level / BLOCK_LEVELS - 1]?.[index] : undefined
      return stored ?? nodeHash(hashOf(level - 1, index * 2), hashOf(level - 1, index * 2 + 1))
    }
    return hashOf
  }
  /** Looks up a leaf in the newest block, `last`. A full block stays there until the next leaf is added. */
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
    consistencyPath: (oldSize, size, leafAt) => consistencyPath(oldSize, size, subtrees(leafAt)),
  }
}
