/**
 * Reads a bbolt file (bolt-layout.ts), holding one page per tree level in memory. It validates each page, so a corrupt
 * file fails with `backup-damaged` instead of yielding wrong pairs or looping forever.
 */
import { compareBytes, failure, SkeinError, text } from '../../platform/base/index.ts'
import {
  BOLT_VERSION,
  BUCKET_FLAG,
  BUCKET_HEAD,
  decodeMeta,
  ELEMENT,
  PAGE_HEAD,
  PAGE_KIND,
  viewOf,
} from './bolt-layout.ts'
import type { BackupPair } from './backup-file.ts'

export type BoltSource = {
  /** The size of the bbolt file, excluding the SHA-256 that etcd appends to a snapshot. */
  readonly sizeBytes: number
  /** Reads exactly `length` bytes of the bbolt file at `offset`. The caller retains the returned array. */
  read(offset: number, length: number): Uint8Array
}

export interface BoltFile {
  readonly buckets: readonly string[]
  /** bbolt's transaction id, which increases with every change to the file. */
  readonly transaction: number
  /** A bucket's pairs in key order, as views of a page. Empty if the bucket does not exist. */
  pairs(bucket: string): Generator<BackupPair>
}

/** Possible offsets of the meta pages: bbolt uses the page size of the machine that created the file. */
const META_OFFSETS: readonly number[] = [0, 4096, 8192, 16_384, 65_536]
const MAX_PAGE_BYTES = 65_536
const META_BYTES = 64

type Element = BackupPair & { readonly isBucket: boolean }

/** Opens a bbolt file. Throws SkeinError with backup-damaged or data-newer, as does iterating over its buckets. */
export function openBolt(source: BoltSource): BoltFile {
  const metas = META_OFFSETS.flatMap((at) => {
    if (at + PAGE_HEAD + META_BYTES > source.sizeBytes) return []
    return decodeMeta(source.read(at + PAGE_HEAD, META_BYTES)) ?? []
  })
  const [meta] = metas.sort((a, b) => b.transaction - a.transaction)
  if (meta === undefined) throw damaged('neither of its two meta pages is valid')
  const { pageBytes, pages } = meta
  if (meta.version !== BOLT_VERSION)
    throw new SkeinError(
      failure('data-newer', `it has version ${meta.version} of bbolt's format, and not ${BOLT_VERSION}`),
    )
  if (pageBytes < 512 || pageBytes > MAX_PAGE_BYTES) throw damaged(`its page size of ${pageBytes} bytes is invalid`)
  if (pages * pageBytes > source.sizeBytes)
    throw damaged(`it is cut off: it has ${source.sizeBytes} of ${pages * pageBytes} bytes`)

  const page = (id: number): Uint8Array => {
    if (id < 2 || id >= pages) throw damaged(`it has no page ${id}`)
    const first = source.read(id * pageBytes, pageBytes)
    const view = viewOf(first)
    const found = view.getBigUint64(0, true)
    if (found !== BigInt(id)) throw damaged(`the header of page ${id} has the id ${found}`)
    const more = view.getUint32(12, true)
    if (more === 0) return first
    if (id + more >= pages) throw damaged(`page ${id} extends past the end of the file`)
    return source.read(id * pageBytes, (more + 1) * pageBytes)
  }

  /** Walks all elements below a page. Visiting more pages than the file has means that the tree has a cycle. */
  const walk = function* (root: Uint8Array): Generator<Element> {
    let visited = 0
    let last: Uint8Array | undefined
    const below = function* (bytes: Uint8Array): Generator<Element> {
      if (++visited > pages) throw damaged('one of its B+trees has a cycle')
      const view = viewOf(bytes)
      const kind = view.getUint16(8, true)
      if (kind !== PAGE_KIND.branch && kind !== PAGE_KIND.leaf)
        throw damaged(`a B+tree has a page of kind ${kind}, which is neither a branch nor a leaf`)
      const count = view.getUint16(10, true)
      if (PAGE_HEAD + count * ELEMENT > bytes.length) throw damaged(`a page has an invalid element count of ${count}`)
      for (let at = PAGE_HEAD; at < PAGE_HEAD + count * ELEMENT; at += ELEMENT) {
        if (kind === PAGE_KIND.branch) {
          yield* below(page(Number(view.getBigUint64(at + 8, true))))
          continue
        }
        const from = at + view.getUint32(at + 4, true)
        const middle = from + view.getUint32(at + 8, true)
        const end = middle + view.getUint32(at + 12, true)
        if (end > bytes.length) throw damaged('an element extends past the end of its page')
        const key = bytes.subarray(from, middle)
        if (last !== undefined && compareBytes(key, last) <= 0) throw damaged('its keys are not in order')
        last = key
        yield { key, value: bytes.subarray(middle, end), isBucket: view.getUint32(at, true) === BUCKET_FLAG }
      }
    }
    yield* below(root)
  }

  const buckets = new Map<string, Uint8Array>()
  for (const { key, value, isBucket } of walk(page(meta.root))) if (isBucket) buckets.set(text(key), value)
  return {
    buckets: Array.from(buckets.keys()),
    transaction: meta.transaction,
    *pairs(name) {
      const bucket = buckets.get(name)
      if (bucket === undefined) return
      if (bucket.length < BUCKET_HEAD) throw damaged(`the bucket ${name} has no page`)
      const root = Number(viewOf(bucket).getBigUint64(0, true))
      const inline = bucket.subarray(BUCKET_HEAD)
      if (root === 0 && inline.length < PAGE_HEAD) throw damaged(`the bucket ${name} has no page`)
      yield* walk(root === 0 ? inline : page(root))
    },
  }
}

function damaged(why: string): SkeinError {
  return new SkeinError(failure('backup-damaged', why))
}
