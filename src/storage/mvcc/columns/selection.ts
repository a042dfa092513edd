/**
 * Selection vectors, and the filters that narrow them (Boncz et al., "MonetDB/X100", 2005). What a condition means is
 * decided in protocol/wire: its matcher is asked once for each distinct value, and for the numbers at its bounds.
 */
import type { SelectCondition } from '../../../protocol/wire/index.ts'
import { encodeComparable, encodingMatcherOf } from '../../../protocol/wire/index.ts'
import { LIVE, type ColumnTable } from './column-table.ts'
import { MISSING, NUMBER, type Column } from './column.ts'

export const VECTOR_SLOTS = 2_048
/** The slots that are still in question. All queries share it, so it is valid only until the next yield. */
export const selected: Int32Array = new Int32Array(VECTOR_SLOTS)

const UNTESTED = 0
const MATCHES = 1
const DIFFERS = 2
const NUMBER_TAG = encodeComparable(0).charAt(0)
const double = new DataView(new ArrayBuffer(8))

/** Selects the slots in `[from, to)` that were live at the revision, and returns their number. */
export function selectLive({ endedAt, endedCount }: ColumnTable, from: number, to: number, revision: number): number {
  const slots = selected
  if (endedCount === 0) {
    for (let slot = from; slot < to; slot++) slots[slot - from] = slot
    return to - from
  }
  let count = 0
  for (let slot = from; slot < to; slot++) {
    const end = endedAt[slot] as number
    if (end === LIVE || end > revision) slots[count++] = slot
  }
  return count
}

/** Selects `count` evenly spaced slots. */
export function selectSample({ ids }: ColumnTable, count: number): number {
  for (let at = 0; at < count; at++) selected[at] = Math.floor((at * ids.length) / count)
  return count
}

/** Keeps the selected slots whose numbers are within the bounds, and returns their number. */
export function keepWithin(numbers: Float64Array, least: number, greatest: number, count: number): number {
  const slots = selected
  let kept = 0
  for (let at = 0; at < count; at++) {
    const slot = slots[at] as number
    const number = numbers[slot] as number
    slots[kept] = slot
    // The CPU would mispredict a branch.
    kept += +(number >= least) & +(number <= greatest)
  }
  return kept
}

/** The least of `known` and the ids of the selected slots that lack the field. */
export function firstMissing(
  { ids }: ColumnTable,
  { codes }: Column,
  count: number,
  known: string | undefined,
): string | undefined {
  let first = known
  for (let at = 0; at < count; at++) {
    const slot = selected[at] as number
    if (codes[slot] === MISSING && (first === undefined || (ids[slot] as string) < first)) first = ids[slot]
  }
  return first
}

/** The number at which encodings pass a bound: all lower ones are before the bound, and all higher ones after it. */
function pivotOf(bound: string): number {
  if (!bound.startsWith(NUMBER_TAG)) return bound < NUMBER_TAG ? -Infinity : Infinity
  const byteAt = (at: number): number => (1 + at < bound.length ? bound.charCodeAt(1 + at) : 0)
  const isNegative = byteAt(0) < 0x80
  for (let at = 0; at < 8; at++) double.setUint8(at, byteAt(at) ^ (isNegative ? 0xff : at === 0 ? 0x80 : 0))
  const pivot = double.getFloat64(0)
  return Number.isNaN(pivot) ? (isNegative ? -Infinity : Infinity) : pivot
}

/** The neighbour of a number, towards `direction`. NaN beyond an infinity, which no comparison accepts. */
function nextNumber(number: number, direction: 1 | -1): number {
  if (number === 0) return direction * Number.MIN_VALUE
  double.setFloat64(0, number)
  double.setBigInt64(0, double.getBigInt64(0) + (Math.sign(number) === direction ? 1n : -1n))
  return double.getFloat64(0)
}

/** A number matches if it is in the set, or without one if it is within the bounds. */
type NumberTest = { readonly least: number; readonly greatest: number; readonly set?: ReadonlySet<number> }

/** A query across tenants has a filter for each, and a `oneOf` may have thousands of values. So its filters share this. */
export type CompiledCondition = {
  readonly condition: SelectCondition
  matches?: (encoding: string) => boolean
  numbers?: NumberTest
}

const NO_NUMBER: NumberTest = { least: Number.NaN, greatest: Number.NaN }

function numberTestOf(condition: SelectCondition, matches: (encoding: string) => boolean): NumberTest {
  const isMatch = (number: number): boolean => matches(encodeComparable(number))
  if (condition.type === 'range') {
    const [from, to] = [pivotOf(condition.from), pivotOf(condition.to)]
    return { least: isMatch(from) ? from : nextNumber(from, 1), greatest: isMatch(to) ? to : nextNumber(to, -1) }
  }
  const numbers = condition.values.map(pivotOf).filter(isMatch)
  if (numbers.length > 1) return { ...NO_NUMBER, set: new Set(numbers) }
  const only = numbers[0] ?? Number.NaN
  return { least: only, greatest: only }
}

export class ColumnFilter {
  readonly #column: Column
  readonly #matches: (encoding: string) => boolean
  /** By code. */
  readonly #verdicts: Uint8Array
  readonly #least: number
  readonly #greatest: number
  readonly #numbers: ReadonlySet<number> | undefined

  /** It serves the slots that the column has now. */
  constructor(column: Column, compiled: CompiledCondition) {
    const matches = (compiled.matches ??= encodingMatcherOf(compiled.condition))
    const test =
      column.numbers.length === 0 ? NO_NUMBER : (compiled.numbers ??= numberTestOf(compiled.condition, matches))
    this.#column = column
    this.#matches = matches
    this.#verdicts = new Uint8Array(column.codeCount)
    this.#least = test.least
    this.#greatest = test.greatest
    this.#numbers = test.set
  }

  /** Keeps the matches among the selected slots, and returns their number. */
  narrow(count: number): number {
    const { codes, numbers, hasOnlyNumbers } = this.#column
    const wanted = this.#numbers
    if (hasOnlyNumbers && wanted === undefined) return keepWithin(numbers, this.#least, this.#greatest, count)
    const slots = selected
    const verdicts = this.#verdicts
    let kept = 0
    for (let at = 0; at < count; at++) {
      const slot = slots[at] as number
      const code = codes[slot] as number
      let verdict = verdicts[code] as number
      // The code of numbers stays untested.
      if (verdict === UNTESTED) {
        if (code === NUMBER) verdict = +this.#hasNumber(numbers[slot] as number)
        else verdict = verdicts[code] = this.#test(code) ? MATCHES : DIFFERS
      }
      slots[kept] = slot
      kept += verdict & MATCHES
    }
    return kept
  }

  #hasNumber(number: number): boolean {
    return this.#numbers?.has(number) ?? (number >= this.#least && number <= this.#greatest)
  }

  #test(code: number): boolean {
    const { elements, encodings } = this.#column
    return elements?.[code]?.some(this.#matches) ?? this.#matches(encodings[code] as string)
  }
}
