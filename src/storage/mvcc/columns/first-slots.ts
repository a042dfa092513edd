/** Top-k over the selected slots of one table. Its order must be that of `sortKeyOf`, without building a sort key. */
import type { RowPosition, RowsGoal } from '../../../protocol/wire/index.ts'
import { sortKeyOf } from '../../../protocol/wire/index.ts'
import { END } from '../tables/planner.ts'
import type { ColumnTable } from './column-table.ts'
import type { Column } from './column.ts'
import { ColumnFilter, keepWithin, selected } from './selection.ts'

export class FirstSlots {
  /** How many slots were not rejected by one comparison. They are most of the cost. */
  contenderCount = 0
  readonly #table: ColumnTable
  readonly #goal: RowsGoal
  readonly #limit: number
  readonly #columns: readonly Column[]
  readonly #signs: readonly number[]
  /** Removes the slots that are before the cursor in the first field. */
  readonly #fromCursor: ColumnFilter | undefined
  readonly #afterKey: string | undefined
  /** A binary heap, with the last slot at its root. */
  readonly #heap: number[] = []

  constructor(table: ColumnTable, goal: RowsGoal, limit: number) {
    const { order, after } = goal
    this.#table = table
    this.#goal = goal
    this.#limit = limit
    this.#columns = order.fields.map(({ field }) => table.column(field))
    this.#signs = order.fields.map(({ isDescending }) => (isDescending ? -1 : 1))
    this.#afterKey = after && sortKeyOf(order, after)
    const [[first], [value]] = [order.fields, after?.values ?? []]
    if (first === undefined || value === undefined) return
    const rest = first.isDescending ? { from: '', to: `${value}\0` } : { from: value, to: END }
    this.#fromCursor = new ColumnFilter(table.column(first.field), {
      condition: { type: 'range', field: first.field, ...rest },
    })
  }

  add(selectedCount: number): void {
    const count = this.#keepContenders(this.#fromCursor?.narrow(selectedCount) ?? selectedCount)
    const heap = this.#heap
    const isReverse = this.#goal.order.isKeyDescending
    for (let at = 0; at < count; at++) {
      const slot = selected[isReverse ? count - 1 - at : at] as number
      const isFull = heap.length === this.#limit
      if (isFull && this.#compare(slot, heap[0] as number) > 0) continue
      this.contenderCount++
      if (!this.#isAfterCursor(slot)) continue
      if (isFull) this.#replaceLast(slot)
      else this.#insert(slot)
    }
  }

  /** In their order. */
  ids(): readonly string[] {
    return this.#heap.toSorted((a, b) => this.#compare(a, b)).map((slot) => this.#table.ids[slot] as string)
  }

  /** Most orders begin with a number, which alone rejects most slots. */
  #keepContenders(count: number): number {
    const [column] = this.#columns
    if (this.#heap.length < this.#limit || column?.hasOnlyNumbers !== true) return count
    const last = column.numbers[this.#heap[0] as number] as number
    const [least, greatest] = this.#signs[0] === 1 ? [-Infinity, last] : [last, Infinity]
    return keepWithin(column.numbers, least, greatest, count)
  }

  #compare(slot: number, other: number): number {
    const columns = this.#columns
    for (let at = 0; at < columns.length; at++) {
      const order = (columns[at] as Column).compare(slot, other)
      if (order !== 0) return order * (this.#signs[at] as number)
    }
    const { ids } = this.#table
    const isLess = (ids[slot] as string) < (ids[other] as string)
    return isLess === this.#goal.order.isKeyDescending ? 1 : -1
  }

  #isAfterCursor(slot: number): boolean {
    if (this.#afterKey === undefined) return true
    const { prefix, ids } = this.#table
    const values = this.#columns.map((column) => column.encodingAt(slot))
    const position: RowPosition = { values, key: prefix + (ids[slot] as string) }
    return sortKeyOf(this.#goal.order, position) > this.#afterKey
  }

  #insert(slot: number): void {
    const heap = this.#heap
    let at = heap.length
    for (; at > 0 && this.#compare(heap[(at - 1) >> 1] as number, slot) < 0; at = (at - 1) >> 1)
      heap[at] = heap[(at - 1) >> 1] as number
    heap[at] = slot
  }

  #replaceLast(slot: number): void {
    const heap = this.#heap
    let at = 0
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && this.#compare(heap[child + 1] as number, heap[child] as number) > 0) child++
      if (this.#compare(heap[child] as number, slot) < 0) break
      heap[at] = heap[child] as number
      at = child
    }
    heap[at] = slot
  }
}
