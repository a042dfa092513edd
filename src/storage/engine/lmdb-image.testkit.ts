/**
 * Makes a small file in lmdb's format from a plan, so that a test can damage exactly one thing in it. The file has every
 * kind of page and node. `lmdb-pages.ts` describes the format.
 */
import { crc32, err, failure, ok, utf8, type Result } from '../../platform/base/index.ts'
import type { DiskFile, World } from '../../platform/world/index.ts'
import type { TreeContent } from './lmdb-check-pages.ts'
import { checkFile } from './lmdb-file.ts'
import { BIG, BRANCH, LEAF, OVERFLOW, PAGE_BYTES, TREE, type Tree } from './lmdb-pages.ts'

const HEAD = 24

/** `first` is the size of the value, or in a branch the number of the page below. */
export type Node = {
  readonly key: Uint8Array
  readonly first: number
  readonly flags: number
  readonly data: Uint8Array
}
export type Page =
  | { readonly kind: typeof BRANCH | typeof LEAF; readonly nodes: readonly Node[] }
  | { readonly kind: typeof OVERFLOW; readonly pages: number; readonly data: Uint8Array }

export type Plan = {
  transactions: [even: number, odd: number]
  filePages: number
  lastPage: number
  free: Tree
  main: Tree
  readonly trees: Map<string, Tree>
  readonly pages: Map<number, Page>
}

export const numbers = (...all: readonly number[]): Uint8Array => new Uint8Array(BigInt64Array.from(all, BigInt).buffer)
export const small = (key: Uint8Array, data: Uint8Array, flags = 0): Node => ({ key, first: data.length, flags, data })

function summed(key: string, sizeBytes: number): Uint8Array {
  const bytes = Buffer.alloc(sizeBytes + 4, 'value')
  bytes.writeUInt32BE(crc32(bytes.subarray(0, sizeBytes), crc32(utf8(key))), sizeBytes)
  return bytes
}

export const pair = (key: string, sizeBytes = 3): Node => small(utf8(key), summed(key, sizeBytes))
export const leaf = (...nodes: readonly Node[]): Page => ({ kind: LEAF, nodes })
export const branch = (...below: readonly (readonly [key: string | Uint8Array, page: number])[]): Page => ({
  kind: BRANCH,
  nodes: below.map(([key, first]) => ({
    key: typeof key === 'string' ? utf8(key) : key,
    first,
    flags: 0,
    data: numbers(),
  })),
})
export const large = (key: Uint8Array, first: number, page: number, pages: number): Node => ({
  ...small(key, numbers(page, 7, pages), BIG),
  first,
})

export function chain(key = 1, version = 5): Node {
  return small(Uint8Array.of(key), Uint8Array.of(...new Uint8Array(Float64Array.of(version).buffer), 1))
}

export function recordOf({ flags, depth, branches, leaves, overflowPages, entries, root }: Tree): Uint8Array {
  const bytes = Buffer.from(numbers(0, branches, leaves, overflowPages, entries, root ?? -1))
  bytes.writeUInt32LE(PAGE_BYTES, 0)
  bytes.writeUInt16LE(flags, 4)
  bytes.writeUInt16LE(depth, 6)
  return bytes
}

/** The largest value that fits in one overflow page. */
export const FULL_PAGE: number = PAGE_BYTES - HEAD

export function validPlan(): Plan {
  const one = { flags: 0, depth: 1, branches: 0, leaves: 1, overflowPages: 0, entries: 1 }
  const pages = new Map<number, Page>([
    [3, leaf(chain())],
    [4, branch(['', 5], ['m', 6])],
    [5, branch(['', 8], ['e', 7])],
    [6, branch(['', 9], ['t', 10])],
    [8, leaf(pair('a'), pair('b', 0))],
    [7, leaf(pair('e', 4), large(utf8('f'), FULL_PAGE + 1, 11, 2))],
    [9, leaf(pair('m'), large(utf8('n'), FULL_PAGE, 13, 1))],
    [10, leaf(pair('t'), pair('u'))],
    [11, { kind: OVERFLOW, pages: 2, data: summed('f', FULL_PAGE - 3) }],
    [13, { kind: OVERFLOW, pages: 1, data: summed('n', FULL_PAGE - 4) }],
    [14, branch(['', 15], [numbers(256), 16])],
    [15, leaf(small(numbers(5), numbers(4, 17, 0, -2, 19)))],
    [16, leaf(large(numbers(256), 16, 18, 1))],
    [18, { kind: OVERFLOW, pages: 1, data: numbers(1, 21) }],
  ])
  return {
    transactions: [6, 7],
    filePages: 19,
    lastPage: 21,
    free: { flags: 0x4008, depth: 2, branches: 1, leaves: 2, overflowPages: 1, entries: 2, root: 14 },
    main: { ...one, entries: 3, root: 2 },
    trees: new Map([
      ['chain\0', { ...one, flags: 0x100, root: 3 }],
      ['data\0', { flags: 0, depth: 3, branches: 3, leaves: 4, overflowPages: 3, entries: 8, root: 4 }],
      ['empty\0', { ...one, depth: 0, leaves: 0, entries: 0, root: undefined }],
    ]),
    pages,
  }
}

