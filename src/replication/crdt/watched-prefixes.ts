/** Index from key prefixes to watchers. Matching a key costs one lookup per distinct prefix length. */
import { latin1 } from '../../platform/base/index.ts'
import type { CrdtEntry } from '../../protocol/wire/index.ts'

export interface WatchedPrefixes<Watcher> {
  add(watcher: Watcher, prefixes: readonly Uint8Array[]): void
  remove(watcher: Watcher, prefixes: readonly Uint8Array[]): void
  /** Groups the CRDT entries by the watchers they match. `cells` is indexed by the latin1 form of the keys. */
  match(entries: ReadonlyMap<string, CrdtEntry>): ReadonlyMap<Watcher, readonly CrdtEntry[]>
}

export function createWatchedPrefixes<Watcher>(): WatchedPrefixes<Watcher> {
  const watchers = new Map<string, Set<Watcher>>()
  /** Number of distinct watched prefixes of each length. */
  const lengths = new Map<number, number>()

  return {
    add(watcher, prefixes) {
      for (const prefix of prefixes.map((bytes) => latin1(bytes))) {
        const existing = watchers.get(prefix)
        if (existing === undefined) {
          watchers.set(prefix, new Set([watcher]))
          lengths.set(prefix.length, (lengths.get(prefix.length) ?? 0) + 1)
        } else existing.add(watcher)
      }
    },
    remove(watcher, prefixes) {
      for (const prefix of prefixes.map((bytes) => latin1(bytes))) {
        const existing = watchers.get(prefix)
        existing?.delete(watcher)
        if (existing?.size !== 0) continue
        watchers.delete(prefix)
        const remaining = (lengths.get(prefix.length) ?? 0) - 1
        if (remaining === 0) lengths.delete(prefix.length)
        else lengths.set(prefix.length, remaining)
      }
    },
    match(entries) {
      const matches = new Map<Watcher, CrdtEntry[]>()
      if (watchers.size === 0) return matches
      for (const [key, entry] of entries)
        for (const length of lengths.keys())
          for (const watcher of (key.length < length ? undefined : watchers.get(key.slice(0, length))) ?? []) {
            const matched = matches.get(watcher)
            if (matched === undefined) matches.set(watcher, [entry])
            else matched.push(entry)
          }
      return matches
    },
  }
}
