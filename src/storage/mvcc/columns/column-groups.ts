/** Hash aggregation over the selected slots of one table. `MergingGroups` adds its groups to those of other tenants. */
import type { Failure } from '../../../platform/base/index.ts'
import type { GroupsGoal, JsonScalar, PartialSum, SelectedGroup } from '../../../protocol/wire/index.ts'
import { encodeComparable, ExactSum, RowGroups, SELECT_LIMITS } from '../../../protocol/wire/index.ts'
import type { ColumnTable } from './column-table.ts'
import { COMPOSITE, MISSING, NO_NUMBERS, NULL, NUMBER, withSlot, type Column } from './column.ts'
import { selected, VECTOR_SLOTS } from './selection.ts'

/** By place in `selected`: the number of its group. */
const groupAt = new Int32Array(VECTOR_SLOTS)
const NONE = -1
/** A sum that may come near an overflow depends on the order of its records. */
const MAX_SUM = 1e300
/** More than the codes of a column, with those that a grouping gives to numbers. */
const CODE_LIMIT = 2 ** 24
/** The first pairs of a group and a code are also in a list, which is faster than their Map. */
const MAX_LISTED_PAIRS = 65_536
/** The groups are copied twice on their way to the result, and the scheduler counts neither copy. Records serve more. */
const MAX_HEAP_BYTES = 4 * 1_048_576
const HEAP_BYTES = { perField: 100, perSum: 200 } as const

/** Divides the groups of the earlier fields by one more. It numbers its groups in the order in which it meets them. */
class Grouping {
  readonly column: Column
  readonly #codeCount: number
  readonly #codeOfNumber = new Map<number, number>()
  /** By pair: its group's number plus 1, or 0. */
  #listed: Uint32Array = new Uint32Array(0)
  readonly #mapped = new Map<number, number>()

  constructor(column: Column) {
    this.column = column
    this.#codeCount = column.codeCount
  }

  /** Returns false if a value is no scalar. */
  divide(count: number): boolean {
    const { codes, numbers } = this.column
    const codeCount = this.#codeCount
    const slots = selected
    const groups = groupAt
    let listed = this.#listed
    for (let at = 0; at < count; at++) {
      const slot = slots[at] as number
      const code = codes[slot] as number
      const earlier = groups[at] as number
      const pair = earlier * codeCount + code
      const known = pair < listed.length ? (listed[pair] as number) : 0
      if (known > 0) groups[at] = known - 1
      else if (code === COMPOSITE) return false
      else if (code === NUMBER) groups[at] = this.#lookUp(earlier, this.#codeOf(numbers[slot] as number))
      else {
        const group = (groups[at] = this.#lookUp(earlier, code === MISSING ? NULL : code))
        if (pair >= MAX_LISTED_PAIRS) continue
        listed = this.#listed = withSlot(listed, pair, Uint32Array)
        listed[pair] = group + 1
      }
    }
    return true
  }

  #codeOf(number: number): number {
    const known = this.#codeOfNumber.get(number)
    if (known !== undefined) return known
    const code = this.#codeCount + this.#codeOfNumber.size
    this.#codeOfNumber.set(number, code)
    return code
  }

  #lookUp(earlier: number, code: number): number {
    const pair = earlier * CODE_LIMIT + code
    const known = this.#mapped.get(pair)
    if (known !== undefined) return known
    const group = this.#mapped.size
    this.#mapped.set(pair, group)
    return group
  }
}

function addAll(sums: Float64Array, numbers: Float64Array, count: number): true {
  const slots = selected
  const groups = groupAt
  for (let at = 0; at < count; at++) {
    const group = groups[at] as number
    sums[group] = (sums[group] as number) + (numbers[slots[at] as number] as number)
  }
  return true
}

/** One field's sum in each group. */
class Sums {
  readonly #column: Column
  /** Undefined if all numbers are integers, and too small for any sum to be rounded. */
  readonly #exact: ExactSum[] | undefined
  #plain: Float64Array = NO_NUMBERS
  readonly #mayOverflow: boolean

  constructor(column: Column, slotCount: number) {
    const maxSum = column.maxMagnitude * slotCount
    this.#column = column
    this.#exact = column.hasFractions || maxSum > Number.MAX_SAFE_INTEGER ? [] : undefined
    this.#mayOverflow = maxSum > MAX_SUM
  }

