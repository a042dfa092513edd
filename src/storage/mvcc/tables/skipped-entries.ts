/**
 * An index hides the records whose values a condition cannot reach: an array has the last entry of its field, and a path
 * through one has the entry of a missing field. This finds such entries, so that the query is refused as without the index.
 */
import type { EntryInterval, FieldPath } from '../../../protocol/wire/index.ts'
import { encodeComparable, entriesAfter, spellField, successor } from '../../../protocol/wire/index.ts'
import { mayHaveOdd, type FieldIndex, type FieldIndexes } from '../indexes/field-indexes.ts'
import type { Branch } from './planner.ts'

const [MISSING, COMPOSITE] = [encodeComparable(null), encodeComparable([])]
/** Of one interval. An optional field that no record has yet must not make each lookup read the whole table. */
const MAX_PROBED = 1_000
const CHUNK = 50

/** `head` is the tenant's. Each chunk is read when it is requested, so the caller may pause between them. */
export function* skippedEntries(
  indexes: FieldIndexes,
  index: FieldIndex,
  head: string,
  branches: readonly Branch[],
  asked: readonly FieldPath[],
): Generator<readonly string[]> {
  let prefixes = branches.map(() => head)
  for (const path of index.paths) {
    if (!asked.some(({ name }) => name === path.name)) return
    for (const prefix of new Set(prefixes)) {
      const [missing, composite] = [under(prefix + MISSING), under(prefix + COMPOSITE)]
      if (!path.isArray && mayHaveOdd(index)) yield* chunksOf(indexes, index, composite)
      if (path.steps.length <= 1) continue
      // One value shows that the path is right.
      const [value] = indexes.readEntries(index, { from: missing.to, to: composite.to }, 1)
      if (value === undefined) yield* chunksOf(indexes, index, missing)
    }
    // The branches have all values of the later fields.
    const field = spellField(path)
    if (branches[0]?.fixed.has(field) !== true) return
    prefixes = prefixes.map((prefix, at) => prefix + (branches[at]?.fixed.get(field) ?? ''))
  }
}

const under = (prefix: string): EntryInterval => ({ from: prefix, to: successor(prefix) })

function* chunksOf(indexes: FieldIndexes, index: FieldIndex, interval: EntryInterval): Generator<readonly string[]> {
  for (let [rest, count] = [interval, 0]; count < MAX_PROBED; count += CHUNK) {
    const entries = indexes.readEntries(index, rest, CHUNK)
    const last = entries.at(-1)
    if (last === undefined) return
    yield entries
    rest = entriesAfter(rest, last, false)
  }
}
