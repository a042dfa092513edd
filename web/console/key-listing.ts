/**
 * Lists keys and common prefixes under a prefix, like S3's listing with the delimiter `/`. The scan skips past each
 * folder that it finds, so a folder with a million keys costs no more than one with two.
 */
import { compareBytes, EMPTY } from '../../src/platform/base/index.ts'
import { type Client, keyAfter, prefixEnd } from '../../src/client/index.ts'
import { READ_MS } from './stale-reads.ts'

const SLASH = 0x2f
const FIRST_KEY = new Uint8Array(1)
/** Time budget for one page, because uncompacted tombstones slow range reads down. */
const LIMIT_MS = 1_000
const MAX_KEYS_PER_READ = 1_000

export type Entry = { readonly name: Uint8Array; readonly isFolder: boolean }
export type Listing = {
  readonly entries: readonly Entry[]
  readonly hasMore: boolean
}

export type FolderRequest = { readonly prefix: Uint8Array; readonly most: number; readonly serializable: boolean }

export async function listFolder(
  client: Pick<Client, 'range'>,
  folderRequest: FolderRequest,
  signal?: AbortSignal,
): Promise<Listing> {
  const { prefix, most, serializable } = folderRequest
  const rangeEnd = prefixEnd(prefix)
  const options = { keysOnly: true, withoutCount: true, serializable }
  const endMs = performance.now() + LIMIT_MS
  const entries: Entry[] = []
  let from = prefix.length === 0 ? FIRST_KEY : prefix
  // Read one extra key to detect a next page.
  let limit = Math.min(most + 1, MAX_KEYS_PER_READ)
  for (;;) {
    const request = { ...options, key: from, rangeEnd, limit }
    const { kvs, more } = await client.range(request, { timeoutMs: READ_MS, ...(signal && { signal }) })
    const before = entries.length
    for (const { key } of kvs) {
      // The key belongs to a folder that is already listed.
      if (compareBytes(key, from) < 0) continue
      if (entries.length === most) return { entries, hasMore: true }
      const slash = key.indexOf(SLASH, prefix.length)
      const name = slash === -1 ? key : key.slice(0, slash + 1)
      entries.push({ name, isFolder: slash !== -1 })
      from = slash === -1 ? keyAfter(key) : prefixEnd(name)
    }
    if (!more) return { entries, hasMore: false }
    if (performance.now() > endMs) return { entries, hasMore: true }
    const found = entries.length - before
    // Shrink the next read if most keys collapsed into a few folders.
    limit = found === kvs.length ? Math.min(limit * 4, MAX_KEYS_PER_READ) : found * 2
  }
}

/** Returns the ancestor folders of a prefix, outermost first: `a/b/c` gives `a/` and `a/b/`. */
export function parentFolders(prefix: Uint8Array): readonly Uint8Array[] {
  return [...prefix.entries()].flatMap(([at, byte]) => (byte === SLASH ? [prefix.slice(0, at + 1)] : []))
}

/** Strips the folder of `prefix` from a name: `a/b/c` becomes `b/c` for the prefixes `a/` and `a/b`. */
export function stripFolder(name: Uint8Array, prefix: Uint8Array): Uint8Array {
  return name.slice((parentFolders(prefix).at(-1) ?? EMPTY).length)
}
