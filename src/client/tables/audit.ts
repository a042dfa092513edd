/**
 * Finds the stored records whose fields the schema changes when it reads them, as after a release has added a transform.
 * Queries and constraints see the stored JSON, and would misread those. Each client reads a tenant's records once, most
 * with its first query, and only a call whose result such a record would change rejects.
 */
import { latin1, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { MAX_PAGE_RECORDS, parseIndexedRecord, type RowPosition } from '../../protocol/wire/index.ts'
import { decoderOf, hasSchema } from '../base/codec.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { TableHost } from './host.ts'
import { differingNames } from './migration.ts'
import { badStored } from './record-errors.ts'
import type { AnyRecord } from './records.ts'
import { readByKey } from './rows.ts'
import { asStored, type TableVersion } from './table-version.ts'

/** `fields` are those whose stored value differs from the schema's output. */
export type MisreadRecord = {
  readonly key: Uint8Array
  readonly fields: readonly string[]
  readonly stored: object
  readonly output: AnyRecord
}

type AuditedTable = { readonly host: TableHost; readonly table: string; readonly version: TableVersion }

const RECORDS = { ofFirstCall: 10_000, ofLaterCall: 100 } as const
/** An audit pauses while it remembers as many. */
const MAX_MISREAD = 10_000
/** For one schema. Each tenant of a table has its own. */
const MAX_AUDITS = 10_000
const HINT =
  'Store the schema’s output in such records: table.patch(id, {}) does that, and so does a migration that names the field.'

/** The audits of one client and space. */
export class TableAudits {
  /** By schema. A program may make its table in every request. */
  readonly #audits = new WeakMap<object, Map<string, TableAudit>>()

  /** Undefined without a schema. */
  of(table: AuditedTable, tenant: string | undefined): TableAudit | undefined {
    const { codec, number } = table.version
    if (!hasSchema(codec)) return undefined
    const audits = this.#audits.get(decoderOf(codec)) ?? new Map<string, TableAudit>()
    const name = `${table.table}/${number}/${tenant ?? '~'}`
    const known = audits.get(name)
    if (known !== undefined) return known
    if (audits.size >= MAX_AUDITS) audits.delete(audits.keys().next().value as string)
    const audit = new TableAudit(table, tenant)
    this.#audits.set(decoderOf(codec), audits.set(name, audit))
    return audit
  }
}

export class TableAudit {
  readonly #table: AuditedTable
  readonly #tenant: string | undefined
  /** By key. */
  readonly #misread = new Map<string, MisreadRecord>()
  #progress: { readonly after: RowPosition | undefined } | 'complete' = { after: undefined }
  #readCount = 0
  /** Resolves with whether the part that is being read has succeeded. */
  #running: Promise<boolean> | undefined

  constructor(table: AuditedTable, tenant: string | undefined) {
    this.#table = table
    this.#tenant = tenant
  }

  /** Reads the next records, and rejects if any known one affects the call. Returns undefined if it need not wait. */
  check(affects: (record: MisreadRecord) => boolean, limits: () => CallOptions | undefined): Promise<void> | undefined {
    return this.#progress === 'complete' && this.#misread.size === 0 ? undefined : this.#check(affects, limits)
  }

  async #check(affects: (record: MisreadRecord) => boolean, limits: () => CallOptions | undefined): Promise<void> {
    await this.#advance(limits)
    for (const { key } of [...this.#misread.values()].filter(affects)) {
      // The record may have been rewritten since.
      const { kvs } = await this.#table.host.indexes.requests.range({ key }, limits())
      this.#misread.delete(latin1(key))
      this.#remember(kvs)
      const record = this.#misread.get(latin1(key))
      if (record === undefined || !affects(record)) continue
      const problem = `the schema changes its stored ${record.fields.join(', ')}, which queries and constraints would misread`
      throw badStored(key, 'query', new TypeError(problem), HINT)
    }
  }

  /** Concurrent calls share one part. */
  async #advance(limits: () => CallOptions | undefined): Promise<void> {
    while (this.#running !== undefined) if (await this.#running) return
    const count = Math.max(RECORDS.ofFirstCall - this.#readCount, RECORDS.ofLaterCall)
    const reading = this.#read(count, limits).finally(() => (this.#running = undefined))
    this.#running = reading.then(
      () => true,
      () => false,
    )
    await reading
  }

  async #read(count: number, limits: () => CallOptions | undefined): Promise<void> {
    const source = { ...this.#table, tenant: this.#tenant, limits }
    for (let left = count; left > 0 && this.#progress !== 'complete' && this.#misread.size < MAX_MISREAD;) {
      const { kvs, next } = await readByKey(source, [], Math.min(left, MAX_PAGE_RECORDS), this.#progress.after)
      this.#remember(kvs)
      this.#progress = next === undefined ? 'complete' : { after: next }
      this.#readCount += kvs.length
      left -= kvs.length
    }
  }

  #remember(kvs: readonly KeyValue[]): void {
    const { version } = this.#table
    for (const kv of kvs) {
      try {
        const value = version.upgraded(kv)
        const [stored, output] = [parseIndexedRecord(value) ?? {}, asStored(version.codec.decodeAt(value, kv.key))]
        const fields = differingNames(stored, output).filter((field) => field in stored && field in output)
        if (fields.length > 0) this.#misread.set(latin1(kv.key), { key: kv.key.slice(), fields, stored, output })
      } catch (error) {
        // A record that cannot be read fails the calls that return it.
        if (!(error instanceof SkeinError)) throw error
      }
    }
  }
}
