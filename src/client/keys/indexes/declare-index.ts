/** `view.index`. */
import { refuse } from '../../../platform/base/index.ts'
import { layoutOfIndex, wordsOfIndex } from '../../../protocol/wire/index.ts'
import { codecs } from '../../codec.ts'
import type { WarnOnce } from '../../pitfalls.ts'
import type { DirectQueries } from '../transact/direct-queries.ts'
import { createSearch } from '../search/search.ts'
import { checkForDuplicates } from '../unique/duplicates.ts'
import { planBranches } from './branches.ts'
import { CALL_OPTIONS, checkOptionNames, isPlain, type QueryPlan } from './conditions.ts'
import type { IndexSource } from './index-requests.ts'
import { withSchemaDefaults, type InferredDefaults } from './inferred-defaults.ts'
import { LiveQueries, type LiveHost } from './live-queries.ts'
import { PlainFallback, type InferredIndex } from './plain-fallback.ts'
import { createQuery, type IndexedView } from './query.ts'
import { DeclaredIndexes } from './record-checks.ts'
import { SchemaAudits, type SchemaAudit } from './schema-audit.ts'
import type { QueryBranch } from './selection.ts'
import { defineIndex, INDEX_OPTIONS, nameOfView } from './scopes.ts'
import type { Index, IndexOptions } from './types.ts'

type Mistakes = { readonly warnOnce: WarnOnce; readonly directQueries: DirectQueries }

/** What the indexes of one client and space share. */
export type IndexHost<Requests extends IndexSource = IndexSource> = Mistakes & {
  readonly requests: Requests
  readonly live: LiveQueries
  readonly declared: DeclaredIndexes
  readonly audits: SchemaAudits
  readonly fallback: PlainFallback
  readonly defaults: InferredDefaults
}

export function createIndexHost<Requests extends IndexSource>(
  requests: Requests,
  host: LiveHost & Mistakes,
): IndexHost<Requests> {
  const { warnOnce, directQueries } = host
  const audits = new SchemaAudits(requests)
  const declared = new DeclaredIndexes(() => warnOnce('indexPerTenant'))
  const fallback = new PlainFallback(requests, declared, host)
  return {
    requests,
    live: new LiveQueries(host),
    declared,
    audits,
    fallback,
    defaults: new WeakMap(),
    warnOnce,
    directQueries,
  }
}

export function declareIndex<T, Fields extends readonly string[]>(
  host: IndexHost,
  indexed: IndexedView<T>,
  fields: Fields,
  options: IndexOptions = {},
): Index<T, Fields> {
  const { codec, prefix } = indexed
  if (isPlain(options) && 'unique' in options)
    refuse('invalid-request', "index has no option unique. For a unique field, give the view unique: [['email']]")
  checkOptionNames('index', options, INDEX_OPTIONS)
  if (codec.name !== codecs.json().name)
    refuse('invalid-request', `an index needs a view of JSON values, not one with the codec ${codec.name}`)
  const ownOptions = Object.entries(options).filter(([, value]) => value !== undefined)
  const given = defineIndex(prefix, fields, { ...indexed.indexOptions, ...Object.fromEntries(ownOptions) })
  const definition = withSchemaDefaults(given, codec, host.defaults)
  const layout = layoutOfIndex(definition)
  // A text index has no markers for its filters, which the fallback needs.
  const plain =
    definition === given || wordsOfIndex(layout) !== undefined
      ? undefined
      : { definition: given, layout: layoutOfIndex(given) }
  const index = { definition, layout, plain }
  host.declared.add({ definition, layout })
  const audit = host.audits.of({ definition, layout }, codec)
  host.directQueries.onIndexDeclared()
  return {
    where(conditions = {}) {
      const { plans, mayOverlap } = planBranches({ definition, layout }, conditions, host.warnOnce)
      const toBranch = (plan: QueryPlan): QueryBranch => branchOf(host, index, plan, audit)
      const selection = { branches: plans.map(toBranch), mayOverlap, accepts: undefined }
      return {
        ...createQuery(host, indexed, selection),
        search: (text, filters) => createSearch({ host, indexed, selection, branchOf: toBranch }, text, filters),
      }
    },
    async build(options = {}) {
      checkOptionNames('index.build', options, CALL_OPTIONS)
      await host.fallback.build(index, options)
      await audit?.complete(options)
      const constraint = indexed.constraints.find(({ name }) => [definition, given].map(nameOfView).includes(name))
      if (constraint !== undefined) await checkForDuplicates(host.requests, constraint, options)
    },
    async drop(options = {}) {
      checkOptionNames('index.drop', options, CALL_OPTIONS)
      await host.fallback.drop(index, options)
    },
  }
}

function branchOf(
  { fallback }: IndexHost,
  index: InferredIndex,
  plan: QueryPlan,
  audit: SchemaAudit | undefined,
): QueryBranch {
  return {
    plan,
    async read(read, limits) {
      const request = { ...read, terms: plan.terms, withIncomplete: audit !== undefined }
      const result = await fallback.query(index, request, limits)
      await audit?.check(plan, request, result, limits)
      return result
    },
  }
}
