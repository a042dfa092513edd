/**
 * The keys that have been written after a read's revision. Entries have no history, so a scan derives theirs from the
 * records. All scans of one read share this walk of the space's changes.
 */
import { concatBytes, latin1, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { revisionKey } from '../key-layout.ts'

/** More than a chunk of entries, so that a scan catches up with the writers. */
export const CHANGES_PER_STEP = 1_024
const MAX_CHANGED_KEYS = 50_000
/** What a string in a set takes on the heap, beside its characters. */
export const HELD_STRING_BYTES = 80
const NO_KEYS: readonly string[] = []

export type ChangingStore = {
  readonly reader: EngineReader
  readonly space: SpaceId
  readonly host: { readonly revision: () => number }
}

/** What one scan sees of the changes. */
export type ScanChanges = { readonly all: ChangedKeys; readonly group: string }

export class ChangedKeys {
  /** The changes of any key that it has read. */
  walkedCount = 0
  sizeBytes = 0
  readonly #store: ChangingStore
  readonly #revision: number
  readonly #groupOf: (key: string) => string | undefined
  readonly #known = new Set<string>()
  readonly #byGroup = new Map<string, string[]>()
  #nextChange: Uint8Array | undefined

  /** `groupOf` names the scans that a key concerns, or is undefined if the read ignores it. */
  constructor(store: ChangingStore, revision: number, groupOf: (key: string) => string | undefined) {
    this.#store = store
    this.#revision = revision
    this.#groupOf = groupOf
  }

  get keyCount(): number {
    return this.#known.size
  }

  /** The list only grows at its end. */
  keysOf(group: string): readonly string[] {
    return this.#byGroup.get(group) ?? NO_KEYS
  }

  /** Reads the next changes. */
  catchUp(): 'current' | 'behind' | 'too-many' {
    const { reader, space, host } = this.#store
    if (this.#revision === host.revision()) return 'current'
    const start = this.#nextChange ?? revisionKey(space, this.#revision + 1, 0)
    const cursor = reader.scan(start, revisionKey(space, host.revision() + 1, 0))
    try {
      for (let changes = 0; changes < CHANGES_PER_STEP; changes++) {
        if (!cursor.next()) return 'current'
        this.walkedCount++
        this.#nextChange = concatBytes([cursor.key, Uint8Array.of(0)])
        this.#add(latin1(cursor.value.subarray(1)))
        if (this.#known.size > MAX_CHANGED_KEYS) return 'too-many'
      }
      return 'behind'
    } finally {
      cursor.close()
    }
  }

  #add(key: string): void {
    const group = this.#groupOf(key)
    if (group === undefined || this.#known.has(key)) return
    this.#known.add(key)
    this.sizeBytes += HELD_STRING_BYTES + key.length
    if (this.#byGroup.get(group)?.push(key) === undefined) this.#byGroup.set(group, [key])
  }
}
