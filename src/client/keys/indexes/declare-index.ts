/** `view.index` and its queries. */
import { latin1, refuse } from '../../../platform/base/index.ts'
import { checkIndexDefinition, layoutOfIndex, MAX_PAGE_RECORDS } from '../../../protocol/wire/index.ts'
import { codecs, hasSchema, type Codec } from '../../codec.ts'
import { entryOf } from '../entry.ts'
import type { DeferredWrites } from '../deferred-writes.ts'
import type { Call, CallOptions } from '../../rpc/index.ts'
import {
  CALL_OPTIONS,
  checkOptionNames,
  cursorAt,
  intervalAfter,
  PAGE_OPTIONS,
  planQuery,
  shapeOf,
  type QueryPlan,
} from './conditions.ts'
import { IndexRequests, type IndexRead, type IndexResult } from './index-requests.ts'
import { LiveQueries, type LiveHost } from './live-queries.ts'
import { checkStored, DeclaredIndexes } from './record-checks.ts'
import { SchemaAudits, type SchemaAudit } from './schema-audit.ts'
import { subscribe } from './subscription.ts'
import { withQueryParts } from './transact-queries.ts'
import type { Index, Page, PageOptions, Query } from './types.ts'

/** What the indexes of one client and space share. */
export type IndexHost = {
  readonly requests: IndexRequests
  readonly live: LiveQueries
  readonly declared: DeclaredIndexes
  readonly audits: SchemaAudits
}

export function createIndexHost(call: Call, host: LiveHost, deferredWrites: DeferredWrites): IndexHost {
  const requests = new IndexRequests(call, host, deferredWrites)
  return { requests, live: new LiveQueries(host), declared: new DeclaredIndexes(), audits: new SchemaAudits(requests) }
}

type IndexedView<T> = { readonly view: object; readonly codec: Codec<T>; readonly prefix: Uint8Array }

export function declareIndex<T, Fields extends readonly string[]>(
  host: IndexHost,
  indexed: IndexedView<T>,
  fields: Fields,
  unexpected: unknown,
): Index<T, Fields> {
  const { codec, prefix } = indexed
  if (unexpected !== undefined)
    refuse('invalid-request', 'index takes only a list of fields. For a unique field, check tx.count in a transaction')
  if (codec.name !== codecs.json().name)
    refuse('invalid-request', `an index needs a view of JSON values, not one with the codec ${codec.name}`)
  const problem = checkIndexDefinition({ prefix, fields })
  if (problem !== undefined) refuse('invalid-request', problem)
  const definition = { prefix, fields: [...fields] }
  const layout = layoutOfIndex(definition)
  host.declared.add({ definition, layout })
  const audit = host.audits.of({ definition, layout }, codec)
  return {
    where: (conditions) =>
      createQuery(host, indexed, planQuery(definition, layout, conditions === undefined ? {} : conditions), audit),
    async build(options = {}) {
      checkOptionNames('index.build', options, CALL_OPTIONS)
      await host.declared.observe({ definition, layout }, host.requests.build(definition, options))
      await audit?.complete(options)
    },
    async drop(options = {}) {
      checkOptionNames('index.drop', options, CALL_OPTIONS)
      await host.requests.change('drop', definition, options)
      host.declared.delete(definition)
    },
  }
}

function createQuery<T>(
  { requests, live, declared }: IndexHost,
  { view, codec, prefix }: IndexedView<T>,
  plan: QueryPlan,
  audit: SchemaAudit | undefined,
): Query<T> {
  const withIncomplete = hasSchema(codec)
  const readOf = (options: PageOptions): IndexRead => {
    const shape = shapeOf(options)
    return { ...shape, ...intervalAfter(plan, options.after, shape.reverse), withIncomplete, revision: 0 }
  }
  const readPage = async (read: IndexRead, limits?: CallOptions): Promise<IndexResult> => {
    const isWhole = read.from === plan.interval.from && read.to === plan.interval.to
    if (isWhole || !read.withCount) return declared.observe(plan, requests.query(plan.definition, read, limits))
    // The count includes the earlier pages.
    const { count, revision } = await requests.query(plan.definition, { ...read, ...plan.interval, limit: 0 }, limits)
    return { ...(await requests.query(plan.definition, { ...read, withCount: false, revision }, limits)), count }
  }
  const send = async (read: IndexRead, limits?: CallOptions): Promise<IndexResult> => {
    const result = await readPage(read, limits)
    await audit?.advance(limits)
    return result
  }
  const pageOf = ({ withCount }: IndexRead, { kvs, more, count, revision, incomplete }: IndexResult): Page<T> => {
    checkStored(plan, codec, incomplete)
    const last = more ? kvs.at(-1) : undefined
    const entries = kvs.map((kv) => entryOf(codec, prefix.length, kv))
    return { entries, next: last && cursorAt(plan, last), ...(withCount && { count }), revision }
  }
  const page = async (options: PageOptions & CallOptions): Promise<Page<T>> => {
    const read = readOf(options)
    return pageOf(read, await send(read, options))
  }
  const query: Query<T> = {
    async page(options = {}) {
      checkOptionNames('query.page', options, [...PAGE_OPTIONS, ...CALL_OPTIONS])
      return page(options)
    },
    async first(options = {}) {
      checkOptionNames('query.first', options, ['reverse', ...CALL_OPTIONS])
      return (await page({ ...options, limit: 1 })).entries[0]
    },
    async count(options = {}) {
      checkOptionNames('query.count', options, CALL_OPTIONS)
      return (await page({ ...options, limit: 0, count: true })).count ?? 0
    },
    async *scan(options = {}) {
      checkOptionNames('query.scan', options, ['reverse', 'after', ...CALL_OPTIONS])
      // A loop that moves each record forward would otherwise never end (the Halloween problem).
      const seen = new Set<string>()
      let { after } = options
      do {
        const { entries, next } = await page({ ...options, after, limit: MAX_PAGE_RECORDS })
        yield* entries.filter(({ keyBytes }) => !seen.has(latin1(keyBytes)))
        for (const { keyBytes } of entries) seen.add(latin1(keyBytes))
        after = next
      } while (after !== undefined)
    },
    follow(options = {}) {
      checkOptionNames('query.follow', options, [...PAGE_OPTIONS, 'onError', 'signal'])
      const read = readOf(options)
      return subscribe(live, { plan, read, send }, (result) => pageOf(read, result), options)
    },
  }
  return withQueryParts(query, {
    view,
    plan,
    async read(read, limits) {
      const result = await send({ ...read, withIncomplete }, limits)
      checkStored(plan, codec, result.incomplete)
      return result
    },
  })
}