  /** Returns false if a value is no number. */
  add(count: number, groupCount: number): boolean {
    const { codes, numbers, hasOnlyNumbers } = this.#column
    const exact = this.#exact
    const plain = (this.#plain = withSlot(this.#plain, groupCount, Float64Array))
    if (hasOnlyNumbers && exact === undefined) return addAll(plain, numbers, count)
    if (exact !== undefined) while (exact.length < groupCount) exact.push(new ExactSum())
    for (let at = 0; at < count; at++) {
      const slot = selected[at] as number
      const code = codes[slot] as number
      const group = groupAt[at] as number
      if (code > NULL) return false
      if (code !== NUMBER) continue
      if (exact === undefined) plain[group] = (plain[group] as number) + (numbers[slot] as number)
      else exact[group]?.add(numbers[slot] as number)
    }
    return !this.#mayOverflow
  }

  of(group: number): PartialSum {
    return this.#exact?.[group]?.partial() ?? { parts: [this.#plain[group] as number], isIntegral: true }
  }
}

/** One field's minimum or maximum in each group. */
class Extremes {
  readonly #column: Column
  readonly #sign: 1 | -1
  readonly #slots: number[] = []

  constructor(column: Column, sign: 1 | -1) {
    this.#column = column
    this.#sign = sign
  }

  /** Returns false if a value is no scalar. */
  add(count: number, groupCount: number): boolean {
    const column = this.#column
    const slots = this.#slots
    while (slots.length < groupCount) slots.push(NONE)
    for (let at = 0; at < count; at++) {
      const slot = selected[at] as number
      const code = column.codes[slot] as number
      const group = groupAt[at] as number
      if (code === COMPOSITE) return false
      if (code === MISSING || code === NULL) continue
      const best = slots[group] as number
      if (best === NONE || column.compare(slot, best) === this.#sign) slots[group] = slot
    }
    return true
  }

  of(group: number): JsonScalar {
    const slot = this.#slots[group] as number
    return slot === NONE ? null : this.#column.valueAt(slot)
  }
}

export class ColumnGroups {
  readonly #groupings: readonly Grouping[]
  readonly #sums: readonly Sums[]
  readonly #minima: readonly Extremes[]
  readonly #maxima: readonly Extremes[]
  readonly #totals: readonly (Sums | Extremes)[]
  /** By group. */
  readonly #firstSlots: number[] = []
  readonly #counts: number[] = []

  constructor(table: ColumnTable, { by, sum, min, max }: GroupsGoal) {
    this.#groupings = by.map((field) => new Grouping(table.column(field)))
    this.#sums = sum.map((field) => new Sums(table.column(field), table.ids.length))
    this.#minima = min.map((field) => new Extremes(table.column(field), -1))
    this.#maxima = max.map((field) => new Extremes(table.column(field), 1))
    this.#totals = [...this.#sums, ...this.#minima, ...this.#maxima]
  }

  get groupCount(): number {
    return this.#counts.length
  }

  get heapBytes(): number {
    const fieldCount = 1 + this.#groupings.length + this.#totals.length
    return this.groupCount * (HEAP_BYTES.perField * fieldCount + HEAP_BYTES.perSum * this.#sums.length)
  }

  /** Adds the selected slots. Returns false if the groups are too large, or the aggregate may fail, which only records can explain. */
  add(count: number): boolean {
    const counts = this.#counts
    groupAt.fill(0, 0, count)
    for (const grouping of this.#groupings) if (!grouping.divide(count)) return false
    for (let at = 0; at < count; at++) {
      const group = groupAt[at] as number
      if (group === counts.length) {
        counts.push(0)
        this.#firstSlots.push(selected[at] as number)
      }
      counts[group] = (counts[group] as number) + 1
    }
    for (const totals of this.#totals) if (!totals.add(count, counts.length)) return false
    return counts.length <= SELECT_LIMITS.groups && this.heapBytes <= MAX_HEAP_BYTES
  }

  /** The table must not have been dropped. */
  result(group: number): SelectedGroup {
    const slot = this.#firstSlots[group] as number
    return [
      this.#groupings.map(({ column }) => column.valueAt(slot)),
      this.#counts[group] as number,
      this.#sums.map((sums) => sums.of(group)),
      this.#minima.map((minima) => minima.of(group)),
      this.#maxima.map((maxima) => maxima.of(group)),
    ]
  }
}

/** Takes whole groups beside single records. */
export class MergingGroups extends RowGroups {
  merge([by, count, sums, minima, maxima]: SelectedGroup): Failure | undefined {
    let name = ''
    for (const value of by) name += encodeComparable(value)
    const group = this.groups.get(name) ?? this.open(name, by)
    group.count += count
    for (const [at, sum] of sums.entries()) group.sums[at]?.merge(sum)
    for (const [at, value] of [...minima, ...maxima].entries()) this.offer(group, at, value, encodeComparable(value))
    return this.excess()
  }
}
