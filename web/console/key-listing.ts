/**
 * Lists keys and common prefixes under a prefix, like S3's listing with the delimiter `/`. The scan skips past each
 * folder that it finds, so a folder with a million keys costs no more than one with two.
 */
import { compareBytes, EMPTY } from '../../src/platform/base/index.ts'
import { keyAfter, prefixEnd } from '../../src/client/index.ts'
import type { Keyspace, ReadOptions } from './keyspace.ts'
import { hasNoEnd, type KeyRange } from './readable-ranges.ts'

const SLASH = 0x2f
/** Time budget for one page, because uncompacted tombstones slow range reads down. */
const LIMIT_MS = 1_000
const MAX_KEYS_PER_READ = 1_000

export type Entry = {
  readonly name: Uint8Array
  readonly isFolder: boolean
  /** The size of a key's value. A folder has none. */
  readonly sizeBytes: number | undefined
  /** Of a key's last write. */
  readonly modRevision?: number
}
export type Listing = {
  readonly entries: readonly Entry[]
  readonly hasMore: boolean
}

export type FolderRequest = {
  readonly prefix: Uint8Array
  /** The ranges to list, all under the prefix and in key order. */
  readonly ranges: readonly KeyRange[]
  readonly most: number
}

export async function listFolder(
  keyspace: Pick<Keyspace, 'list'>,
  { prefix, ranges, most }: FolderRequest,
  options: ReadOptions,
): Promise<Listing> {
  const endMs = performance.now() + LIMIT_MS
  const entries: Entry[] = []
  let from: Uint8Array = EMPTY
  // Read one extra key to detect a next page.
  let limit = Math.min(most + 1, MAX_KEYS_PER_READ)
  for (const { key: start, rangeEnd } of ranges) {
    if (compareBytes(from, start) < 0) from = start
    while (hasNoEnd(rangeEnd) || compareBytes(from, rangeEnd) < 0) {
      const { kvs, more } = await keyspace.list({ key: from, rangeEnd }, limit, options)
      const before = entries.length
      for (const { key, valueSizeBytes, modRevision } of kvs) {
        // The key belongs to a folder that is already listed.
        if (compareBytes(key, from) < 0) continue
        if (entries.length === most) return { entries, hasMore: true }
        const slash = key.indexOf(SLASH, prefix.length)
        const isFolder = slash !== -1
        const name = isFolder ? key.slice(0, slash + 1) : key
        entries.push({
          name,
          isFolder,
          ...(isFolder ? { sizeBytes: undefined } : { sizeBytes: valueSizeBytes, modRevision }),
        })
        from = isFolder ? prefixEnd(name) : keyAfter(key)
      }
      if (!more) break
      if (performance.now() > endMs) return { entries, hasMore: true }
      const found = entries.length - before
      // Shrink the next read if most keys collapsed into a few folders.
      limit = found === kvs.length ? Math.min(limit * 4, MAX_KEYS_PER_READ) : found * 2
    }
  }
  return { entries, hasMore: false }
}

/** Returns the ancestor folders of a prefix, outermost first: `a/b/c` gives `a/` and `a/b/`. */
export function parentFolders(prefix: Uint8Array): readonly Uint8Array[] {
  return [...prefix.entries()].flatMap(([at, byte]) => (byte === SLASH ? [prefix.slice(0, at + 1)] : []))
}

/** Strips the folder of `prefix` from a name: `a/b/c` becomes `b/c` for the prefixes `a/` and `a/b`. */
export function stripFolder(name: Uint8Array, prefix: Uint8Array): Uint8Array {
  return name.slice((parentFolders(prefix).at(-1) ?? EMPTY).length)
}
