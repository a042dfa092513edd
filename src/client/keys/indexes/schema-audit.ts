/**
 * Checks stored records against a view's schema, since servers index the stored JSON: a record whose indexed field the
 * schema defaults or transforms would be missing from its query. Each client walks an index once, a part with each
 * query, so that no query's cost grows with the records. It begins with the markers, which name the likeliest records.
 */
import { latin1, refuse } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import {
  ALL_ENTRIES,
  entriesOfRecord,
  MAX_PAGE_RECORDS,
  nameOfIndex,
  parseIndexedRecord,
} from '../../../protocol/wire/index.ts'
import { hasSchema, type Codec } from '../../codec.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { IndexRequests } from './index-requests.ts'
import { checkStored, type Declared } from './record-checks.ts'

const ENTRIES_PER_LATER_QUERY = 100

/** The audits of one client. */
export class SchemaAudits {
  readonly #requests: IndexRequests
  /** By codec and index. */
  readonly #audits = new WeakMap<object, Map<string, SchemaAudit>>()

  constructor(requests: IndexRequests) {
    this.#requests = requests
  }

  /** Undefined without a schema. */
  of<T>(index: Declared, codec: Codec<T>): SchemaAudit | undefined {
    if (!hasSchema(codec)) return undefined
    const audits = this.#audits.get(codec) ?? new Map<string, SchemaAudit>()
    const name = nameOfIndex(index.definition)
    const audit = audits.get(name) ?? new SchemaAudit(this.#requests, index, (kvs) => checkStored(index, codec, kvs))
    this.#audits.set(codec, audits.set(name, audit))
    return audit
  }
}

export class SchemaAudit {
  readonly #requests: IndexRequests
  readonly #index: Declared
  readonly #check: (records: readonly KeyValue[]) => void
  /** The first entry that has not passed. Undefined once all have. */
  #from: string | undefined = ''
  /** Resolves with whether the part that is being read has passed. */
  #running: Promise<boolean> | undefined

  constructor(requests: IndexRequests, index: Declared, check: (records: readonly KeyValue[]) => void) {
    this.#requests = requests
    this.#index = index
    this.#check = check
  }

  /** Checks the next part. It rejects for as long as that has a misleading record. */
  async advance(limits: CallOptions | undefined, limit: number = ENTRIES_PER_LATER_QUERY): Promise<void> {
    if (this.#running !== undefined && (await this.#running)) return
    if (this.#from === undefined) return
    const checking = this.#checkFrom(this.#from, this.#from === '' ? MAX_PAGE_RECORDS : limit, limits)
    this.#running = checking.then(
      () => true,
      () => false,
    )
    await checking.finally(() => (this.#running = undefined))
  }

  async complete(limits: CallOptions): Promise<void> {
    while (this.#from !== undefined) await this.advance(limits, MAX_PAGE_RECORDS)
  }

  async #checkFrom(from: string, limit: number, limits: CallOptions | undefined): Promise<void> {
    const { definition, layout } = this.#index
    const shape = { limit, reverse: false, withCount: false, withIncomplete: false, revision: 0 }
    const { kvs, more } = await this.#requests.query(definition, { ...shape, from, to: ALL_ENTRIES.to }, limits)
    this.#check(kvs)
    // A record is returned once for each of its entries.
    let next = from
    for (const { key, value } of kvs) {
      const entries = entriesOfRecord(layout, latin1(key), parseIndexedRecord(value))
      const entry = 'reason' in entries ? undefined : entries.toSorted().find((candidate) => candidate >= next)
      next = `${entry ?? refuse('data-corrupt', 'an index has returned a record out of order')}\0`
    }
    if (this.#from === from) this.#from = more ? next : undefined
  }
}
