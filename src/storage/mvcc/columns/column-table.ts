/**
 * Some fields of one tenant's table, as columns. A slot is one version of a record, and never changes except for the
 * revision that ends it. So a query keeps its revision across time slices, while later queries append changes.
 *
 * The base, the first slots, has the records of `baseRevision` in the order of their ids. Any query continues its build.
 */
import { fromLatin1, invariant, latin1 } from '../../../platform/base/index.ts'
import { successor } from '../../../protocol/wire/index.ts'
import { stepsOf, storedLayout } from '../version-encoding.ts'
import { peekLiveVersion, versionInterval, visitLive } from '../versions.ts'
import { recordReaderOf, topLevelNamesOf, type RecordReader } from '../tables/record-projection.ts'
import { SEEK_STEPS, type SlicedSource } from '../tables/tenants.ts'
import { Column, NO_NUMBERS, withSlot } from './column.ts'

export type CachedSource = SlicedSource & { readonly versions: { readonly compactedRevision: number } }

type Phase =
  /** `rest` is the engine key at which the build continues. */
  | { readonly type: 'building'; readonly rest: Uint8Array | undefined }
  | { readonly type: 'built' }
  | { readonly type: 'dropped' }

type PendingChange = { readonly id: string; readonly revision: number }

/** In `endedAt`: no revision has ended the slot. */
export const LIVE = 0
/** On the heap, beside characters. */
const HEAP_BYTES = { table: 2_600, id: 32, change: 96, appended: 64, listed: 8 } as const
const MIN_STALE_SLOTS = 64
/** A changed record takes a binary search and a seek. */
const STEPS_PER_CHANGE = 2

export class ColumnTable {
  /** Of its records' keys. */
  readonly prefix: string
  /** The first revision that it can answer. */
  readonly baseRevision: number
  readonly columns: ReadonlyMap<string, Column>
  /** By slot, in Latin-1. */
  readonly ids: string[] = []
  /** By slot: the revision that has replaced or deleted it. */
  endedAt: Float64Array = NO_NUMBERS
  endedCount = 0
  readonly #list: readonly Column[]
  readonly #readRecord: RecordReader
  #phase: Phase = { type: 'building', rest: undefined }
  #baseLength = 0
  /** The revisions of the slots that follow the base. They ascend. */
  readonly #begunAt: number[] = []
  /** By id: its last slot after the base. */
  readonly #appended = new Map<string, number>()
  /** The slots of values that are no JSON objects. */
  readonly #nonRecordSlots: number[] = []
  /** Oldest first. Those from `#appliedCount` on have no slots yet. */
  #changes: PendingChange[] = []
  #appliedCount = 0
  #changeBytes = 0
  #idBytes = 0

  constructor(prefix: string, fields: readonly string[], baseRevision: number) {
    this.prefix = prefix
    this.baseRevision = baseRevision
    this.columns = new Map(fields.map((field) => [field, new Column(field)]))
    this.#list = [...this.columns.values()]
    this.#readRecord = recordReaderOf(topLevelNamesOf(this.#list.flatMap(({ path }) => path ?? [])))
  }

  get phase(): Phase['type'] {
    return this.#phase.type
  }

  has(fields: readonly string[]): boolean {
    return fields.every((field) => this.columns.has(field))
  }

  column(field: string): Column {
    const column = this.columns.get(field)
    invariant(column !== undefined, 'column-is-cached', field)
    return column
  }

