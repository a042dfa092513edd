/**
 * Streams a bbolt file (bolt-layout.ts), followed by its SHA-256 as in an etcd snapshot. The header holds the page
 * count, so the pairs are read twice: once to count pages and once to write them. Pages are numbered in write order and
 * emitted when full, so only one page per tree level is in memory.
 */
import { concatBytes, EMPTY, invariant, utf8 } from '../../platform/base/index.ts'
import type { BackupPair } from './backup-file.ts'
import { BUCKET_FLAG, BUCKET_HEAD, ELEMENT, encodeMeta, PAGE_HEAD, PAGE_KIND, viewOf } from './bolt-layout.ts'
import { beginSha256, type HashFunctions } from './sha256.ts'

const PAGE_BYTES = 4096
/** The page id of bbolt's freelist. Pages 0 and 1 are meta pages. */
const FREE_LIST = 2
const FIRST_PAGE = 3
const TRANSACTION = 1
/** The bbolt writer yields control after this many key-value pairs or bytes. */
const PAIRS_PER_STEP = 100
const BYTES_PER_STEP = 64 * 1024

export type BoltBucket = {
  readonly name: string
  /** Lists the bucket's key-value pairs in key order. Called twice, and must return the same pairs both times. */
  readonly pairs: () => Iterable<BackupPair>
}

/** Yields a bbolt file in chunks; an empty chunk only lets other work run. `buckets` must be sorted by name. */
export function* writeBolt(
  sums: Pick<HashFunctions, 'hasher'>,
  buckets: readonly BoltBucket[],
): Generator<Uint8Array, void> {
  const counting = yield* writeTrees(buckets, undefined)
  const digest = beginSha256(sums)
  const summed = (bytes: Uint8Array): Uint8Array => {
    digest.update(bytes)
    return bytes
  }
  const meta = { pageBytes: PAGE_BYTES, root: counting.root, freeList: FREE_LIST, pages: counting.pages }
  const head = [0, 1].map((id) => {
    const page = pageOf({ id, kind: PAGE_KIND.meta, count: 0, pages: 1 })
    page.set(encodeMeta({ ...meta, transaction: TRANSACTION + id }), PAGE_HEAD)
    return page
  })
  yield summed(concatBytes([...head, pageOf({ id: FREE_LIST, kind: PAGE_KIND.freeList, count: 0, pages: 1 })]))

  const ready: Uint8Array[] = []
  const trees = writeTrees(buckets, ready)
  let readyBytes = 0
  for (let step = trees.next(); ; step = trees.next()) {
    readyBytes = ready.reduce((sum, { length }) => sum + length, 0)
    if (readyBytes >= BYTES_PER_STEP || step.done === true) yield summed(concatBytes(ready.splice(0)))
    else yield EMPTY
    if (step.done !== true) continue
    invariant(step.value.pages === counting.pages, 'bolt-pages', () => `${step.value.pages} of ${counting.pages} pages`)
    yield digest.digest()
    return
  }
}

type Trees = { readonly root: number; readonly pages: number }

/**
 * Appends the pages of each bucket's B+tree, then of the root bucket, to `ready`. If that is undefined, only counts
 * them.
 */
function* writeTrees(buckets: readonly BoltBucket[], ready: Uint8Array[] | undefined): Generator<Uint8Array, Trees> {
  const at = { next: FIRST_PAGE, ready }
  const names = createTree(at, BUCKET_FLAG)
  let pairs = 0
  let sizeBytes = 0
  for (const bucket of buckets) {
    const tree = createTree(at, 0)
    for (const { key, value } of bucket.pairs()) {
      tree.add(key, value)
      sizeBytes += key.length + value.length
      if (++pairs < PAIRS_PER_STEP && sizeBytes < BYTES_PER_STEP) continue
      yield EMPTY
      pairs = 0
      sizeBytes = 0
    }
    const value = new Uint8Array(BUCKET_HEAD)
    viewOf(value).setBigUint64(0, BigInt(tree.finish()), true)
    names.add(utf8(bucket.name), value)
  }
  return { root: names.finish(), pages: at.next }
}

