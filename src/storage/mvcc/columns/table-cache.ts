/**
 * The columns that one thread keeps of a space's tables. Start here; `column-query.ts` evaluates a query over them.
 *
 * No write knows of the cache. A query first follows the change feed, the revision index, up to its own revision.
 *
 * Invariants:
 * 1. It is derived: dropping any part between two time slices changes no answer.
 * 2. A slot never changes except for its end, and a query before a table's base revision reads records.
 * 3. A table is added only if the feed is exactly at the query's revision. A compaction past the feed empties the cache.
 * 4. A build belongs to its table, so any query continues it. One that has an index builds only as far as it has read.
 * 5. A table with more ended slots than live ones is built again.
 * 6. A value that fails a query sends it to the records, so errors have one source.
 * 7. A read that may have seen a mixed state is undone.
 */
import { concatBytes, latin1 } from '../../../platform/base/index.ts'
import { TABLES_PREFIX } from '../../../protocol/wire/index.ts'
import { revisionKey, revisionMain } from '../key-layout.ts'
import type { Work } from '../time-slice.ts'
import { SEEK_STEPS } from '../tables/tenants.ts'
import { IDLE_PERIODS, type CacheBudget, type Resident } from './cache-budget.ts'
import { ColumnTable, type CachedSource } from './column-table.ts'

/** How far a query may build: so many more slots, while the table has fewer than `totalSlots`. */
export type BuildAllowance = { readonly moreSlots: number; readonly totalSlots: number }

/** Fields that did not fit. They are tried again later, because the table or its neighbours may have shrunk. */
type Refusal = { readonly fields: readonly string[]; readonly untilPeriod: number }

type CacheEntry = Resident & {
  readonly prefix: string
  table: ColumnTable | undefined
  /** By the shape of a query: the records that its index has led to last time. */
  readonly demands: Map<string, number>
  refusals: readonly Refusal[]
  /** Of all but the table. */
  ownBytes: number
}

/** What the current read has changed, and where the feed was before it. */
type UndoLog = {
  readonly entries: Set<CacheEntry>
  readonly revision: number
  readonly nextChange: Uint8Array | undefined
}

const TILDE = TABLES_PREFIX.charCodeAt(0)
const ZERO = Uint8Array.of(0)
const CHANGES_PER_STEP = 4
/** A backlog of more changes is skipped, unless reading it costs less than building the tables again. */
const MIN_SKIPPED_BACKLOG = 4_096
/** Of one table. A Map holds at most 2^24 values. */
const MAX = { slots: 2 ** 23, fields: 32, demands: 16, refusals: 8 } as const
/** A build begins only if this part of the budget is free, so a full cache wastes no work. */
const MIN_ROOM = 1 / 16
const HEAP_BYTES = { entry: 600, name: 64 } as const
/** A query that reads fewer records is about as fast as one over columns. */
const MIN_DEMAND = 16

export class TableCache {
  readonly budget: CacheBudget
  /** By the prefix of the records. */
  readonly #entries = new Map<string, CacheEntry>()
  #tableCount = 0
  /** The tables have received all changes up to this revision, and those of the next before `#nextChange`. */
  #revision = 0
  #nextChange: Uint8Array | undefined
  /** The changes that the feed has read since it last reached a query's revision. */
  #backlogRead = 0
  readonly #maxRecords: number
  #undoLog: UndoLog | undefined

  /** `maxRecords` bounds one table. */
  constructor(budget: CacheBudget, maxRecords: number = Infinity) {
    this.budget = budget
    this.#maxRecords = maxRecords
  }

  /** Call before a read that may need `undoRead`. It must not interleave with others. */
  beginRead(): void {
    this.#undoLog = { entries: new Set(), revision: this.#revision, nextChange: this.#nextChange }
  }

  /** Drops the tables that the read has changed. The others may have missed changes, so the feed goes back. */
  undoRead(): void {
    const log = this.#undoLog
    if (log === undefined) return
    this.#undoLog = undefined
    for (const entry of log.entries) if (entry.table !== undefined) this.#dropTable(entry)
    this.#revision = log.revision
    this.#nextChange = log.nextChange
  }

