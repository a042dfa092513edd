/** Index from key prefixes to watchers. Matching a key costs one lookup per distinct prefix length. */
import { latin1 } from '../../platform/base/index.ts'
import type { CrdtEntry } from '../../protocol/wire/index.ts'

export interface WatchedPrefixes<Watcher> {
  add(watcher: Watcher, prefixes: readonly Uint8Array[]): void
  remove(watcher: Watcher, prefixes: readonly Uint8Array[]): void
  /** Groups the CRDT entries by the watchers they match. `cells` is indexed by the latin1 form of the keys. */
  match(cells: ReadonlyMap<string, CrdtEntry>): ReadonlyMap<Watcher, readonly CrdtEntry[]>
}

export function createWatchedPrefixes<Watcher>(): WatchedPrefixes<Watcher> {
  const watchers = new Map<string, Set<Watcher>>()
  /** Number of distinct watched prefixes of each length. */
  const lengths = new Map<number, number>()

  return {
    add(watcher, prefixes) {
      for (const prefix of prefixes.map((one) => latin1(one))) {
        const known = watchers.get(prefix)
        if (known === undefined) {
          watchers.set(prefix, new Set([watcher]))
          lengths.set(prefix.length, (lengths.get(prefix.length) ?? 0) + 1)
        } else known.add(watcher)
      }
    },
    remove(watcher, prefixes) {
      for (const prefix of prefixes.map((one) => latin1(one))) {
        const known = watchers.get(prefix)
        known?.delete(watcher)
        if (known?.size !== 0) continue
        watchers.delete(prefix)
        const left = (lengths.get(prefix.length) ?? 0) - 1
        if (left === 0) lengths.delete(prefix.length)
        else lengths.set(prefix.length, left)
      }
    },
    match(cells) {
      const found = new Map<Watcher, CrdtEntry[]>()
      if (watchers.size === 0) return found
      for (const [key, cell] of cells)
        for (const length of lengths.keys())
          for (const watcher of (key.length < length ? undefined : watchers.get(key.slice(0, length))) ?? []) {
            const own = found.get(watcher)
            if (own === undefined) found.set(watcher, [cell])
            else own.push(cell)
          }
      return found
    },
  }
}
