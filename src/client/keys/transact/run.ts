/** One run of a transaction function, and the `Tx` that it gets. */
import {
  excerpt,
  fromLatin1,
  handleRejection,
  latin1,
  mistake,
  refuse,
  text,
  unknownOption,
  type SkeinError,
} from '../../../platform/base/index.ts'
import type { Bytes } from '../../base/bytes.ts'
import { decodeValue } from '../../base/codec.ts'
import { checkOptionNames, positionAmong } from '../indexes/conditions.ts'
import { positionIn } from '../indexes/cursors.ts'
import { isCountedByServers, plansOf } from '../indexes/selection.ts'
import { countQuery, queryPartsOf, readQuery, type QueryParts } from '../indexes/transact-queries.ts'
import type { Query } from '../indexes/types.ts'
import { keysAfter } from '../view-pages.ts'
import type { ExpiringPut } from '../expiring-puts.ts'
import { writtenBack } from '../table-guards.ts'
import { contains, spanOf, type KeySpan } from '../footprint.ts'
import type { Naming, ViewRange } from '../operations.ts'
import { checkOperations, isOperation, isUncommitted, type Operation } from '../transaction.ts'
import type { SideCalls } from './direct-calls.ts'
import type { KeyState, LockHolder } from './key-locks.ts'
import type { Pair, ReadSet } from './read-set.ts'
import { tableSourceOf, type TableSource } from './table-sources.ts'
import type { TransactionFunction, Tx, TxRange, TxView } from './types.ts'
import type { ViewParts } from './view-parts.ts'
import { WriteBuffer } from './write-buffer.ts'

/** The latest reads of a key without a put between them, and the puts since. `lastStep` orders the last of them. */
type KeyAccess = { reads: number; puts: number; isParallel: boolean; isPending: boolean; lastStep: number }

/** Enumerable, so that shallow copies of a view keep it. */
const VIEW_PARTS: unique symbol = Symbol.for('skein.viewParts')
const RANGE_OPTIONS: readonly (keyof TxRange)[] = ['prefix', 'from', 'to', 'limit', 'reverse', 'after']

/** Lets transaction functions read through this view. */
export function withViewParts<View extends object, T>(view: View, parts: ViewParts<T>): View {
  return Object.assign(view, { [VIEW_PARTS]: parts })
}

export type RunOutcome<R> =
  | { readonly type: 'returned'; readonly result: R }
  | { readonly type: 'threw'; readonly error: unknown }

export class Run {
  readonly reads: ReadSet
  readonly writes: WriteBuffer = new WriteBuffer()
  readonly sideCalls: SideCalls = { reads: [], unusedOperations: new Set() }
  /** Whether one read-modify-write of a key has overwritten another. After reads in sequence, that may be meant. */
  hasRepeatedWrite = false
  /** A key for which those reads have overlapped. */
  #lostUpdate: string | undefined
  /** The keys that were read with a TTL or lease, or from the run's own put, which may have one. */
  readonly #keptTtls = new Set<string>()
  /** The records that queries have returned. */
  readonly #queried = new Set<string>()
  readonly #accesses = new Map<string, KeyAccess>()
  /** For the keys that were read through a schema. */
  readonly #writeBacks = new Map<string, (put: ExpiringPut) => ExpiringPut>()
  /** Each rejects if an inserted id exists. */
  readonly #insertions: Promise<void>[] = []
  readonly #space: string
  readonly #locks: LockHolder
  #pendingReads = 0
  #step = 0
  #isOver = false
  /** Why `tx.do` has thrown. The function must not commit the rest by catching that. */
  #refusal: RunOutcome<never> | undefined

  constructor(space: string, reads: ReadSet, locks: LockHolder) {
    this.#space = space
    this.reads = reads
    this.#locks = locks
  }

