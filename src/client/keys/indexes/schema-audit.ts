/**
 * Checks stored records against a view's schema, since servers index the stored JSON: a record whose indexed field the
 * schema transforms would be missing from its query. Each client reads the records once, most with its first query, and
 * remembers the misleading ones. Only a query that would miss one of them rejects.
 */
import { fromLatin1, latin1, SkeinError } from '../../../platform/base/index.ts'
import type { KeyValue, RangeRequest, RangeResponse } from '../../../protocol/etcd/index.ts'
import type { EncodedRecord, EntryInterval } from '../../../protocol/wire/index.ts'
import {
  encodedWithin,
  encodeField,
  endOfField,
  entriesThrough,
  hasTerms,
  leadingFields,
  markersOf,
  MAX_PAGE_RECORDS,
  partitionFieldCount,
  successor,
} from '../../../protocol/wire/index.ts'
import { decoderOf, hasSchema, type Codec } from '../../base/codec.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { forEachConcurrently } from '../ordered-merge.ts'
import { returnedEntry, type QueryPlan } from './conditions.ts'
import type { IndexRead, IndexSource, IndexResult } from './index-requests.ts'
import { asMisleading, missedRecord, type Declared, type MisleadingRecord } from './record-checks.ts'
import { headOfView, keysOfView, nameOfView } from './scopes.ts'

type KeyPage = Pick<RangeRequest, 'key' | 'rangeEnd' | 'limit'>

const RECORDS = { ofFirstQuery: 10_000, ofLaterQuery: 100 } as const
/** The audit pauses while it remembers as many. */
const MAX_MISLEADING = 10_000
/** Pages begin small, because records may be large. */
const PAGE = { firstRecords: 32, bytes: 4 * 1_048_576 } as const
const REREAD_RECORDS = 64
/** For one schema. Each partition of an index has its own. */
const MAX_AUDITS = 10_000

/** The audits of one client. */
export class SchemaAudits {
  readonly #requests: IndexSource
  /** By schema and index. A program may make its view in every request. */
  readonly #audits = new WeakMap<object, Map<string, SchemaAudit>>()

  constructor(requests: IndexSource) {
    this.#requests = requests
  }

  /** Undefined without a schema. */
  of<T>(index: Declared, codec: Codec<T>): SchemaAudit | undefined {
    if (!hasSchema(codec)) return undefined
    const audits = this.#audits.get(decoderOf(codec)) ?? new Map<string, SchemaAudit>()
    const name = nameOfView(index.definition)
    const inspect = (kv: KeyValue): MisleadingRecord | undefined => asMisleading(index.layout, codec, kv)
    const audit = audits.get(name) ?? new SchemaAudit(this.#requests, index, inspect)
    // Reinserted, so that the first is the least recently used.
    audits.delete(name)
    this.#audits.set(decoderOf(codec), audits.set(name, audit))
    if (audits.size > MAX_AUDITS) audits.delete(audits.keys().next().value as string)
    return audit
  }
}

export class SchemaAudit {
  readonly #requests: IndexSource
  readonly #index: Declared
  readonly #inspect: (kv: KeyValue) => MisleadingRecord | undefined
  /** By key. */
  readonly #misleading = new Map<string, MisleadingRecord>()
  /** The first key that it has not read. Undefined once it has read all. */
  #nextKey: Uint8Array | undefined
  #readCount = 0
  #pageRecords: number = PAGE.firstRecords
  /** Resolves with whether the part that is being read has succeeded. */
  #running: Promise<boolean> | undefined

  constructor(requests: IndexSource, index: Declared, inspect: (kv: KeyValue) => MisleadingRecord | undefined) {
    this.#requests = requests
    this.#index = index
    this.#inspect = inspect
    this.#nextKey = keysOfView(index.definition).key
  }

