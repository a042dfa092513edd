/** One field of a tenant's records, by slot. Numbers are stored as they are, and other values as dictionary codes. */
import { invariant } from '../../../platform/base/index.ts'
import type { FieldPath, JsonScalar, TableRow } from '../../../protocol/wire/index.ts'
import { encodeComparable, fieldReaderOf, isBeyondReach, parseField } from '../../../protocol/wire/index.ts'

/** The codes that every dictionary begins with. The value of a `NUMBER` is in `numbers`. */
export const NUMBER = 0
export const MISSING = 1
export const NULL = 2
export const COMPOSITE = 3

/** Most tenants are small. V8 keeps a list of the first length on the heap, which is much cheaper. */
const FIRST_LENGTHS = [8, 128] as const
const NO_CODES = new Uint32Array(0)
export const NO_NUMBERS: Float64Array = new Float64Array(0)
const NO_ELEMENTS: readonly string[] = []
/** 0 stands for any number: between two types, the tag alone decides. */
const FIRST_ENCODINGS: readonly string[] = [0, null, null, {}].map(encodeComparable)
/** On the heap, beside characters. An entry has two strings, their places in lists, and an entry of a Map. */
const HEAP_BYTES = { column: 900, entry: 130, element: 56, listed: 8 } as const
/** A dictionary refuses long texts once it has more than this for each slot, so a few outliers do no harm. */
const TEXT = { longLength: 256, freeBytes: 65_536, bytesPerSlot: 256 } as const
/** UTF-8 has none, so different strings would have one encoding. */
const LONE_SURROGATE = /\p{Surrogate}/u

/** The same list if it has the slot, or else a longer copy. */
export function withSlot<List extends Uint32Array | Float64Array>(
  list: List,
  slot: number,
  type: new (length: number) => List,
): List {
  if (slot < list.length) return list
  const grown = new type(FIRST_LENGTHS.find((length) => slot < length) ?? slot + (slot >> 1))
  grown.set(list)
  return grown
}

export class Column {
  /** Undefined for a part of the key. */
  readonly path: FieldPath | undefined
  /** By slot. An append may replace these lists, so a query must not keep them across time slices. */
  codes: Uint32Array = NO_CODES
  numbers: Float64Array = NO_NUMBERS
  /** By code. */
  readonly values: JsonScalar[] = [0, null, null, null]
  readonly encodings: string[] = [...FIRST_ENCODINGS]
  /** By code, in the place of those two if the field names the elements of an array. They are encoded. */
  readonly elements: (readonly string[])[] | undefined
  /** The slots whose values it does not hold: refused texts, and values that may be beyond a query's reach. */
  readonly irregularSlots: number[] = []
  hasOnlyNumbers = true
  hasMissing = false
  hasFractions = false
  maxMagnitude = 0
  readonly #read: (row: TableRow) => unknown
  readonly #codeOf = new Map<string | boolean, number>()
  #dictionaryBytes = 0

  constructor(field: string) {
    this.path = parseField(field)
    this.#read = fieldReaderOf(field)
    this.elements = this.path?.isArray === true ? FIRST_ENCODINGS.map(() => NO_ELEMENTS) : undefined
  }

  get codeCount(): number {
    return (this.elements ?? this.encodings).length
  }

  sizeBytes(): number {
    const listBytes = this.codes.byteLength + this.numbers.byteLength + HEAP_BYTES.listed * this.irregularSlots.length
    return HEAP_BYTES.column + this.#dictionaryBytes + listBytes
  }

  append(slot: number, row: TableRow): void {
    const value = this.#read(row)
    const { path } = this
    this.codes = withSlot(this.codes, slot, Uint32Array)
    const code = path !== undefined && isBeyondReach(row.record, path) ? undefined : this.#store(slot, value)
    if (code === undefined) this.irregularSlots.push(slot)
    this.hasOnlyNumbers &&= code === NUMBER
    this.codes[slot] = code ?? COMPOSITE
  }

  valueAt(slot: number): JsonScalar {
    const code = this.codes[slot] as number
    return (code === NUMBER ? this.numbers[slot] : this.values[code]) as JsonScalar
  }

  encodingAt(slot: number): string {
    const code = this.codes[slot] as number
    return code === NUMBER ? encodeComparable(this.numbers[slot]) : (this.encodings[code] as string)
  }

  /** -1, 0 or 1, as the encodings of the two slots compare. */
  compare(slot: number, other: number): number {
    const code = this.codes[slot] as number
    const otherCode = this.codes[other] as number
    if (code === NUMBER && otherCode === NUMBER) {
      const number = this.numbers[slot] as number
      const otherNumber = this.numbers[other] as number
      return number < otherNumber ? -1 : number > otherNumber ? 1 : 0
    }
    if (code === otherCode) return 0
    const encoding = this.encodings[code] as string
    const otherEncoding = this.encodings[otherCode] as string
    return encoding < otherEncoding ? -1 : encoding === otherEncoding ? 0 : 1
  }

  /** Frees its memory, although a paused query may still refer to it. */
  release(): void {
    this.codes = NO_CODES
    this.numbers = NO_NUMBERS
    for (const list of [this.values, this.encodings, this.elements ?? [], this.irregularSlots]) list.length = 0
    this.#codeOf.clear()
  }

  /** Returns the value's code, or undefined if it is irregular. */
  #store(slot: number, value: unknown): number | undefined {
    if (value === null) return NULL
    if (value === undefined) {
      this.hasMissing = true
      return MISSING
    }
    if (this.elements !== undefined) return this.#storeArray(slot, Array.isArray(value) ? value : [value])
    if (typeof value === 'string' || typeof value === 'boolean')
      return this.#codeOf.get(value) ?? this.#define(slot, value)
    if (typeof value !== 'number') return Array.isArray(value) ? undefined : COMPOSITE
    this.numbers = withSlot(this.numbers, slot, Float64Array)
    this.numbers[slot] = value
    this.hasFractions ||= !Number.isInteger(value)
    this.maxMagnitude = Math.max(this.maxMagnitude, Math.abs(value))
    return NUMBER
  }

  #define(slot: number, value: string | boolean): number | undefined {
    const text = String(value)
    if (this.#refuses(slot, text) || LONE_SURROGATE.test(text)) return undefined
    const encoding = encodeComparable(value)
    const code = this.encodings.push(encoding) - 1
    this.values.push(value)
    this.#codeOf.set(value, code)
    this.#dictionaryBytes += HEAP_BYTES.entry + 2 * encoding.length
    return code
  }

  #storeArray(slot: number, items: readonly unknown[]): number | undefined {
    invariant(this.elements !== undefined, 'column-of-arrays')
    const encodings = items.map(encodeComparable)
    // No encoding is the start of another, so equal names are those of equal lists.
    const name = encodings.join('')
    const known = this.#codeOf.get(name)
    if (known !== undefined || this.#refuses(slot, name)) return known
    const code = this.elements.push(encodings) - 1
    this.#codeOf.set(name, code)
    this.#dictionaryBytes += HEAP_BYTES.entry + HEAP_BYTES.element * items.length + 2 * name.length
    return code
  }

  #refuses(slot: number, { length }: string): boolean {
    return length > TEXT.longLength && this.#dictionaryBytes + length > TEXT.freeBytes + TEXT.bytesPerSlot * slot
  }
}
