/** Finds the intervals that contain an index entry without testing all: it begins with the common prefix of their ends. */
import { hasEntry, type EntryInterval } from '../../../protocol/wire/index.ts'

type Item<T> = { readonly interval: EntryInterval; readonly value: T }

export class IntervalLookup<T> {
  /** By the length of the common prefix, and then by that prefix. */
  readonly #byLength = new Map<number, Map<string, Set<Item<T>>>>()

  get isEmpty(): boolean {
    return this.#byLength.size === 0
  }

  /** Returns the function that removes it. */
  add(interval: EntryInterval, value: T): () => void {
    const prefix = commonPrefix(interval)
    const item = { interval, value }
    const byPrefix = this.#byLength.get(prefix.length) ?? new Map<string, Set<Item<T>>>()
    const items = byPrefix.get(prefix) ?? new Set()
    this.#byLength.set(prefix.length, byPrefix.set(prefix, items.add(item)))
    return () => {
      if (!items.delete(item) || items.size > 0) return
      byPrefix.delete(prefix)
      if (byPrefix.size === 0) this.#byLength.delete(prefix.length)
    }
  }

  forEach(visit: (value: T, interval: EntryInterval) => void): void {
    for (const byPrefix of this.#byLength.values())
      for (const items of byPrefix.values()) for (const { interval, value } of items) visit(value, interval)
  }

  forEachContaining(entry: string, visit: (value: T) => void): void {
    for (const [length, byPrefix] of this.#byLength)
      for (const { interval, value } of byPrefix.get(entry.slice(0, length)) ?? [])
        if (hasEntry(interval, entry)) visit(value)
  }
}

function commonPrefix({ from, to }: EntryInterval): string {
  let length = 0
  while (length < from.length && from[length] === to[length]) length++
  return from.slice(0, length)
}
