/** State and per-page validation of the LMDB file check. `lmdb-check.ts` schedules the reads. */
import { compareBytes } from '../../platform/base/index.ts'
import {
  BIG,
  BRANCH,
  countAt,
  headProblem,
  HEADER_BYTES,
  LEAF,
  type Meta,
  NODE_BYTES,
  nodeAt,
  nodesFit,
  OVERFLOW,
  overflowPagesAt,
  pagesOf,
  OVERFLOW_REF_BYTES,
  type Tree,
  TREE,
  treeAt,
  u64,
} from './lmdb-pages.ts'
import { createSeparators } from './lmdb-separators.ts'

/**
 * What an LMDB B-tree holds: the free list, the records of other trees, checksummed key-value pairs, or the commit
 * sequence number.
 */
export type TreeContent = 'free' | 'trees' | 'pairs' | 'chain'

/** The damaged page, and what was expected there. */
export type Problem = { readonly page: number; readonly expected: string }

export type LmdbCheckOptions = {
  readonly meta: Meta
  /** The number of complete pages in the file. */
  readonly filePages: number
  /** The expected named LMDB databases and their contents. The file must have exactly these. */
  readonly trees: ReadonlyMap<string, TreeContent>
  readonly checksum: (bytes: Uint8Array, seed?: number) => number
}

/** Size of the big-endian checksum of key and value that ends each stored value. */
export const CHECKSUM_BYTES = 4
const MAX_DEPTH = 32
const FLAGS: { readonly [content in TreeContent]: number } = { free: 8, trees: 0, pairs: 0, chain: 0x100 }
/** Masks out the environment flags, which LMDB stores with those of the free list's tree. */
const FLAGS_OF_FREE = 0x20ff
const CHAIN_VALUE_BYTES = 9

export type Pages = { readonly bytes: Uint8Array; readonly view: DataView }

export type Walk = {
  readonly content: TreeContent
  readonly tree: Tree
  branches: number
  leaves: number
  overflowPages: number
  entries: number
}
/** A B-tree page still to be checked, and the bounds within which its keys must lie. */
export type Visit = {
  readonly walk: Walk
  readonly page: number
  /** The page's height in the B-tree; 1 for a leaf. */
  readonly depth: number
  readonly low: Uint8Array
  readonly high: Uint8Array | undefined
}
export type OverflowValue = {
  readonly page: number
  readonly pages: number
  readonly sizeBytes: number
  /** Checksum of the overflow value's key, which seeds that of the value. Undefined for a list of free pages. */
  readonly seed: number | undefined
}

export type Check = LmdbCheckOptions & {
  /** The first corruption found in the LMDB file. */
  problem: Problem | undefined
  /** One byte per page, 1 if it is referenced. May extend past the end of the file, as the free list can. */
  readonly used: Uint8Array
  readonly walks: Walk[]
  readonly visits: Visit[]
  /**
   * Data leaf pages, numbered in key order: each one's lowest key, its B-tree, and the leaf number at each page of the
   * file.
   */
  readonly separators: ReturnType<typeof createSeparators>
  readonly walkOf: Walk[]
  readonly leafAt: Uint32Array
  /** Overflow values, and for each page the 1-based index of the value that starts there. Avoids a sort. */
  readonly large: OverflowValue[]
  readonly largeAt: Uint32Array
}

const NO_KEY: Uint8Array = new Uint8Array(0)

export function beginCheck(options: LmdbCheckOptions): Check {
  const { meta, filePages } = options
  const used = new Uint8Array(meta.lastPage + 1)
  used[0] = used[1] = 1
  const check: Check = {
    ...options,
    problem: undefined,
    used,
    walks: [],
    visits: [],
    separators: createSeparators(),
    walkOf: [],
    leafAt: new Uint32Array(filePages),
    large: [],
    largeAt: new Uint32Array(filePages),
  }
  enterTree(check, 'free', meta.free, 0)
  enterTree(check, 'trees', meta.main, 0)
  return check
}

export function reportProblem(check: Check, page: number, expected: string): void {
  check.problem ??= { page, expected }
}

/** Marks pages as referenced by page `by`. Records a problem and returns false if out of range or already used. */
function markUsed(check: Check, page: number, pages: number, by: number, last: number): boolean {
  if (page < 2 || page + pages - 1 > last) {
    reportProblem(check, by, `pages from 2 to ${last}, and names ${page}`)
    return false
  }
  for (let one = page; one < page + pages; one++) {
    if (check.used[one] !== 0) {
      reportProblem(check, by, `pages that nothing else uses, and names ${one}`)
      return false
    }
    check.used[one] = 1
  }
  return true
}

