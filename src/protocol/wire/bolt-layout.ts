/**
 * The file layout of bbolt, which etcd uses for its database and snapshots. Numbers are little-endian.
 *
 * ```
 * page     id u64, kind u16, element count u16, overflow pages u32, then the elements
 * leaf     flags u32 (1: a bucket), offset of the key from this element u32, key length u32, value length u32
 * branch   offset of the key from this element u32, key length u32, page u64
 * meta     magic u32, version u32, page size u32, flags u32, root page u64, sequence u64, freelist page u64,
 *          page count u64, transaction u64, FNV-1a of all this u64
 * bucket   root page u64, sequence u64; root 0 means an inline bucket, whose page follows in the same value
 * ```
 *
 * Pages 0 and 1 are meta pages; the one with the higher transaction id wins. An etcd snapshot appends the file's
 * SHA-256. Source: etcd-io/bbolt `internal/common`.
 */
export const PAGE_HEAD = 16
export const ELEMENT = 16
export const BUCKET_HEAD = 16
export const BUCKET_FLAG = 1
export const PAGE_KIND = { branch: 1, leaf: 2, meta: 4, freeList: 16 } as const
export const BOLT_MAGIC = 0xed_0c_da_ed
export const BOLT_VERSION = 2

const META_BYTES = 64
const CHECKSUMMED_BYTES = 56

export type BoltMeta = {
  readonly pageBytes: number
  /** The root page of the tree of buckets. */
  readonly root: number
  readonly freeList: number
  readonly pages: number
  readonly transaction: number
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Whether the bytes start like a bbolt file, such as an etcd database or snapshot. */
export function isBolt(bytes: Uint8Array): boolean {
  return bytes.length >= PAGE_HEAD + 4 && viewOf(bytes).getUint32(PAGE_HEAD, true) === BOLT_MAGIC
}

/** Decodes a meta page without its page header. Undefined if the magic number or checksum is wrong. */
export function decodeMeta(bytes: Uint8Array): (BoltMeta & { readonly version: number }) | undefined {
  if (bytes.length < META_BYTES) return undefined
  const view = viewOf(bytes)
  if (view.getUint32(0, true) !== BOLT_MAGIC) return undefined
  if (view.getBigUint64(CHECKSUMMED_BYTES, true) !== fnv(bytes.subarray(0, CHECKSUMMED_BYTES))) return undefined
  const number = (at: number): number => Number(view.getBigUint64(at, true))
  return {
    version: view.getUint32(4, true),
    pageBytes: view.getUint32(8, true),
    root: number(16),
    freeList: number(32),
    pages: number(40),
    transaction: number(48),
  }
}

export function encodeMeta({ pageBytes, root, freeList, pages, transaction }: BoltMeta): Uint8Array {
  const bytes = new Uint8Array(META_BYTES)
  const view = viewOf(bytes)
  view.setUint32(0, BOLT_MAGIC, true)
  view.setUint32(4, BOLT_VERSION, true)
  view.setUint32(8, pageBytes, true)
  for (const [at, value] of [
    [16, root],
    [32, freeList],
    [40, pages],
    [48, transaction],
  ] as const)
    view.setBigUint64(at, BigInt(value), true)
  view.setBigUint64(CHECKSUMMED_BYTES, fnv(bytes.subarray(0, CHECKSUMMED_BYTES)), true)
  return bytes
}

function fnv(bytes: Uint8Array): bigint {
  let sum = 0xcbf2_9ce4_8422_2325n
  for (const byte of bytes) sum = BigInt.asUintN(64, (sum ^ BigInt(byte)) * 0x100_0000_01b3n)
  return sum
}
