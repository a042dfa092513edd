/**
 * Evaluates a plan over the columns of one tenant at a time. It changes nothing of the query's result, so whenever it
 * gives up, the records can answer instead. It examines what the plan would, so `explain` and refusals are the same too.
 */
import type { Select, SelectedGroup } from '../../../protocol/wire/index.ts'
import { ID_FIELD, MAX_COMPARED_ENTRIES, MAX_PAGE_RECORDS } from '../../../protocol/wire/index.ts'
import type { Work } from '../time-slice.ts'
import type { Plan } from '../tables/planner.ts'
import { ColumnGroups } from './column-groups.ts'
import type { CachedSource, ColumnTable } from './column-table.ts'
import { FirstSlots } from './first-slots.ts'
import {
  ColumnFilter,
  firstMissing,
  selectLive,
  selectSample,
  VECTOR_SLOTS,
  type CompiledCondition,
} from './selection.ts'
import type { BuildAllowance, TableCache } from './table-cache.ts'

export type ColumnResult = {
  /** The records that the plan leads to. */
  readonly examined: number
  readonly matchCount: number
  /** Of the first rows, in their order, with one beyond the limit. */
  readonly ids: readonly string[]
  readonly groups: readonly SelectedGroup[]
  /** Ascending: for each field, the first examined record that lacks it. */
  readonly incompleteIds: readonly string[]
}

/** A step is the time of reading one record. */
const PER_STEP = { slots: 256, contenders: 4 } as const
/** A query that has read n records or entries of its index builds so many times n: in one call, and in all. */
const BUILT_PER_READ = { moreSlots: 2, totalSlots: 8 } as const
const UNLIMITED: BuildAllowance = { moreSlots: Infinity, totalSlots: Infinity }
/** In a table with more slots, an index is faster unless a sample has some of its records. */
const SAMPLE = { minTableSlots: 4_096, slots: 256, minHits: 2 } as const
/** Another query may replace the table, to add a field. */
const MAX_ATTEMPTS = 2

/** Whether the plan examines all records that meet its narrowing conditions, and no others. */
function isExhaustive({ conditions, search, goal, isGuarded }: Select, plan: Plan<unknown>): boolean {
  const { branches, narrowing, orderedCount } = plan
  if (search !== undefined || conditions.some(({ field }) => field === ID_FIELD)) return false
  // A page in the plan's order ends early, and a longer sort would not fit in a time slice.
  if (goal.type === 'rows' && (orderedCount > 0 || goal.sortedLimit > MAX_PAGE_RECORDS)) return false
  // A transaction guards each branch with its own count.
  if (branches.length === 0 || (isGuarded && branches.length > 1)) return false
  // An index in lower case also leads to other spellings.
  return [...(branches[0]?.fixed.keys() ?? [])].every((fixed) => narrowing.some(({ field }) => field === fixed))
}

export class ColumnQuery {
  readonly #source: CachedSource
  readonly #cache: TableCache
  readonly #select: Select
  readonly #plan: Plan<unknown>
  readonly #fields: readonly string[]
  readonly #countsEntries: boolean
  readonly #shape: string
  readonly #narrowing: readonly CompiledCondition[]
  readonly #others: readonly CompiledCondition[]
  #groups: ColumnGroups | undefined
  /** Whether it waits for a build, or for changes. */
  #isPreparing = false

  /** Undefined if columns cannot serve the plan. `fields` are all those of the query. */
  static of(
    source: CachedSource,
    cache: TableCache,
    select: Select,
    plan: Plan<unknown>,
    fields: readonly string[],
  ): ColumnQuery | undefined {
    return isExhaustive(select, plan) ? new ColumnQuery(source, cache, select, plan, fields) : undefined
  }

  private constructor(
    source: CachedSource,
    cache: TableCache,
    select: Select,
    plan: Plan<unknown>,
    fields: readonly string[],
  ) {
    this.#source = source
    this.#cache = cache
    this.#select = select
    this.#plan = plan
    this.#fields = fields
    this.#narrowing = plan.narrowing.map((condition) => ({ condition }))
    this.#others = select.conditions.filter((one) => !plan.narrowing.includes(one)).map((condition) => ({ condition }))
    this.#countsEntries = select.goal.type === 'count' && plan.isExact
    this.#shape = plan.index === undefined ? '' : `${select.goal.type} ${fields.join()}`
  }

  get heapBytes(): number {
    return this.#groups?.heapBytes ?? 0
  }

