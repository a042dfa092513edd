/** Reads what `sharing.ts` publishes, over a store that this thread has opened for reading. */
import { compareBytes, invariant } from '../../platform/base/index.ts'
import type { SharedMemory, World } from '../../platform/world/index.ts'
import { MergedCursor } from './merged-cursor.ts'
import type { MapCursor } from './ordered-map.ts'
import { RecordCache } from './record-cache.ts'
import { SharedHeader, WORD, type SharedLocation } from './shared-header.ts'
import { bucketOf, FIRST_WORD, MISSING, SharedMemtable } from './shared-memtable.ts'
import { storeCursor } from './store-cursor.ts'
import type { EngineCursor, EngineReader, ReadOnlyStore, ScanOptions, SharedPart } from './types.ts'

export type OpenReadOnlyStore = (path: string) => ReadOnlyStore

/** lmdb is loaded only when it is needed: see `open.ts`. The result is undefined if it cannot be. */
export function loadReadOnlyLmdb(
  checksum: World['checksum'],
  done: (open: OpenReadOnlyStore | undefined) => void,
): void {
  import('./lmdb-read-only.ts').then(
    ({ openReadOnlyLmdb }) => done((path) => openReadOnlyLmdb(checksum, path)),
    () => done(undefined),
  )
}

/** Each key of a memtable costs a count one lookup in the store. */
const MAX_COUNTED_WRITES = 1_000

const never = (): number => 0

export class SharedReader implements EngineReader {
  /** The owner's numbers, as of the last `refresh`. */
  readonly owner: Float64Array
  readonly #location: SharedLocation
  readonly #has: SharedPart['has']
  readonly #openStore: OpenReadOnlyStore
  readonly #header: SharedHeader
  readonly #tables: readonly SharedMemtable[]
  readonly #cache = new RecordCache()
  /** The memtables that have writes, newest first. */
  #layers: readonly SharedMemtable[] = []
  #store: ReadOnlyStore | undefined

  constructor(memory: SharedMemory, location: SharedLocation, has: SharedPart['has'], openStore: OpenReadOnlyStore) {
    this.#location = location
    this.#has = has
    this.#openStore = openStore
    this.#header = new SharedHeader(memory, location.header)
    this.#tables = location.tables.map((buffer) => new SharedMemtable(memory, buffer))
    this.owner = this.#header.owner
  }

  /** Moves to the newest published state. Only if that is `readable` may reads follow, and then `finish`. */
  refresh(): 'readable' | 'unavailable' | 'ended' {
    const header = this.#header
    const { words } = header
    if (header.hasEnded()) return 'ended'
    const loaded = header.load()
    if (loaded === 'busy') return 'unavailable'
    if (loaded === 'changed') {
      const fresh = this.#layer(WORD.fresh, WORD.freshEnd)
      const frozen = words[WORD.oldest] === words[WORD.fresh] ? [] : this.#layer(WORD.oldest, WORD.frozenEnd)
      this.#layers = [...fresh, ...frozen]
    }
    return words[WORD.isComplete] === 1 ? 'readable' : 'unavailable'
  }

  /** Returns whether all that was read since `refresh` is of the published state. Otherwise it may be garbage. */
  finish(): boolean {
    // An application that then blocks its thread must not pin the store's free pages.
    this.#store?.release()
    return this.#header.isStillCurrent()
  }

  close(): void {
    this.#store?.close()
    this.#store = undefined
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.peek(key)?.slice()
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    invariant(this.#has(key), 'reads-shared-part')
    const bucket = bucketOf(key)
    const stamp = this.#header.stamps[bucket] as number
    const oldest = this.#header.words[WORD.oldest] as number
    const cached = this.#cache.find(key, bucket, stamp)
    if (cached !== undefined) return cached
    const mayBeUnflushed = stamp >= oldest
    if (mayBeUnflushed)
      for (const layer of this.#layers) {
        const found = layer.lookup(key, bucket)
        if (found !== MISSING) return found
      }
    const stored = this.#opened().peek(this.#location.slot, key)
    if (stored !== undefined && !mayBeUnflushed) this.#cache.add(key, bucket, stored, oldest)
    return stored
  }

  /** The interval must have keys of only one kind. */
  scan(start: Uint8Array, end: Uint8Array, options: ScanOptions = {}): EngineCursor {
    const reverse = options.reverse === true
    const layers = this.#cursors(start, end, reverse)
    const parts = compareBytes(start, end) < 0 ? [{ start, end, slot: this.#location.slot }] : []
    const stored = storeCursor(this.#opened(), parts, options, undefined)
    return new MergedCursor(() => [...layers, stored], never, never, reverse)
  }

  count(start: Uint8Array, end: Uint8Array, most: number | undefined): number | undefined {
    const [store, { slot }] = [this.#opened(), this.#location]
    let count = store.count(slot, start, end, most)
    if (count === undefined) return undefined
    let writes = 0
    for (const [at, layer] of this.#layers.entries()) {
      const newer = this.#layers[at - 1]
      for (const cursor = layer.cursor(start, end, false); cursor?.next() === true;) {
        if (++writes > MAX_COUNTED_WRITES) return undefined
        const { key, value } = cursor
        if (newer !== undefined && newer.lookup(key, bucketOf(key)) !== MISSING) continue
        count += Number(value !== undefined) - Number(store.peek(slot, key) !== undefined)
      }
    }
    return count
  }

  #opened(): ReadOnlyStore {
    return (this.#store ??= this.#openStore(this.#location.path))
  }

  #layer(serialWord: number, endWord: number): readonly SharedMemtable[] {
    const { words } = this.#header
    const table = this.#tables[(words[serialWord] as number) % 2] as SharedMemtable
    table.limit = words[endWord] as number
    return table.limit > FIRST_WORD ? [table] : []
  }

  #cursors(start: Uint8Array, end: Uint8Array, reverse: boolean): readonly MapCursor<Uint8Array | undefined>[] {
    invariant(this.#has(start), 'reads-shared-part')
    return this.#layers.map((layer) => layer.cursor(start, end, reverse)).filter((cursor) => cursor !== undefined)
  }
}
