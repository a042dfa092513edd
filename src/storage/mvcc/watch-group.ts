/**
 * Indexes watchers by what they watch, so that a change finds its watchers without testing all of them. Single keys and
 * prefixes are found by lookup. Other ranges are tested one by one, and watchers of equal ranges share one test.
 */
import { compareBytes, latin1 } from '../../platform/base/index.ts'

/**
 * The range `[key, rangeEnd)` as in etcd: an empty end stands for the single key, and an end of one zero byte for no
 * upper bound.
 */
export type WatchedRange = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }

type Ranged<W> = WatchedRange & { readonly watchers: Set<W> }

export class WatchGroup<W extends { readonly range: WatchedRange }> {
  readonly #keys = new Map<string, Set<W>>()
  readonly #prefixes = new Map<string, Set<W>>()
  /** The number of watched prefixes of each length. */
  readonly #lengths = new Map<number, number>()
  readonly #ranges = new Map<string, Ranged<W>>()
  readonly #all = new Set<W>()

  get size(): number {
    return this.#all.size
  }

  all(): Iterable<W> {
    return this.#all
  }

  add(watcher: W): void {
    const { key, rangeEnd } = watcher.range
    this.#all.add(watcher)
    if (rangeEnd.length === 0) return addTo(this.#keys, latin1(key), watcher)
    if (isPrefix(key, rangeEnd)) {
      const name = latin1(key)
      if (!this.#prefixes.has(name)) this.#lengths.set(key.length, (this.#lengths.get(key.length) ?? 0) + 1)
      return addTo(this.#prefixes, name, watcher)
    }
    const name = rangeName(watcher.range)
    const existing = this.#ranges.get(name)
    if (existing === undefined) this.#ranges.set(name, { key, rangeEnd, watchers: new Set([watcher]) })
    else existing.watchers.add(watcher)
  }

  delete(watcher: W): void {
    if (!this.#all.delete(watcher)) return
    const { key, rangeEnd } = watcher.range
    if (rangeEnd.length === 0) {
      deleteFrom(this.#keys, latin1(key), watcher)
    } else if (isPrefix(key, rangeEnd)) {
      if (deleteFrom(this.#prefixes, latin1(key), watcher)) {
        const left = (this.#lengths.get(key.length) ?? 1) - 1
        if (left === 0) this.#lengths.delete(key.length)
        else this.#lengths.set(key.length, left)
      }
    } else {
      const name = rangeName(watcher.range)
      const existing = this.#ranges.get(name)
      existing?.watchers.delete(watcher)
      if (existing?.watchers.size === 0) this.#ranges.delete(name)
    }
  }

  /** Whether any watcher's range contains `key`. */
  covers(key: Uint8Array): boolean {
    if (this.#keys.size > 0 && this.#keys.has(latin1(key))) return true
    for (const length of this.#lengths.keys())
      if (length <= key.length && this.#prefixes.has(latin1(key, length))) return true
    for (const range of this.#ranges.values()) if (contains(range, key)) return true
    return false
  }

  /** Visits each watcher whose range contains `key` once. */
  match(key: Uint8Array, visit: (watcher: W) => void): void {
    if (this.#keys.size > 0) for (const watcher of this.#keys.get(latin1(key)) ?? []) visit(watcher)
    for (const length of this.#lengths.keys()) {
      if (length <= key.length) for (const watcher of this.#prefixes.get(latin1(key, length)) ?? []) visit(watcher)
    }
    for (const range of this.#ranges.values()) if (contains(range, key)) for (const w of range.watchers) visit(w)
  }
}

function contains({ key: start, rangeEnd }: WatchedRange, key: Uint8Array): boolean {
  return compareBytes(key, start) >= 0 && (isUnbounded(rangeEnd) || compareBytes(key, rangeEnd) < 0)
}

export function isUnbounded(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0
}

/**
 * Whether the range contains exactly the keys that begin with `key`. The end of such a range equals `key` with its last
 * byte increased by one.
 */
function isPrefix(key: Uint8Array, rangeEnd: Uint8Array): boolean {
  const last = key.length - 1
  if (rangeEnd.length !== key.length || (key[last] as number) + 1 !== rangeEnd[last]) return false
  for (let i = 0; i < last; i++) if (key[i] !== rangeEnd[i]) return false
  return true
}

function rangeName({ key, rangeEnd }: WatchedRange): string {
  return `${key.length}:${latin1(key)}${latin1(rangeEnd)}`
}

function addTo<W>(map: Map<string, Set<W>>, name: string, watcher: W): void {
  const existing = map.get(name)
  if (existing === undefined) map.set(name, new Set([watcher]))
  else existing.add(watcher)
}

/** Removes a watcher from the set under `name`. Returns true if that emptied the set. */
function deleteFrom<W>(map: Map<string, Set<W>>, name: string, watcher: W): boolean {
  const existing = map.get(name)
  existing?.delete(watcher)
  return existing?.size === 0 && map.delete(name)
}
