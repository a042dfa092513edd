/** Merges segments into one, in memory and in steps. It reads nothing but its inputs, which must be loaded. */
import { hasBit } from './bitmaps.ts'
import type { DictionaryCursor } from './dictionary.ts'
import { SegmentWriter, type EncodedSegment, type Segment } from './segment.ts'

export type MergeInput = { readonly segment: Segment; readonly dead: Uint8Array | undefined }

export type MergeOutput = EncodedSegment & {
  /** For each input, the new numbers of its entries, or `DROPPED`. */
  readonly numbers: readonly Int32Array[]
}

/** Each step yields its work, which is measured in the bytes that it would take in a segment. */
export type Steps<T> = Generator<number, T, undefined>

export const DROPPED = -1
/** What a key costs beside its characters, compared with a posting. */
const KEY_WORK = 16

export function* mergeSegments(inputs: readonly MergeInput[], stepWork: number): Steps<MergeOutput> {
  let [entryBytes, termBytes] = [0, 0]
  for (const { segment } of inputs) {
    entryBytes += segment.shape.termsAt
    termBytes += segment.shape.sizeBytes - segment.shape.termsAt
  }
  const writer = new SegmentWriter(entryBytes, termBytes)
  const numbers = inputs.map(({ segment }) => new Int32Array(segment.shape.entryCount))
  const cursors = inputs.map(({ segment }) => segment.entries.cursor())
  let work = 0
  for (let at = leastOf(cursors); at >= 0; at = leastOf(cursors)) {
    const cursor = cursors[at] as DictionaryCursor
    const [entry, renumbered] = [cursor.key as string, numbers[at] as Int32Array]
    renumbered[cursor.rank] = hasBit(inputs[at]?.dead, cursor.rank) ? DROPPED : writer.addEntry(entry)
    cursor.advance()
    if ((work += KEY_WORK + entry.length) < stepWork) continue
    yield work
    work = 0
  }
  yield work
  if (inputs.some(({ segment }) => segment.shape.termCount > 0)) yield* mergeTerms(inputs, numbers, writer, stepWork)
  return { ...writer.finish(), numbers }
}

function* mergeTerms(
  inputs: readonly MergeInput[],
  numbers: readonly Int32Array[],
  writer: SegmentWriter,
  stepWork: number,
): Steps<void> {
  const cursors = inputs.map(({ segment }) => segment.terms.cursor())
  const postings = new Uint32Array(numbers.reduce((sum, { length }) => sum + length, 0))
  let renumbered = numbers[0] as Int32Array
  let [count, isSorted, work] = [0, true, 0]
  const collect = (old: number): void => {
    const number = renumbered[old] as number
    if (number === DROPPED) return
    if (count > 0 && number < (postings[count - 1] as number)) isSorted = false
    postings[count++] = number
  }
  for (let first = leastOf(cursors); first >= 0; first = leastOf(cursors)) {
    const term = cursors[first]?.key as string
    count = 0
    isSorted = true
    for (let at = first; at < cursors.length; at++) {
      const cursor = cursors[at] as DictionaryCursor
      if (cursor.key !== term) continue
      renumbered = numbers[at] as Int32Array
      inputs[at]?.segment.visitPostings(cursor.value, collect)
      cursor.advance()
      work += KEY_WORK
    }
    if (!isSorted && !writer.isDense(count)) postings.subarray(0, count).sort()
    if (count > 0) writer.addTerm(term, postings, count)
    if ((work += term.length + count) < stepWork) continue
    yield work
    work = 0
  }
  yield work
}

/** The first of the cursors with the least key, or -1 if all have ended. */
function leastOf(cursors: readonly DictionaryCursor[]): number {
  let leastAt = -1
  let least: string | undefined
  for (let at = 0; at < cursors.length; at++) {
    const { key } = cursors[at] as DictionaryCursor
    if (key === undefined || (least !== undefined && least <= key)) continue
    least = key
    leastAt = at
  }
  return leastAt
}

export function runToEnd<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}
