/**
 * Reads an interval of an index at one revision, in chunks, while writes continue. Entries have no history, so the scan
 * ignores those of the keys that have changed since, and derives their old entries from their versions.
 */
import { concatBytes, err, failure, fromLatin1, latin1, ok, type Result } from '../../../platform/base/index.ts'
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import {
  describeIndex,
  entriesAfter,
  entriesOfRecord,
  hasEntry,
  keyOfEntry,
  MAX_ENTRY_BYTES,
} from '../../../protocol/wire/index.ts'
import { revisionKey } from '../key-layout.ts'
import { liveVersion } from '../versions.ts'
import { recordIn, type FieldIndex, type FieldIndexes } from './field-indexes.ts'

const MAX_CHANGED_KEYS = 50_000
/** More than a chunk of entries, so that a scan catches up with the writers. */
const CATCH_UP = { changes: 1_024, bytes: 1_048_576 } as const

export class IndexScan {
  readonly #indexes: FieldIndexes
  readonly #index: FieldIndex
  readonly #revision: number
  readonly #reverse: boolean
  readonly #changedKeys = new Set<string>()
  #rest: EntryInterval
  /** The entries in `#rest` that the changed keys had at the revision. */
  #rewound: string[] = []
  #nextChange: Uint8Array | undefined

  constructor(
    indexes: FieldIndexes,
    index: FieldIndex,
    { from, to }: EntryInterval,
    revision: number,
    reverse: boolean,
  ) {
    this.#indexes = indexes
    this.#index = index
    this.#revision = revision
    this.#reverse = reverse
    // The engine limits its keys. No entry sorts between a longer bound and this much of it.
    const fitted = (bound: string): string => bound.slice(0, MAX_ENTRY_BYTES + 1)
    this.#rest = { from: fitted(from), to: fitted(to) }
  }

  isDone(): boolean {
    return this.#rest.from >= this.#rest.to
  }

  /** The next entries, about `limit` or none. The index must be ready, and no write may be partly applied. */
  next(limit: number): Result<readonly string[]> {
    const caughtUp = this.#catchUp()
    if (!caughtUp.ok) return caughtUp
    if (!caughtUp.value) return ok([])
    const current = this.#indexes.readEntries(this.#index, this.#rest, limit, this.#reverse)
    const last = current[limit - 1]
    this.#rest = last === undefined ? { from: '', to: '' } : entriesAfter(this.#rest, last, this.#reverse)
    if (this.#changedKeys.size === 0) return ok(current)
    const unchanged = current.filter((entry) => !this.#changedKeys.has(keyOfEntry(this.#index, entry)))
    const passed = this.#rewound.filter((entry) => !hasEntry(this.#rest, entry))
    this.#rewound = this.#rewound.filter((entry) => hasEntry(this.#rest, entry))
    const ascending = [...unchanged, ...passed].toSorted()
    return ok(this.#reverse ? ascending.toReversed() : ascending)
  }

  /** The stored version of an entry's record. Undefined only if the index is corrupt. */
  versionOf(entry: string): Uint8Array | undefined {
    const { reader, space } = this.#indexes
    return liveVersion(reader, space, fromLatin1(keyOfEntry(this.#index, entry)), this.#revision)
  }

  /** Returns whether it has seen all changes. */
  #catchUp(): Result<boolean> {
    const { reader, space, host } = this.#indexes
    if (this.#revision === host.revision()) return ok(true)
    const start = this.#nextChange ?? revisionKey(space, this.#revision + 1, 0)
    const cursor = reader.scan(start, revisionKey(space, host.revision() + 1, 0))
    try {
      for (let changes = 0, sizeBytes = 0; changes < CATCH_UP.changes && sizeBytes < CATCH_UP.bytes; changes++) {
        if (!cursor.next()) return ok(true)
        this.#nextChange = concatBytes([cursor.key, Uint8Array.of(0)])
        const keyBytes = cursor.value.subarray(1)
        const key = latin1(keyBytes)
        if (!key.startsWith(this.#index.prefix) || this.#changedKeys.has(key)) continue
        this.#changedKeys.add(key)
        const stored = liveVersion(reader, space, keyBytes, this.#revision)
        const entries = entriesOfRecord(this.#index, key, recordIn(stored))
        if ('reason' in entries || this.#changedKeys.size > MAX_CHANGED_KEYS) return this.#tooOld()
        this.#rewound.push(...entries.filter((entry) => hasEntry(this.#rest, entry)))
        sizeBytes += stored?.length ?? 0
      }
      return ok(false)
    } finally {
      cursor.close()
    }
  }

  #tooOld(): Result<never> {
    const index = describeIndex(this.#index.definition)
    return err(failure('compacted', `${index} has changed too much since revision ${this.#revision}`))
  }
}