export function imageOf(plan: Plan): Buffer {
  const image = Buffer.alloc(Math.max(19, plan.filePages) * PAGE_BYTES)
  for (const [number, transaction] of plan.transactions.entries()) {
    const page = image.subarray(number * PAGE_BYTES)
    page.writeUInt16LE(8, 18)
    page.writeUInt32LE(0xbeefc0de, HEAD)
    page.writeUInt32LE(2, HEAD + 4)
    // The older meta page may point to pages that no longer exist.
    const main =
      transaction === Math.max(...plan.transactions)
        ? plan.main
        : { ...plan.main, root: transaction === 0 ? undefined : 17 }
    page.set([...recordOf(plan.free), ...recordOf(main), ...numbers(plan.lastPage, transaction)], HEAD + 24)
  }
  const trees = leaf(...Array.from(plan.trees, ([name, tree]) => small(utf8(name), recordOf(tree), TREE)))
  for (const [number, content] of new Map([[2, trees], ...plan.pages])) {
    const page = image.subarray(number * PAGE_BYTES)
    page.set(numbers(number, 7))
    page.writeUInt16LE(content.kind, 18)
    if (content.kind !== OVERFLOW) putNodes(page, content.nodes)
    else {
      page.writeUInt32LE(content.pages, 20)
      page.set(content.data, HEAD)
    }
  }
  return image.subarray(0, plan.filePages * PAGE_BYTES)
}

function putNodes(page: Buffer, nodes: readonly Node[]): void {
  let upper = FULL_PAGE
  for (const [i, { key, first, flags, data }] of nodes.entries()) {
    upper -= 2 * Math.ceil((8 + key.length + data.length) / 2)
    page.writeUInt16LE(upper, HEAD + 2 * i)
    page.writeUInt32LE(first, HEAD + upper)
    page.writeUInt16LE(flags, HEAD + upper + 4)
    page.writeUInt16LE(key.length, HEAD + upper + 6)
    page.set([...key, ...data], HEAD + upper + 8)
  }
  page.writeUInt16LE(2 * nodes.length, 20)
  page.writeUInt16LE(upper, 22)
}

const TREES = new Map<string, TreeContent>([
  ['chain', 'chain'],
  ['data', 'pairs'],
  ['empty', 'pairs'],
])

export type Checking = {
  readonly trees?: ReadonlyMap<string, TreeContent>
  readonly checksum?: World['checksum']
  readonly wholeBytes?: number
  /** Called before each read, whose result it may replace by a failure. `waiting` counts the other reads that run. */
  readonly onRead?: (sizeBytes: number, waiting: number) => Result<never> | undefined
}

/** Checks a file that is only in memory, as a start does. Returns `sound`, or the code and message of the failure. */
export function verdictOn(bytes: Uint8Array, options: Checking = {}): string {
  const { trees = TREES, wholeBytes = Number.POSITIVE_INFINITY, onRead } = options
  const reads: (() => void)[] = []
  let open = 0
  const file = {
    path: 'data.mdb',
    size: (done) => done(ok(bytes.length)),
    read(offset, length, done) {
      const result = onRead?.(length, reads.length) ?? ok(bytes.subarray(offset, offset + length))
      reads.push(() => done(result))
    },
    close(done) {
      open--
      done(ok())
    },
  } as Partial<DiskFile> as DiskFile
  const disk = { open: (_path: string, _options: object, done: (opened: unknown) => void) => ++open && done(ok(file)) }
  const results: Result<void>[] = []
  const world = { disk, checksum: options.checksum ?? crc32 } as unknown as World
  checkFile(world, file.path, trees, wholeBytes, (checked) => results.push(checked))
  // The last read is answered first, because a disk keeps no order.
  while (reads.length > 0) reads.pop()?.()
  const [result = err(failure('internal', 'the check does not end'))] = results
  if (results.length > 1 || open !== 0) return `the check ends ${results.length} times, with ${open} open files`
  return result.ok ? 'sound' : `${result.error.code}: ${result.error.message}`
}