/** Starts checking a B-tree whose record is in page `by`. */
export function enterTree(check: Check, content: TreeContent, tree: Tree, by: number): void {
  const flags = content === 'free' ? tree.flags & FLAGS_OF_FREE : tree.flags
  if (flags !== FLAGS[content]) return reportProblem(check, by, `a tree of ${content}, and has the flags ${tree.flags}`)
  const walk: Walk = { content, tree, branches: 0, leaves: 0, overflowPages: 0, entries: 0 }
  check.walks.push(walk)
  const { root, depth } = tree
  if (root === undefined) return undefined
  if (depth < 1 || depth > MAX_DEPTH) return reportProblem(check, by, `a tree with a depth, and says ${depth}`)
  if (markUsed(check, root, 1, by, check.filePages - 1))
    check.visits.push({ walk, page: root, depth, low: NO_KEY, high: undefined })
  return undefined
}

/** Whether a B-tree page's header and node offsets are safe to parse. Otherwise records the corruption. */
function isSound(check: Check, view: DataView, at: number, page: number, kind: typeof BRANCH | typeof LEAF): boolean {
  const why =
    headProblem(view, at, page, kind, check.meta.transaction) ??
    (nodesFit(view, at, kind === LEAF) ? undefined : 'nodes within the page')
  if (why !== undefined) reportProblem(check, page, why)
  return why === undefined
}

export function checkBranch(check: Check, { walk, page, depth, low, high }: Visit, { bytes, view }: Pages): void {
  if (!isSound(check, view, 0, page, BRANCH)) return
  walk.branches++
  const count = countAt(view, 0)
  if (count < 2 && walk.content !== 'free') return reportProblem(check, page, 'at least two branches')
  const order = orderOf(walk.content)
  const below: Visit[] = []
  let from = low
  for (let i = 0; i < count; i++) {
    const node = nodeAt(view, 0, i)
    const child = view.getUint32(node, true) + view.getUint16(node + 4, true) * 2 ** 32
    // The first node of a branch page has no key; it inherits the page's lower bound.
    const key = i === 0 ? low : keyAt(bytes, view, node)
    if (i > 0 && (order(from, key) >= 0 || (high !== undefined && order(key, high) >= 0)))
      return reportProblem(check, page, 'keys in order')
    from = key
    if (!markUsed(check, child, 1, page, check.filePages - 1)) return undefined
    if (depth === 2 && walk.content === 'pairs') {
      check.leafAt[child] = check.separators.add(key) + 1
      check.walkOf.push(walk)
    } else below.push({ walk, page: child, depth: depth - 1, low: key, high: undefined })
  }
  // Pages to visit form a stack, so pushing the children in reverse numbers the leaves in key order.
  for (let i = below.length - 1; i >= 0; i--)
    check.visits.push({ ...(below[i] as Visit), high: below[i + 1]?.low ?? high })
  return undefined
}

export function checkLeaf(check: Check, visit: Omit<Visit, 'depth'>, pages: Pages, at: number): void {
  const { walk, page, low, high } = visit
  const { bytes, view } = pages
  if (!isSound(check, view, at, page, LEAF)) return
  const count = countAt(view, at)
  if (count === 0) return reportProblem(check, page, 'at least one pair')
  walk.leaves++
  walk.entries += count
  const order = orderOf(walk.content)
  let before = low
  for (let i = 0; i < count && check.problem === undefined; i++) {
    const node = nodeAt(view, at, i)
    const key = keyAt(bytes, view, node)
    const compared = order(before, key)
    if (compared > 0 || (compared === 0 && i > 0) || key.length === 0)
      return reportProblem(check, page, 'keys in order')
    before = key
    checkNode(check, visit, pages, node, key)
  }
  if (high !== undefined && order(before, high) >= 0)
    return reportProblem(check, page, 'keys before those of the next page')
  return undefined
}

