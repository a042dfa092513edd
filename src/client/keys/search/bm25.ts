/** Okapi BM25, summed over a record's text fields. Average lengths are those of the candidates. */
import {
  parseIndexedRecord,
  visitRecordWords,
  type SearchWord,
  type TextSources,
} from '../../../protocol/wire/index.ts'

export type WeightedWord = SearchWord & { readonly weight: number }

/** A field's number of words, and how often it has each searched one. */
type FieldCounts = { length: number; readonly frequencies: number[] }

const K1 = 1.2
/** BM25's b. Among records that all have the words, the best is the one in which they are densest. */
export const LENGTH_NORMALIZATION = { fullMatches: 1, partialMatches: 0.75 } as const
/** The first field is usually a title. */
const FIRST_FIELD_WEIGHT = 5
/** A word that only begins with the last searched one counts less than that word itself. */
const COMPLETION_FREQUENCY = 0.25
/** So does another form of a word, such as the `c` of `c++`. */
const FORM_FREQUENCY = 0.5

/** The weight of a word that `count` of `total` records have. */
export const inverseFrequency = (count: number, total: number): number =>
  Math.log(1 + (Math.max(0, total - count) + 0.5) / (count + 0.5))

/** Best first. Equal scores keep their order. */
export function rankByBm25<Record extends { readonly value: Uint8Array }>(
  records: readonly Record[],
  sources: TextSources,
  words: readonly WeightedWord[],
  b: number,
): readonly Record[] {
  if (records.length < 2 || words.length === 0) return records
  const counted = records.map((record) => ({ record, fields: countWords(record.value, sources, words) }))
  const averages = sources.texts.map(
    (_path, at) => counted.reduce((sum, { fields }) => sum + (fields[at] as FieldCounts).length, 0) / records.length,
  )
  const scoreOf = ({ length, frequencies }: FieldCounts, at: number): number => {
    if (length === 0) return 0
    const saturation = K1 * (1 - b + (b * length) / (averages[at] as number))
    const score = words.reduce((sum, { weight }, wordAt) => {
      const frequency = frequencies[wordAt] as number
      return sum + (weight * frequency * (K1 + 1)) / (frequency + saturation)
    }, 0)
    return at === 0 ? FIRST_FIELD_WEIGHT * score : score
  }
  return counted
    .map(({ record, fields }) => ({ record, score: fields.reduce((sum, field, at) => sum + scoreOf(field, at), 0) }))
    .toSorted((a, b) => b.score - a.score)
    .map(({ record }) => record)
}

function countWords(value: Uint8Array, sources: TextSources, words: readonly SearchWord[]): FieldCounts[] {
  const fields = sources.texts.map(() => ({ length: 0, frequencies: words.map(() => 0) }))
  visitRecordWords(parseIndexedRecord(value), sources, (found, position, isForm) => {
    const field = fields[position] as FieldCounts
    if (!isForm) field.length++
    for (let at = 0; at < words.length; at++) {
      const { word, isPrefix } = words[at] as SearchWord
      const frequency = found === word ? 1 : isPrefix && found.startsWith(word) ? COMPLETION_FREQUENCY : 0
      field.frequencies[at] = (field.frequencies[at] as number) + (isForm ? FORM_FREQUENCY : 1) * frequency
    }
    return true
  })
  return fields
}
