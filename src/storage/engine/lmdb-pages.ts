/**
 * Parses the parts of LMDB's file format that the integrity check needs: 4096-byte pages, the two meta pages, tree
 * records and nodes. All little-endian. The input may be corrupt.
 *
 * A page has a 24-byte header: page number u64, transaction id u64, u16, flags u16, then either lower u16 (twice the
 * node count) and upper u16 (start of the nodes), or, in an overflow page, the page count u32. The u16 node offsets
 * follow in key order, relative to the end of the header. A node is lo u32 (value size, or low half of a page number),
 * flags u16 (or more of the page number), key size u16, the key, and the value or an overflow reference: page u64,
 * transaction u64, pages u64. Source: LMDB `mdb.c`, MDB_page_header, MDB_node, MDB_ovpage, MDB_db, MDB_meta.
 */

export const PAGE_BYTES = 4096
export const HEADER_BYTES = 24
export const NODE_BYTES = 8
/** Size of a leaf's reference to overflow pages. */
export const OVERFLOW_REF_BYTES = 24

export const BRANCH = 1
export const LEAF = 2
export const OVERFLOW = 4
const META = 8

/** Leaf node flags. BIG: the value is in overflow pages. TREE: the value is a tree record. */
export const BIG = 1
export const TREE = 2

const TREE_BYTES = 48
const MAGIC = 0xbeefc0de
/** The version of lmdb's own format, not of the engine's records in it. */
export const FORMAT = 2

/** LMDB's record of one B-tree (MDB_db). An empty tree has no `root`. */
export type Tree = {
  readonly flags: number
  readonly depth: number
  readonly branches: number
  readonly leaves: number
  readonly overflowPages: number
  readonly entries: number
  readonly root: number | undefined
}

/** A meta page: the root of the state that one transaction committed. */
export type Meta = {
  readonly transaction: number
  readonly lastPage: number
  readonly free: Tree
  readonly main: Tree
}

/** Reads a u64. Above 2^53 the result is not exact, but it is then above every limit to which it is compared. */
export function u64(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getUint32(at + 4, true) * 2 ** 32
}

/** Parses a B-tree record (MDB_db) at offset `at`. Returns undefined if its size is wrong. */
export function treeAt(view: DataView, at: number, sizeBytes: number = TREE_BYTES): Tree | undefined {
  if (sizeBytes !== TREE_BYTES) return undefined
  const isEmpty = view.getUint32(at + 40, true) === 0xffff_ffff && view.getUint32(at + 44, true) === 0xffff_ffff
  return {
    flags: view.getUint16(at + 4, true),
    depth: view.getUint16(at + 6, true),
    branches: u64(view, at + 8),
    leaves: u64(view, at + 16),
    overflowPages: u64(view, at + 24),
    entries: u64(view, at + 32),
    root: isEmpty ? undefined : u64(view, at + 40),
  }
}

/** Parses the meta page at `at`. If it is invalid, returns what was expected; if its format is newer, that version. */
export function metaAt(view: DataView, at: number): Meta | string | { readonly newer: number } {
  const from = at + HEADER_BYTES
  if (view.getUint16(at + 18, true) !== META || view.getUint32(from, true) !== MAGIC) return 'a meta page of LMDB'
  const version = view.getUint32(from + 4, true)
  if (version !== FORMAT) return version > FORMAT ? { newer: version } : `a meta page of LMDB's format ${FORMAT}`
  if (view.getUint32(from + 24, true) !== PAGE_BYTES) return `a meta page with a page size of ${PAGE_BYTES} bytes`
  const [free, main] = [treeAt(view, from + 24), treeAt(view, from + 24 + TREE_BYTES)] as [Tree, Tree]
  return {
    free,
    main,
    lastPage: u64(view, from + 24 + 2 * TREE_BYTES),
    transaction: u64(view, from + 32 + 2 * TREE_BYTES),
  }
}

/** The number of overflow pages that a value needs. */
export function pagesOf(sizeBytes: number): number {
  return Math.ceil((HEADER_BYTES + sizeBytes) / PAGE_BYTES)
}

/** Validates a used page's header. Returns what was expected, or undefined if it is valid. */
export function headProblem(
  view: DataView,
  at: number,
  page: number,
  kind: typeof BRANCH | typeof LEAF | typeof OVERFLOW,
  newest: number,
): string | undefined {
  if (u64(view, at) !== page) return `its own number, and says ${u64(view, at)}`
  if (view.getUint16(at + 18, true) !== kind)
    return `${KINDS[kind]}, and has the flags ${view.getUint16(at + 18, true)}`
  if (u64(view, at + 8) > newest) return `a page written by transaction ${newest} or before`
  return undefined
}

const KINDS = { [BRANCH]: 'a branch', [LEAF]: 'a leaf', [OVERFLOW]: 'a large value' } as const

export function countAt(view: DataView, at: number): number {
  return view.getUint16(at + 20, true) >> 1
}

/** Reads an overflow value's page count from the header of its first page. */
export function overflowPagesAt(view: DataView, at: number): number {
  return view.getUint32(at + 20, true)
}

/** Byte offset of node `i` of the B-tree page that starts at `at`. */
export function nodeAt(view: DataView, at: number, i: number): number {
  return at + HEADER_BYTES + view.getUint16(at + HEADER_BYTES + 2 * i, true)
}

/** Whether a B-tree page's nodes exactly fill its node area, and are thus safe to read. */
export function nodesFit(view: DataView, at: number, isLeaf: boolean): boolean {
  const room = PAGE_BYTES - HEADER_BYTES
  const lower = view.getUint16(at + 20, true)
  const upper = view.getUint16(at + 22, true)
  if (lower % 2 !== 0 || lower > upper || upper > room) return false
  let filled = 0
  for (let place = at + HEADER_BYTES; place < at + HEADER_BYTES + lower; place += 2) {
    const start = view.getUint16(place, true)
    if (start < upper || start % 2 !== 0 || start + NODE_BYTES > room) return false
    const node = at + HEADER_BYTES + start
    let sizeBytes = NODE_BYTES + view.getUint16(node + 6, true)
    if (isLeaf) sizeBytes += view.getUint16(node + 4, true) === BIG ? OVERFLOW_REF_BYTES : view.getUint32(node, true)
    if (start + sizeBytes > room) return false
    filled += sizeBytes + (sizeBytes % 2)
  }
  return filled === room - upper
}