  /** Undefined if the query must read the records with this prefix. */
  *read(prefix: string): Work<ColumnResult | undefined> {
    const cache = this.#cache
    const known = cache.peek(prefix, this.#fields)
    if (known !== undefined && this.#isIndexFaster(known)) return undefined
    let result: ColumnResult | 'dropped' | undefined = 'dropped'
    for (let attempt = 0; result === 'dropped' && attempt < MAX_ATTEMPTS; attempt++) {
      this.#isPreparing = true
      const table = yield* cache.tableAt(this.#source, prefix, this.#fields, this.#allowanceFor(prefix))
      this.#isPreparing = false
      result = table?.isRegularAt(this.#source.revision, this.#fields) === true ? yield* this.#scan(table) : undefined
    }
    this.#groups = undefined
    const found = result === 'dropped' ? undefined : result
    cache.budget.totals[found === undefined ? 'misses' : 'hits']++
    return found
  }

  /** Call after the index has led to so many records or entries. */
  noteDemand(prefix: string, count: number): void {
    this.#cache.noteDemand(prefix, this.#shape, count)
  }

  /** Call if the query is given up as too long. Returns whether the cache may make another attempt shorter. */
  onAbandoned(prefix: string): boolean {
    const cache = this.#cache
    if (this.#isPreparing) return true
    const isNew = this.#plan.index !== undefined && cache.demandOf(prefix, this.#shape) < Infinity
    if (!isNew || cache.peek(prefix, this.#fields) !== undefined || cache.refuses(prefix, this.#fields)) return false
    cache.noteDemand(prefix, this.#shape, Infinity)
    return cache.demandOf(prefix, this.#shape) === Infinity
  }

  /** Without an index, a build reads no more than the query would. */
  #allowanceFor(prefix: string): BuildAllowance {
    // A transaction fails instead of reading on.
    if (this.#plan.index === undefined && this.#select.isGuarded)
      return { moreSlots: Infinity, totalSlots: MAX_COMPARED_ENTRIES }
    if (this.#plan.index === undefined) return UNLIMITED
    const demand = this.#cache.demandOf(prefix, this.#shape)
    return { moreSlots: BUILT_PER_READ.moreSlots * demand, totalSlots: BUILT_PER_READ.totalSlots * demand }
  }

  #isIndexFaster(table: ColumnTable): boolean {
    if (this.#plan.index === undefined || table.ids.length < SAMPLE.minTableSlots) return false
    const filters = filtersOf(table, this.#narrowing)
    return narrow(filters, selectSample(table, SAMPLE.slots)) < SAMPLE.minHits
  }

  *#scan(table: ColumnTable): Work<ColumnResult | 'dropped' | undefined> {
    const { budget, revision } = this.#source
    const { goal, isGuarded } = this.#select
    const length = table.lengthAt(revision)
    const planned = filtersOf(table, this.#narrowing)
    const others = filtersOf(table, this.#others)
    const groups = (this.#groups = goal.type === 'groups' ? new ColumnGroups(table, goal) : undefined)
    const first = goal.type === 'rows' ? new FirstSlots(table, goal, goal.sortedLimit + 1) : undefined
    const incomplete = this.#fields.map((field) => table.column(field)).filter(({ hasMissing }) => hasMissing)
    const incompleteIds: (string | undefined)[] = []
    // Drawn ids ascend in time, as do the fields by which most lists are ordered. Meeting the first rows first is cheapest.
    const isReverse = goal.type === 'rows' && goal.order.isKeyDescending
    let [examined, matchCount] = [0, 0]
    for (let done = 0; done < length; done += VECTOR_SLOTS) {
      if (budget.left <= 0) yield
      if (table.phase === 'dropped') return 'dropped'
      const size = Math.min(VECTOR_SLOTS, length - done)
      const from = isReverse ? length - done - size : done
      const examinedCount = narrow(planned, selectLive(table, from, from + size, revision))
      for (const [at, column] of incomplete.entries())
        incompleteIds[at] = firstMissing(table, column, examinedCount, incompleteIds[at])
      const count = narrow(others, examinedCount)
      if (groups?.add(count) === false) return undefined
      const contendersBefore = first?.contenderCount ?? 0
      first?.add(count)
      examined += examinedCount
      matchCount += count
      budget.left -= size / PER_STEP.slots + ((first?.contenderCount ?? 0) - contendersBefore) / PER_STEP.contenders
    }
    if (isGuarded && !this.#countsEntries && examined > MAX_COMPARED_ENTRIES) return undefined
    const ids = first?.ids() ?? []
    const results = groups === undefined ? [] : yield* this.#resultsOf(table, groups)
    if (results === 'dropped') return results
    const distinct = new Set(incompleteIds.filter((id) => id !== undefined))
    return { examined, matchCount, ids, groups: results, incompleteIds: [...distinct].toSorted() }
  }

  *#resultsOf(table: ColumnTable, groups: ColumnGroups): Work<readonly SelectedGroup[] | 'dropped'> {
    const results: SelectedGroup[] = []
    while (results.length < groups.groupCount) {
      if (this.#source.budget.left-- <= 0) yield
      if (table.phase === 'dropped') return 'dropped'
      results.push(groups.result(results.length))
    }
    return results
  }
}

const filtersOf = (table: ColumnTable, conditions: readonly CompiledCondition[]): readonly ColumnFilter[] =>
  conditions.map((compiled) => new ColumnFilter(table.column(compiled.condition.field), compiled))

function narrow(filters: readonly ColumnFilter[], selectedCount: number): number {
  let count = selectedCount
  for (const filter of filters) count = filter.narrow(count)
  return count
}
