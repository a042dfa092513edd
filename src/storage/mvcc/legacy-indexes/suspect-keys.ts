/**
 * A record has up to 2,000 entries in a text index, far apart, so checking each against its record is quadratic. If no
 * entry is missing, a wrong one gives its key more entries than its record has. Only such keys need that check.
 */
import { crc32c, fromLatin1 } from '../../../platform/base/index.ts'
import { entriesAfter } from '../../../protocol/wire/index.ts'
import type { Work } from '../time-slice.ts'
import { ENTRIES_AND_MARKERS, type FieldIndex } from '../indexes/field-index.ts'
import type { FieldIndexes } from '../indexes/field-indexes.ts'

/** The keys whose hash leaves this remainder. */
type KeyClass = { readonly modulus: number; readonly remainder: number }

const ENTRIES_PER_SLICE = 500
/** Of one pass over the entries. */
const MAX_COUNTED_KEYS = 250_000

/** A key that is written meanwhile may be among them. `countOf` is the number of entries that a key should have. */
export function* suspectKeys(
  indexes: FieldIndexes,
  index: FieldIndex,
  countOf: (key: string) => number,
): Work<ReadonlySet<string>> {
  const suspects = new Set<string>()
  const classes: KeyClass[] = [{ modulus: 1, remainder: 0 }]
  for (let keys = classes.pop(); keys !== undefined; keys = classes.pop()) {
    const counts = yield* countEntries(indexes, index, keys)
    if (counts === undefined) {
      const { modulus, remainder } = keys
      classes.push({ modulus: 2 * modulus, remainder }, { modulus: 2 * modulus, remainder: remainder + modulus })
      continue
    }
    let checkedEntries = 0
    for (const [key, count] of counts) {
      if (count > countOf(key)) suspects.add(key)
      checkedEntries += count
      if (checkedEntries < ENTRIES_PER_SLICE) continue
      checkedEntries = 0
      yield
    }
  }
  return suspects
}

/** By key. Undefined if the class has too many. */
function* countEntries(
  indexes: FieldIndexes,
  index: FieldIndex,
  { modulus, remainder }: KeyClass,
): Work<ReadonlyMap<string, number> | undefined> {
  const counts = new Map<string, number>()
  for (let rest = ENTRIES_AND_MARKERS; counts.size <= MAX_COUNTED_KEYS;) {
    const entries = indexes.readEntries(index, rest, ENTRIES_PER_SLICE)
    const last = entries.at(-1)
    if (last === undefined) return counts
    for (const entry of entries) {
      const key = indexes.keyOf(index, entry)
      const isInClass = modulus === 1 || (crc32c(fromLatin1(key)) >>> 0) % modulus === remainder
      if (isInClass) counts.set(key, (counts.get(key) ?? 0) + 1)
    }
    rest = entriesAfter(rest, last, false)
    yield
  }
  return undefined
}