function checkNode(
  check: Check,
  { walk, page }: Pick<Visit, 'walk' | 'page'>,
  { bytes, view }: Pages,
  node: number,
  key: Uint8Array,
): void {
  const { content } = walk
  const sizeBytes = view.getUint32(node, true)
  const flags = view.getUint16(node + 4, true)
  const valueAt = node + NODE_BYTES + key.length
  if (flags === BIG && (content === 'pairs' || content === 'free')) {
    const [first, pages] = [u64(view, valueAt), u64(view, valueAt + OVERFLOW_REF_BYTES - 8)]
    // A value may have more overflow pages than it needs, if it replaced a larger one.
    if (pages < pagesOf(sizeBytes))
      return reportProblem(check, page, `${pagesOf(sizeBytes)} pages for a value, and says ${pages}`)
    if (!markUsed(check, first, pages, page, check.filePages - 1)) return undefined
    walk.overflowPages += pages
    check.largeAt[first] = check.large.push({
      page: first,
      pages,
      sizeBytes,
      seed: content === 'free' ? undefined : check.checksum(key),
    })
    return undefined
  }
  if (flags !== (content === 'trees' ? TREE : 0))
    return reportProblem(check, page, `values of ${content}, and has the flags ${flags}`)
  switch (content) {
    case 'pairs': {
      const sumAt = valueAt + sizeBytes - CHECKSUM_BYTES
      const isWhole =
        sizeBytes >= CHECKSUM_BYTES &&
        check.checksum(bytes.subarray(node + NODE_BYTES, sumAt)) === view.getUint32(sumAt)
      return isWhole ? undefined : reportProblem(check, page, 'values that fit their checksums')
    }
    case 'free':
      return checkFreeList(check, page, view, valueAt, sizeBytes)
    case 'trees':
      return checkTreeRecord(check, page, key, treeAt(view, valueAt, sizeBytes))
    case 'chain': {
      const isNumber =
        key.length === 1 &&
        key[0] === 1 &&
        sizeBytes === CHAIN_VALUE_BYTES &&
        Number.isSafeInteger(view.getFloat64(valueAt, true))
      return isNumber ? undefined : reportProblem(check, page, 'the number of the last commit')
    }
    default:
      return content satisfies never
  }
}

/** Checks a record of LMDB's main database. Its key is a tree's name plus a zero byte. */
function checkTreeRecord(check: Check, page: number, key: Uint8Array, tree: Tree | undefined): void {
  const name = String.fromCharCode(...key.subarray(0, -1))
  const content = check.trees.get(name)
  if (content === undefined || key.at(-1) !== 0 || tree === undefined)
    return reportProblem(check, page, `records of the engine's trees, and has one of "${name}"`)
  return enterTree(check, content, tree, page)
}

/**
 * Checks a list of free pages: a count, then numbers. A positive number is a free page. A negative one is the length
 * of a run of pages, whose first page follows. Zeros have no meaning.
 */
function checkFreeList(check: Check, page: number, view: DataView, from: number, sizeBytes: number): void {
  const count = sizeBytes < 8 ? Number.POSITIVE_INFINITY : u64(view, from)
  if ((count + 1) * 8 > sizeBytes) return reportProblem(check, page, 'a list of free pages that ends')
  const end = from + (count + 1) * 8
  for (let at = from + 8; at < end; at += 8) {
    const entry = view.getUint32(at, true) + view.getInt32(at + 4, true) * 2 ** 32
    if (entry === 0) continue
    if (entry < 0) at += 8
    if (at >= end) return reportProblem(check, page, 'a list of free pages that ends')
    if (!markUsed(check, entry < 0 ? u64(view, at) : entry, Math.max(1, -entry), page, check.meta.lastPage))
      return undefined
  }
  return undefined
}

export function checkOverflow(
  check: Check,
  { page, pages, sizeBytes, seed }: OverflowValue,
  { bytes, view }: Pages,
  at: number,
): void {
  const why = headProblem(view, at, page, OVERFLOW, check.meta.transaction)
  if (why !== undefined) return reportProblem(check, page, why)
  // The overflow page's own page count must match: LMDB trusts it when it frees the value.
  if (overflowPagesAt(view, at) !== pages)
    return reportProblem(check, page, `${pages} pages, and says ${overflowPagesAt(view, at)}`)
  const from = at + HEADER_BYTES
  if (seed === undefined) return checkFreeList(check, page, view, from, sizeBytes)
  const sumAt = from + sizeBytes - CHECKSUM_BYTES
  if (check.checksum(bytes.subarray(from, sumAt), seed) !== view.getUint32(sumAt))
    return reportProblem(check, page, 'a value that fits its checksum')
  return undefined
}

function keyAt(bytes: Uint8Array, view: DataView, node: number): Uint8Array {
  return bytes.subarray(node + NODE_BYTES, node + NODE_BYTES + view.getUint16(node + 6, true))
}

/** Returns a tree's key comparator: bytewise, or numeric for the free list, whose keys are transaction ids. */
function orderOf(content: TreeContent): (a: Uint8Array, b: Uint8Array) => number {
  return content === 'free' ? (a, b) => numberOf(a) - numberOf(b) : compareBytes
}

function numberOf(key: Uint8Array): number {
  return key.length === 8 ? u64(new DataView(key.buffer, key.byteOffset, 8), 0) : 0
}