  sizeBytes(): number {
    let sizeBytes = HEAP_BYTES.table + this.#idBytes + this.#changeBytes + this.endedAt.byteLength
    for (const column of this.#list) sizeBytes += column.sizeBytes()
    return sizeBytes + HEAP_BYTES.appended * this.#begunAt.length + HEAP_BYTES.listed * this.#nonRecordSlots.length
  }

  /** Whether a new build is cheaper than continuing. It also sheds the ended slots, and the values that only they have. */
  isStale(): boolean {
    const staleCount = this.endedCount + this.#changes.length - this.#appliedCount
    return staleCount > Math.max(MIN_STALE_SLOTS, this.ids.length - this.endedCount)
  }

  /** The number of slots that had begun at a revision. */
  lengthAt(revision: number): number {
    let count = this.#begunAt.length
    while (count > 0 && (this.#begunAt[count - 1] as number) > revision) count--
    return this.#baseLength + count
  }

  /** Whether these columns hold all that a query needs of the records at a revision. */
  isRegularAt(revision: number, fields: readonly string[]): boolean {
    const length = this.lengthAt(revision)
    const isLive = (slot: number): boolean => {
      const endedAt = this.endedAt[slot] as number
      return slot < length && (endedAt === LIVE || endedAt > revision)
    }
    return !this.#nonRecordSlots.some(isLive) && !fields.some((field) => this.column(field).irregularSlots.some(isLive))
  }

  /** Adds up to `maxSlots` to the base, within the time slice, and returns its steps. The base revision must be readable. */
  build({ versions, budget }: CachedSource, maxSlots: number): number {
    invariant(this.#phase.type === 'building', 'builds-unfinished-table')
    const whole = versionInterval(versions.space, fromLatin1(this.prefix), fromLatin1(successor(this.prefix)))
    const granted = Math.min(budget.left, maxSlots)
    const steps = { left: granted }
    // Most tenants are small, so the first read prefetches little.
    const options = this.#phase.rest === undefined ? {} : { expected: Math.ceil(granted) + 1 }
    const interval = { start: this.#phase.rest ?? whole.start, end: whole.end, options }
    const rest = visitLive(versions, interval, this.baseRevision, steps, this.#append)
    budget.left -= SEEK_STEPS + granted - steps.left
    this.#baseLength = this.ids.length
    this.#phase = rest === undefined ? { type: 'built' } : { type: 'building', rest: new Uint8Array(rest) }
    return granted - steps.left
  }

  /** It must receive each change after the base revision, in order. */
  onChange(id: string, revision: number): void {
    this.#changes.push({ id, revision })
    this.#changeBytes += HEAP_BYTES.change + id.length
  }

  isCurrentAt(revision: number): boolean {
    return (this.#changes[this.#appliedCount]?.revision ?? Infinity) > revision
  }

  /** Applies the changes up to the source's revision, until the time slice ends. */
  catchUp({ versions, revision, budget }: CachedSource): void {
    invariant(this.#phase.type === 'built', 'changes-follow-base')
    while (budget.left > 0 && !this.isCurrentAt(revision)) {
      const { id, revision: changedAt } = this.#changes[this.#appliedCount++] as PendingChange
      // A compaction may have removed that version, but then no query can read a revision before the compaction's.
      const readableAt = Math.max(changedAt, versions.compactedRevision)
      this.#end(id, readableAt)
      const stored = peekLiveVersion(versions.reader, versions.space, fromLatin1(this.prefix + id), readableAt)
      budget.left -= STEPS_PER_CHANGE + (stored === undefined ? 0 : stepsOf(stored))
      if (stored === undefined) continue
      this.#appended.set(id, this.ids.length)
      this.#begunAt.push(readableAt)
      this.#append(stored)
    }
    if (this.#appliedCount < this.#changes.length) return
    this.#changes = []
    this.#appliedCount = 0
    this.#changeBytes = 0
  }

  /** Frees its memory at once, so the budget need not know which paused queries refer to it. They check `phase`. */
  drop(): void {
    this.#phase = { type: 'dropped' }
    for (const column of this.#list) column.release()
    for (const list of [this.ids, this.#begunAt, this.#nonRecordSlots, this.#changes]) list.length = 0
    this.endedAt = NO_NUMBERS
    this.#appended.clear()
  }

  readonly #append = (stored: Uint8Array): true => {
    const { keyFrom, keyEnd, valueFrom, valueEnd } = storedLayout(stored)
    const id = latin1(stored, keyEnd, keyFrom + this.prefix.length)
    const record = this.#readRecord(stored, valueFrom, valueEnd)
    const slot = this.ids.push(id) - 1
    this.#idBytes += HEAP_BYTES.id + id.length
    this.endedAt = withSlot(this.endedAt, slot, Float64Array)
    if (record === undefined) this.#nonRecordSlots.push(slot)
    const row = { key: this.prefix + id, record: record ?? {} }
    for (const column of this.#list) column.append(slot, row)
    return true
  }

  #end(id: string, revision: number): void {
    const slot = this.#appended.get(id) ?? this.#slotInBase(id)
    if (slot === undefined || this.endedAt[slot] !== LIVE) return
    this.endedAt[slot] = revision
    this.endedCount++
  }

  #slotInBase(id: string): number | undefined {
    let [low, high] = [0, this.#baseLength]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((this.ids[middle] as string) < id) low = middle + 1
      else high = middle
    }
    return low < this.#baseLength && this.ids[low] === id ? low : undefined
  }
}