  /** Reads the next part of the records, and rejects if the result misses one. */
  async check(plan: QueryPlan, read: IndexRead, result: IndexResult, limits: CallOptions | undefined): Promise<void> {
    await this.#advance(Math.max(RECORDS.ofFirstQuery - this.#readCount, RECORDS.ofLaterQuery), limits)
    const samples = result.incomplete.flatMap((kv) => this.#inspect(kv) ?? [])
    if (this.#misleading.size === 0 && samples.length === 0) return
    const windows = windowsOf(plan, read, result)
    const isMissed = ({ stored, output }: MisleadingRecord): boolean =>
      windows.some((window) => matches(plan, window, output) && !matches(plan, window, stored))
    await this.#rejectAny(isMissed, limits)
    // An older release may still write records without a field, which the audit has passed.
    for (const { path } of samples) {
      const position = this.#index.layout.paths.findIndex(({ name }) => name === path.name)
      // The fields of words have no markers.
      if (position < 0) continue
      const lacking = lackingNear(plan, position)
      const shape = { limit: MAX_PAGE_RECORDS, reverse: false, withCount: false, withIncomplete: false, revision: 0 }
      const { kvs } = await this.#requests.query(result.definition, { ...shape, ...lacking }, limits)
      this.#reject(kvs.flatMap((kv) => this.#inspect(kv) ?? []).find(isMissed))
    }
  }

  /** Reads all remaining records, and rejects if any is misleading. */
  async complete(limits: CallOptions): Promise<void> {
    await this.#rejectAny(() => true, limits)
    while (this.#nextKey !== undefined) {
      await this.#advance(MAX_PAGE_RECORDS, limits)
      await this.#rejectAny(() => true, limits)
    }
  }

  /** Reads the suspects again first: they may have been rewritten. */
  async #rejectAny(isSuspect: (record: MisleadingRecord) => boolean, limits: CallOptions | undefined): Promise<void> {
    const suspects = [...this.#misleading.values()].filter(isSuspect)
    for (let at = 0, count = 1; at < suspects.length; at += count, count = REREAD_RECORDS) {
      const some = suspects.slice(at, at + count)
      await forEachConcurrently(some, async ({ key }) => {
        const { kvs } = await this.#requests.range({ key }, limits)
        this.#misleading.delete(latin1(key))
        this.#remember(kvs)
      })
      this.#reject(some.flatMap(({ key }) => this.#misleading.get(latin1(key)) ?? []).find(isSuspect))
    }
  }

  #reject(record: MisleadingRecord | undefined): void {
    if (record !== undefined) throw missedRecord(this.#index, record.key, record.path, record.isMissing)
  }

  #remember(kvs: readonly KeyValue[]): void {
    for (const kv of kvs) {
      const record = this.#inspect(kv)
      if (record !== undefined) this.#misleading.set(latin1(kv.key), record)
    }
  }

  /** Concurrent queries share one part. */
  async #advance(count: number, limits: CallOptions | undefined): Promise<void> {
    while (this.#running !== undefined) if (await this.#running) return
    if (this.#nextKey === undefined) return
    const reading = this.#readRecords(count, limits).finally(() => (this.#running = undefined))
    this.#running = reading.then(
      () => true,
      () => false,
    )
    await reading
  }

  async #readRecords(count: number, limits: CallOptions | undefined): Promise<void> {
    const { rangeEnd } = keysOfView(this.#index.definition)
    for (let left = count; left > 0 && this.#nextKey !== undefined && this.#misleading.size < MAX_MISLEADING;) {
      const limit = Math.min(left, this.#pageRecords)
      const { kvs, more } = await this.#readPage({ key: this.#nextKey, rangeEnd, limit }, limits)
      this.#remember(kvs)
      const last = more ? kvs.at(-1) : undefined
      this.#nextKey = last && fromLatin1(`${latin1(last.key)}\0`)
      this.#readCount += kvs.length
      left -= kvs.length
      const largestBytes = Math.max(1, ...kvs.map(({ value }) => value.length))
      this.#pageRecords = Math.min(Math.ceil(PAGE.bytes / largestBytes), MAX_PAGE_RECORDS)
    }
  }

  /** Large records may follow small ones. */
  async #readPage(keys: KeyPage, limits: CallOptions | undefined): Promise<RangeResponse> {
    try {
      return await this.#requests.range(keys, limits)
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'request-too-large' || keys.limit === 1) throw error
      return this.#readPage({ ...keys, limit: Math.ceil(keys.limit / PAGE.firstRecords) }, limits)
    }
  }
}

const matches = ({ terms = [] }: QueryPlan, window: EntryInterval, record: EncodedRecord): boolean =>
  encodedWithin(record, window).length > 0 && hasTerms(record.elements, terms)

/** The entries that a result has counted, and those that its page spans. */
function windowsOf(plan: QueryPlan, read: IndexRead, { kvs, more }: IndexResult): readonly EntryInterval[] {
  const counted = read.withCount ? [read] : []
  if (read.limit === 0) return counted
  const last = more ? kvs.at(-1) : undefined
  return [...counted, last === undefined ? read : entriesThrough(read, returnedEntry(plan, last), read.reverse)]
}

/** Where the records without the field at `position` are, as near to the query as its fixed fields allow. */
function lackingNear({ definition, head, layout }: QueryPlan, position: number): EntryInterval {
  const earlier = partitionFieldCount(layout) + position
  const before = leadingFields(head, earlier)
  const fixesEarlierFields = earlier === 0 || endOfField(head, leadingFields(head, earlier - 1).length) !== undefined
  if (!fixesEarlierFields || layout.paths[position]?.isArray === true)
    return markersOf(position, headOfView(definition))
  const from = before + (encodeField(null) ?? '')
  return { from, to: successor(from) }
}