/** In a branch element, `page` is the child page and `value` is empty. */
type PageElement = { readonly key: Uint8Array; readonly value: Uint8Array; readonly page: number }
type Level = { elements: PageElement[]; sizeBytes: number; written: number }

/** Bulk-loads a B+tree from left to right. Each level has one open page, which is written when full. */
function createTree(
  at: { next: number; readonly ready: Uint8Array[] | undefined },
  leafFlags: number,
): { add: (key: Uint8Array, value: Uint8Array) => void; finish: () => number } {
  const levels: Level[] = [{ elements: [], sizeBytes: PAGE_HEAD, written: 0 }]

  const write = (depth: number, level: Level): void => {
    const id = at.next
    const pages = Math.ceil(level.sizeBytes / PAGE_BYTES)
    at.next += pages
    level.written++
    at.ready?.push(encodePage({ id, pages, kind: depth === 0 ? PAGE_KIND.leaf : PAGE_KIND.branch, leafFlags }, level))
    // Copy the page's first key for its parent branch: it outlives the page, and may be a view of a large buffer.
    add(depth + 1, { key: level.elements[0]?.key.slice() ?? EMPTY, value: EMPTY, page: id })
  }
  const add = (depth: number, element: PageElement): void => {
    const level = (levels[depth] ??= { elements: [], sizeBytes: PAGE_HEAD, written: 0 })
    const sizeBytes = ELEMENT + element.key.length + element.value.length
    const isBranch = depth > 0
    if (level.sizeBytes + sizeBytes > PAGE_BYTES && level.elements.length > (isBranch ? 2 : 0)) {
      // Carry a branch's last element over to the next page: bbolt does not allow single-element branches.
      const buffered = isBranch ? level.elements.splice(-1) : []
      const bufferedBytes = buffered.reduce((sum, { key }) => sum + ELEMENT + key.length, 0)
      level.sizeBytes -= bufferedBytes
      write(depth, level)
      level.elements = buffered
      level.sizeBytes = PAGE_HEAD + bufferedBytes
    }
    level.elements.push(element)
    level.sizeBytes += sizeBytes
  }
  return {
    add: (key, value) => add(0, { key, value, page: 0 }),
    finish() {
      for (let depth = 0; ; depth++) {
        const level = levels[depth] as Level
        const [only] = level.elements
        if (depth > 0 && level.written === 0 && level.elements.length === 1 && only !== undefined) return only.page
        write(depth, level)
      }
    },
  }
}

type PageHead = { readonly id: number; readonly kind: number; readonly count: number; readonly pages: number }

function pageOf({ id, kind, count, pages }: PageHead): Uint8Array {
  const bytes = new Uint8Array(pages * PAGE_BYTES)
  const view = viewOf(bytes)
  view.setBigUint64(0, BigInt(id), true)
  view.setUint16(8, kind, true)
  view.setUint16(10, count, true)
  view.setUint32(12, pages - 1, true)
  return bytes
}

function encodePage(head: Omit<PageHead, 'count'> & { readonly leafFlags: number }, { elements }: Level): Uint8Array {
  const bytes = pageOf({ ...head, count: elements.length })
  const view = viewOf(bytes)
  let end = PAGE_HEAD + elements.length * ELEMENT
  for (const [i, { key, value, page }] of elements.entries()) {
    const from = PAGE_HEAD + i * ELEMENT
    if (head.kind === PAGE_KIND.leaf) {
      view.setUint32(from, head.leafFlags, true)
      view.setUint32(from + 4, end - from, true)
      view.setUint32(from + 8, key.length, true)
      view.setUint32(from + 12, value.length, true)
    } else {
      view.setUint32(from, end - from, true)
      view.setUint32(from + 4, key.length, true)
      view.setBigUint64(from + 8, BigInt(page), true)
    }
    bytes.set(key, end)
    bytes.set(value, end + key.length)
    end += key.length + value.length
  }
  return bytes
}