  /** Never rejects. */
  async call<R>(body: TransactionFunction<R>): Promise<RunOutcome<R>> {
    /** Each read has one form for tables, and one for views and their queries. */
    const read =
      <Source, Given>(
        ofTable: (table: TableSource, given: Given) => Promise<unknown>,
        ofView: (source: Source, given: Given) => Promise<unknown>,
      ) =>
      (source: unknown, given?: unknown): Promise<never> =>
        this.#reading(async () => {
          const table = tableSourceOf(source)
          if (table !== undefined) this.#checkParts(table.parts)
          return (await (table === undefined
            ? ofView(source as Source, given as Given)
            : ofTable(table, given as Given))) as never
        })
    const tx: Tx = {
      get: read(
        async (table, id) => (await this.#getRecords(table, [id]))[0],
        async (view: TxView<unknown>, key: Bytes) => this.#get(this.#partsOf(view), key),
      ),
      getMany: read(
        async (table, ids) => this.#getRecords(table, ids),
        async (view: TxView<unknown>, keys: readonly Bytes[]) => this.#getMany(this.#partsOf(view), keys),
      ),
      range: read(
        async (table, range) => this.#records(table, range ?? {}, ['limit', 'after']),
        async (source: TxView<unknown> | Query<unknown>, range?: TxRange) => this.#range(source, range ?? {}),
      ),
      first: read(
        async (table, options) => (await this.#records(table, { ...options, limit: 1 }, ['limit']))[0],
        async (query: Query<unknown>, options?: TxRange) => this.#first(query, options ?? {}),
      ),
      count: read(
        async (table, range) => this.#countRecords(table, range ?? {}),
        async (source: object, range?: ViewRange) => this.#count(source, range ?? {}),
      ),
      do: (...operations) => this.#do(operations),
    }
    try {
      const result = await body(tx)
      this.#checkReturn(result)
      if (this.#insertions.length > 0) await Promise.all(this.#insertions)
      return this.#refusal ?? { type: 'returned', result }
    } catch (error) {
      return { type: 'threw', error }
    } finally {
      this.end()
    }
  }

  end(): void {
    this.#isOver = true
  }

  /** Why a run that has returned must not commit. */
  findMistake(): SkeinError | undefined {
    const quoted = (name: string): string => excerpt(text(fromLatin1(name)))
    if (this.#lostUpdate !== undefined)
      return mistake(
        'lost-update',
        `a transaction function changes ${quoted(this.#lostUpdate)} in parallel, as with Promise.all, so only the last change would count: await one change before the next`,
      )
    if (this.sideCalls.unusedOperations.size > 0)
      return mistake(
        'operation-dropped',
        'a transaction function has awaited an operation, which writes nothing by itself: pass it to tx.do',
      )
    const unguarded = this.#overwrittenDirectRead()
    if (unguarded === undefined) return undefined
    return mistake(
      'unguarded-query',
      `a transaction function writes ${quoted(unguarded)}, which it has read beside its transaction, so it could overwrite a concurrent change: use tx.get(view, key) or tx.range(view)`,
    )
  }

  /** The key of a read-modify-write whose read the commit does not compare. */
  #overwrittenDirectRead(): string | undefined {
    const { reads } = this.sideCalls
    if (reads.length === 0) return undefined
    const keys = new Set(reads.filter(({ end }) => end === '').map(({ key }) => key))
    const ranges = reads.filter(({ end }) => end !== '')
    // A query or a count has a compare of its own, which does not cover the other values in its range.
    const guarded = this.reads.ranges.flatMap(({ compare, covered }) => (compare === undefined ? spanOf(covered) : []))
    const isRead = (name: string): boolean => keys.has(name) || ranges.some((span) => contains(span, name))
    const isGuarded = (name: string): boolean =>
      this.reads.keys.has(name) || this.#queried.has(name) || guarded.some((span) => contains(span, name))
    return [...this.writes.keys.keys()].find((name) => isRead(name) && !isGuarded(name))
  }

  #checkReturn(result: unknown): void {
    // As with `forEach(async …)`, whose writes would come after the commit.
    if (this.#pendingReads > 0)
      refuse('invalid-request', 'the transaction function returned before one of its reads: await them all')
    if ((Array.isArray(result) ? result : [result]).some((item) => isOperation(item) || isUncommitted(item)))
      refuse('invalid-request', 'the transaction function returned an operation, which commits only through tx.do')
  }

  #reading<T>(read: () => Promise<T>): Promise<T> {
    this.#pendingReads++
    const reading = read().finally(() => this.#pendingReads--)
    // An outage rejects all reads, of which the function may get to await only the first.
    if (!this.#isOver) handleRejection(reading)
    return reading
  }

  async #get<T>({ codec, naming, writeBack }: ViewParts<T>, given: Bytes): Promise<T | undefined> {
    const key = naming.keyOf(given)
    const name = latin1(key)
    const access = this.#accesses.get(name)
    const before = access?.puts === 0 ? access : undefined
    const isParallel = before !== undefined && (before.isParallel || before.isPending)
    const current = { reads: (before?.reads ?? 0) + 1, puts: 0, isParallel, isPending: false, lastStep: ++this.#step }
    this.#accesses.set(name, current)
    const own = this.writes.get(key)
    if (own?.put !== undefined) this.#keptTtls.add(name)
    if (own !== undefined) return own.put && this.#decode({ codec, writeBack }, key, 0, own.put.value)
    this.#locks.track(name)
    current.isPending = true
    const { value, modRevision, hasLease } = await this.reads.get(key, name)
    current.isPending = false
    if (hasLease) this.#keepTtl(key)
    return value && this.#decode({ codec, writeBack }, key, modRevision, value)
  }

  /** The function may have deleted the key while its read was pending. */
  #keepTtl(key: Uint8Array): void {
    if (!this.writes.hasDeleted(key)) this.#keptTtls.add(latin1(key))
  }

  #decode<T>(
    { codec, writeBack }: Pick<ViewParts<T>, 'codec' | 'writeBack'>,
    key: Uint8Array,
    modRevision: number,
    value: Uint8Array,
  ): T {
    if (writeBack !== undefined) this.#writeBacks.set(latin1(key), (put) => writtenBack(put, value, writeBack))
    return decodeValue(codec, key, modRevision, value)
  }

  async #getMany<T>(parts: ViewParts<T>, keys: readonly Bytes[]): Promise<(T | undefined)[]> {
    if (!Array.isArray(keys)) refuse('invalid-request', 'tx.getMany takes a view and an array of keys')
    return Promise.all(keys.map(async (key: Bytes) => this.#get(parts, key)))
  }

  async #range<T>(source: TxView<T> | Query<T>, range: TxRange): Promise<{ key: string; value: T }[]> {
    const query = queryPartsOf(source)
    const parts = this.#partsOf((query?.view ?? source) as TxView<T>)
    checkRange(range)
    if (query !== undefined) checkOptionNames('tx.range of a query', range, ['limit', 'reverse', 'after'])
    const startStep = this.#step
    const pairs = await this.#pairs(parts.naming, query, range)
    if (query !== undefined) for (const { key } of pairs) this.#onQueried(latin1(key), startStep)
    return this.#entriesOf(parts, pairs)
  }

  #entriesOf<T>({ codec, naming, writeBack }: ViewParts<T>, pairs: readonly Pair[]): { key: string; value: T }[] {
    for (const { key, lease, modRevision } of pairs) if (lease !== 0n || modRevision === undefined) this.#keepTtl(key)
    return pairs.map(({ key, value, modRevision = 0 }) => ({
      key: text(key.subarray(naming.prefix.length)),
      value: this.#decode({ codec, writeBack }, key, modRevision, value),
    }))
  }

  async #getRecords(table: TableSource, given: readonly unknown[]): Promise<unknown[]> {
    if (!Array.isArray(given)) refuse('invalid-request', 'tx.getMany takes a table and an array of ids')
    const ids = given.map(table.checkedId)
    const [isHidden, values] = await Promise.all([table.isHidden(this.reads), this.#getMany(table.parts, ids)])
    return ids.map((id, at) => (isHidden || values[at] === undefined ? undefined : table.recordOf(values[at], id)))
  }

  async #records(table: TableSource, range: TxRange, names: readonly string[]): Promise<unknown[]> {
    checkRange(range)
    checkOptionNames('a read of a table in a transaction', range, names)
    const { limit = Infinity, after } = range
    const [own, startStep] = [this.writes.overlay(table.parts.naming.intervalOf({})), this.#step]
    if (limit === 0 || (await table.isHidden(this.reads))) return []
    const pairs = await table.rows(this.reads, own, { limit, after })
    for (const { key } of pairs) this.#onQueried(latin1(key), startStep)
    return this.#entriesOf(table.parts, pairs).map(({ key, value }) => table.recordOf(value, key))
  }

  async #countRecords(table: TableSource, range: ViewRange): Promise<number> {
    checkOptionNames('tx.count of a table', range, [])
    const keys = table.parts.naming.intervalOf({})
    const [written, own] = [this.writes.keysIn(keys), this.writes.overlay(keys)]
    if (await table.isHidden(this.reads)) return 0
    if (written !== undefined) return table.count(this.reads, own, written)
    return (await table.rows(this.reads, own, { limit: Infinity, after: undefined })).length
  }

  /** A query counts as a further read of a record only if the function has used that record while it was pending. */
  #onQueried(name: string, startStep: number): void {
    this.#queried.add(name)
    const access = this.#accesses.get(name)
    const lastStep = ++this.#step
    if (access !== undefined && access.lastStep > startStep)
      this.#accesses.set(name, { ...access, reads: access.reads + 1, isParallel: true, lastStep })
    else if (access?.puts === 0) access.lastStep = lastStep
    else this.#accesses.set(name, { reads: 1, puts: 0, isParallel: false, isPending: false, lastStep })
  }

  async #first<T>(query: Query<T>, options: TxRange): Promise<{ key: string; value: T } | undefined> {
    if (queryPartsOf(query) === undefined)
      refuse('invalid-request', 'tx.first takes a query, such as index.where({ email }). For a view, use tx.range')
    checkOptionNames('tx.first', options, ['reverse'])
    return (await this.#range(query, { ...options, limit: 1 }))[0]
  }

  async #pairs(naming: Naming, query: QueryParts | undefined, range: TxRange): Promise<readonly Pair[]> {
    const [limit, reverse] = [range.limit ?? Infinity, range.reverse === true]
    const keys = naming.intervalOf(range)
    // An empty end would mean a single key.
    if (limit === 0 || keys.rangeEnd.length === 0) return []
    if (query !== undefined) {
      const own = this.writes.overlay(keys)
      const chosen = query.chosen === undefined ? query : await query.chosen(this.reads.limits())
      return readQuery(this.reads, chosen, own, { after: positionIn(plansOf(chosen), range.after), limit, reverse })
    }
    const interval = keysAfter(naming, keys, range.after, reverse)
    return this.reads.range(interval, this.writes.overlay(interval), limit, reverse)
  }

  async #count(source: object, range: ViewRange): Promise<number> {
    const given = queryPartsOf(source)
    const { naming } = this.#partsOf((given?.view ?? source) as TxView<unknown>)
    checkOptionNames('tx.count', range, given === undefined ? ['prefix', 'from', 'to'] : [])
    const keys = naming.intervalOf(range)
    const [written, own] = [this.writes.keysIn(keys), this.writes.overlay(keys)]
    const needsRecords = written === undefined || (given !== undefined && !isCountedByServers(given))
    if (needsRecords || keys.rangeEnd.length === 0) return (await this.#pairs(naming, given, range)).length
    const query = given?.chosen === undefined ? given : await given.chosen(this.reads.limits())
    const stored = await (query === undefined ? this.reads.count(keys) : countQuery(this.reads, query))
    if (stored === undefined) return (await this.reads.range(keys, own, Infinity, false)).length
    const isCounted = ({ key, value }: Pick<KeyState, 'key' | 'value'>): boolean =>
      value !== undefined && (query === undefined || positionAmong(plansOf(query), { key, value }) !== undefined)
    const replaced = await Promise.all(written.map(async ({ key }) => this.reads.get(key, latin1(key))))
    return stored - replaced.filter(isCounted).length + own.puts.filter(isCounted).length
  }

  #do(operations: readonly Operation<unknown>[]): void {
    this.#checkOpen()
    try {
      checkOperations(operations)
      for (const operation of operations) {
        this.#checkSpace(operation.space ?? this.#space, 'an operation')
        if (operation.request.type === 'range')
          refuse('invalid-request', 'tx.do returns no results: read with tx.get or tx.range')
        const name = this.writes.add(this.#checkedInsertion(operation), this.#keptTtls)
        if (name !== undefined) this.#onPut(name)
        else if (operation.request.type === 'deleteRange') this.#onDeleted(spanOf(operation.request.deleteRange))
      }
    } catch (error) {
      this.#refusal ??= { type: 'threw', error }
      throw error
    }
  }

  /** An insertion is a put of a key that does not exist, as the run's earlier writes have left it. */
  #checkedInsertion(operation: Operation<unknown>): Operation<unknown> {
    if (operation.insertion === undefined) return operation
    const { key, put, exists } = operation.insertion
    const own = this.writes.get(key)
    if (own?.put !== undefined) throw exists()
    if (own !== undefined) return put
    const checking = this.reads
      .check(key, latin1(key))
      .then(({ value }) => (value ? Promise.reject(exists()) : undefined))
    handleRejection(checking)
    this.#insertions.push(checking)
    return put
  }

  #onPut(name: string): void {
    const [access, writeBack] = [this.#accesses.get(name), this.#writeBacks.get(name)]
    if (access !== undefined) access.lastStep = ++this.#step
    if (access !== undefined && ++access.puts > 1 && access.reads > 1) {
      this.hasRepeatedWrite = true
      if (access.isParallel) this.#lostUpdate ??= name
    }
    if (writeBack !== undefined) this.writes.amend(name, writeBack)
  }

  /** A later put creates a new value, which inherits neither fields nor a TTL. */
  #onDeleted(span: KeySpan): void {
    for (const inherited of [this.#writeBacks, this.#keptTtls]) {
      if (span.end === '') inherited.delete(span.key)
      else for (const name of inherited.keys()) if (contains(span, name)) inherited.delete(name)
    }
  }

  #partsOf<T>(view: TxView<T>): ViewParts<T> {
    this.#checkOpen()
    const parts = (view as { readonly [VIEW_PARTS]?: ViewParts<T> } | undefined)?.[VIEW_PARTS]
    if (parts === undefined)
      refuse('invalid-request', 'a read of tx takes a view first, as in tx.get(client.with({ prefix }), key)')
    this.#checkSpace(parts.space, 'a view')
    return parts
  }

  #checkParts({ space }: ViewParts<object>): void {
    this.#checkOpen()
    this.#checkSpace(space, 'a table')
  }

  #checkSpace(origin: string, what: string): void {
    if (origin === this.#space) return
    refuse(
      'invalid-request',
      `a transaction cannot span spaces: this one is in ${this.#space}, and has ${what} from ${origin}`,
    )
  }

  #checkOpen(): void {
    if (this.#isOver) refuse('invalid-request', 'tx was used after its transaction function had returned or timed out')
  }
}

function checkRange(range: TxRange): void {
  if (typeof range !== 'object') refuse('invalid-request', "tx.range takes a view and a range, such as { prefix: 'a' }")
  const problem = unknownOption('tx.range', range, RANGE_OPTIONS)
  if (problem !== undefined) refuse('invalid-request', problem)
  const limit = range.limit ?? Infinity
  if (limit !== Infinity && !(Number.isInteger(limit) && limit >= 0))
    refuse('invalid-request', `limit must be a whole number from 0, not ${limit}`)
  if (typeof (range.reverse ?? false) !== 'boolean') refuse('invalid-request', 'reverse must be true or false')
}