  clear(): void {
    for (const entry of this.#entries.values()) this.budget.evict(entry)
  }

  /** Whether columns of these fields have lately not fitted. */
  refuses(prefix: string, fields: readonly string[]): boolean {
    const applies = (refusal: Refusal): boolean =>
      refusal.untilPeriod > this.budget.period && refusal.fields.every((field) => fields.includes(field))
    return this.#entries.get(prefix)?.refusals.some(applies) === true
  }

  /** The table with these fields as it is, perhaps behind the feed. */
  peek(prefix: string, fields: readonly string[]): ColumnTable | undefined {
    const table = this.#entries.get(prefix)?.table
    return table?.phase === 'built' && table.has(fields) ? table : undefined
  }

  demandOf(prefix: string, shape: string): number {
    return this.#entries.get(prefix)?.demands.get(shape) ?? 0
  }

  noteDemand(prefix: string, shape: string, recordCount: number): void {
    if (recordCount < MIN_DEMAND) return void this.#entries.get(prefix)?.demands.delete(shape)
    const entry = this.#use(prefix)
    if (entry === undefined) return undefined
    if (entry.demands.size === MAX.demands && !entry.demands.has(shape)) entry.demands.clear()
    entry.demands.set(shape, recordCount)
    return this.#recountOwn(entry)
  }

  /** A table that can answer the source's revision, until the next yield. Undefined if the query must read records. */
  *tableAt(
    source: CachedSource,
    prefix: string,
    fields: readonly string[],
    allowance: BuildAllowance,
  ): Work<ColumnTable | undefined> {
    const { versions, revision, budget } = source
    let slotsLeft = allowance.moreSlots
    // Two queries with too many fields between them must not replace each other's tables for ever.
    let mayAdd = slotsLeft > 0
    // Other queries may change anything during a yield, so each round looks everything up again.
    for (;;) {
      if (budget.left <= 0) yield
      const entry = this.#entries.get(prefix)
      const table = entry?.table?.has(fields) === true ? entry.table : undefined
      if (table === undefined && !mayAdd) return undefined
      if (this.#tableCount === 0) this.#restartAt(revision)
      if (this.#revision < revision) {
        this.#followFeed(source)
        continue
      }
      if (entry === undefined || table === undefined) {
        if (!this.#add(prefix, fields, revision, allowance)) return undefined
        mayAdd = false
        continue
      }
      if (revision < table.baseRevision) return undefined
      this.budget.markUsed(entry)
      if (table.phase === 'built' && table.isCurrentAt(revision)) return table
      this.#undoLog?.entries.add(entry)
      const lengthBefore = table.ids.length
      if (table.phase === 'built') table.catchUp(source)
      else if (table.baseRevision < versions.compactedRevision) this.#dropTable(entry)
      else {
        const maxSlots = Math.min(slotsLeft, allowance.totalSlots - lengthBefore)
        if (maxSlots <= 0) return undefined
        slotsLeft -= table.build(source, maxSlots)
      }
      if (entry.table === table) this.#onGrown(entry, table, table.ids.length - lengthBefore)
    }
  }

  /** Reads changes up to the source's revision, until the time slice ends. */
  #followFeed({ versions: { reader, space, compactedRevision }, revision, budget }: CachedSource): void {
    // A split and a restore skip revisions, and compact too.
    const hasGap = this.#revision < compactedRevision
    // One revision may have any number of changes.
    const backlog = this.#backlogRead + revision - this.#revision
    const isFarBehind = backlog > MIN_SKIPPED_BACKLOG && backlog > CHANGES_PER_STEP * this.#slotCount()
    if (hasGap || isFarBehind) return this.#restartAt(revision)
    const start = this.#nextChange ?? revisionKey(space, this.#revision + 1, 0)
    const cursor = reader.scan(start, revisionKey(space, revision + 1, 0))
    budget.left -= SEEK_STEPS
    let isAtEnd = true
    while (isAtEnd && cursor.next()) {
      const { key: position, value: change } = cursor
      const changedAt = revisionMain(position)
      this.#backlogRead++
      if (change[1] === TILDE) this.#onChange(change, changedAt)
      if ((budget.left -= 1 / CHANGES_PER_STEP) > 0) continue
      isAtEnd = false
      this.#revision = changedAt - 1
      this.#nextChange = concatBytes([position, ZERO])
    }
    cursor.close()
    if (!isAtEnd) return undefined
    this.#backlogRead = 0
    this.#revision = revision
    this.#nextChange = undefined
    return undefined
  }

  #slotCount(): number {
    let count = 0
    for (const { table } of this.#entries.values()) count += table?.ids.length ?? 0
    return count
  }

  /** `change` is a value of the revision index: a flag, and the key. */
  #onChange(change: Uint8Array, revision: number): void {
    const key = latin1(change, change.length, 1)
    const prefixLength = key.indexOf('/', key.indexOf('/') + 1) + 1
    const entry = this.#entries.get(key.slice(0, prefixLength))
    if (entry?.table === undefined) return
    this.#undoLog?.entries.add(entry)
    entry.table.onChange(latin1(change, change.length, 1 + prefixLength), revision)
    if (entry.table.isStale() || !this.#recount(entry)) this.#dropTable(entry)
  }

  #restartAt(revision: number): void {
    this.#backlogRead = 0
    if (this.#tableCount > 0) for (const entry of this.#entries.values()) this.#dropTable(entry)
    this.#revision = revision
    this.#nextChange = undefined
  }

  /** Returns whether it has added a table. A new field takes a new build, since most of that is reading the records. */
  #add(prefix: string, asked: readonly string[], revision: number, { totalSlots }: BuildAllowance): boolean {
    // The table would miss the changes that the feed has passed.
    if (this.#revision !== revision || this.#nextChange !== undefined) return false
    const entry = this.#use(prefix)
    if (entry === undefined) return false
    const { table: known } = entry
    if (known !== undefined && known.ids.length >= totalSlots) return false
    const all = [...new Set([...asked, ...(known?.columns.keys() ?? [])])]
    const fields = all.length > MAX.fields ? asked : all
    if (this.refuses(prefix, fields)) return false
    if (known === undefined && !this.budget.makeRoom(MIN_ROOM * this.budget.limitBytes)) return false
    this.#release(entry)
    this.#undoLog?.entries.add(entry)
    entry.table = new ColumnTable(prefix, fields, revision)
    this.#tableCount++
    this.#onGrown(entry, entry.table, 0)
    return true
  }

  #onGrown(entry: CacheEntry, table: ColumnTable, addedSlots: number): void {
    this.budget.totals.builtRecords += addedSlots
    const isTooLong = table.ids.length > MAX.slots || table.ids.length - table.endedCount > this.#maxRecords
    if (!isTooLong && this.#recount(entry)) return
    const refusal = {
      fields: isTooLong ? [] : [...table.columns.keys()],
      untilPeriod: this.budget.period + IDLE_PERIODS,
    }
    this.budget.totals.refusals++
    entry.refusals = [refusal, ...entry.refusals].slice(0, MAX.refusals)
    this.#dropTable(entry)
  }

  /** Undefined if not even an entry without a table fits. */
  #use(prefix: string): CacheEntry | undefined {
    const known = this.#entries.get(prefix)
    if (known !== undefined) {
      this.budget.markUsed(known)
      return known
    }
    const evict = (): void => {
      this.#release(entry)
      this.#entries.delete(prefix)
    }
    const ownBytes = HEAP_BYTES.entry + prefix.length
    const entry: CacheEntry = { prefix, table: undefined, demands: new Map(), refusals: [], ownBytes, evict }
    if (!this.budget.resize(entry, ownBytes)) return undefined
    this.#entries.set(prefix, entry)
    return entry
  }

  /** Returns false if the entry does not fit, or has been evicted. */
  #recount(entry: CacheEntry): boolean {
    const isResident = this.#entries.get(entry.prefix) === entry
    return isResident && this.budget.resize(entry, entry.ownBytes + (entry.table?.sizeBytes() ?? 0))
  }

  #recountOwn(entry: CacheEntry): void {
    const names = [entry.prefix, ...entry.demands.keys(), ...entry.refusals.flatMap(({ fields }) => fields)]
    entry.ownBytes = names.reduce<number>((sum, name) => sum + HEAP_BYTES.name + name.length, HEAP_BYTES.entry)
    if (!this.#recount(entry)) this.budget.evict(entry)
  }

  /** Queries with an index must earn each build again, or heavy writes would make each of them pay for one. */
  #dropTable(entry: CacheEntry): void {
    this.#release(entry)
    entry.demands.clear()
    this.#recountOwn(entry)
  }

  #release(entry: CacheEntry): void {
    if (entry.table === undefined) return
    this.#tableCount--
    entry.table.drop()
    entry.table = undefined
  }
}
