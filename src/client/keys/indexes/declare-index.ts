/** `view.index`. */
import { refuse } from '../../../platform/base/index.ts'
import { checkIndexDefinition, layoutOfIndex, nameOfIndex } from '../../../protocol/wire/index.ts'
import { codecs, hasSchema, type Codec } from '../../codec.ts'
import type { WarnOnce } from '../../pitfalls.ts'
import type { DeferredWrites } from '../deferred-writes.ts'
import type { Call } from '../../rpc/index.ts'
import type { DirectQueries } from '../transact/direct-queries.ts'
import { checkForDuplicates } from '../unique/duplicates.ts'
import { planBranches } from './branches.ts'
import { CALL_OPTIONS, checkOptionNames, type QueryPlan } from './conditions.ts'
import { IndexRequests } from './index-requests.ts'
import { LiveQueries, type LiveHost } from './live-queries.ts'
import { createQuery, type IndexedView } from './query.ts'
import { checkStored, DeclaredIndexes } from './record-checks.ts'
import { SchemaAudits, type SchemaAudit } from './schema-audit.ts'
import type { Branch } from './selection.ts'
import type { Index } from './types.ts'

type Mistakes = { readonly warnOnce: WarnOnce; readonly directQueries: DirectQueries }

/** What the indexes of one client and space share. */
export type IndexHost = Mistakes & {
  readonly requests: IndexRequests
  readonly live: LiveQueries
  readonly declared: DeclaredIndexes
  readonly audits: SchemaAudits
}

export function createIndexHost(call: Call, host: LiveHost & Mistakes, deferredWrites: DeferredWrites): IndexHost {
  const { warnOnce, directQueries } = host
  const requests = new IndexRequests(call, host, deferredWrites)
  const audits = new SchemaAudits(requests)
  return { requests, live: new LiveQueries(host), declared: new DeclaredIndexes(), audits, warnOnce, directQueries }
}

export function declareIndex<T, Fields extends readonly string[]>(
  host: IndexHost,
  indexed: IndexedView<T>,
  fields: Fields,
  unexpected: unknown,
): Index<T, Fields> {
  const { codec, prefix } = indexed
  if (unexpected !== undefined)
    refuse(
      'invalid-request',
      "index takes only a list of fields. For a unique field, give the view unique: [['email']]",
    )
  if (codec.name !== codecs.json().name)
    refuse('invalid-request', `an index needs a view of JSON values, not one with the codec ${codec.name}`)
  const problem = checkIndexDefinition({ prefix, fields })
  if (problem !== undefined) refuse('invalid-request', problem)
  const definition = { prefix, fields: [...fields] }
  const layout = layoutOfIndex(definition)
  host.declared.add({ definition, layout })
  const audit = host.audits.of({ definition, layout }, codec)
  host.directQueries.onIndexDeclared()
  return {
    where(conditions = {}) {
      const { plans, mayOverlap } = planBranches({ definition, layout }, conditions, host.warnOnce)
      const branches = plans.map((plan) => branchOf(host, codec, plan, audit))
      return createQuery(host, indexed, { branches, mayOverlap, accepts: undefined })
    },
    async build(options = {}) {
      checkOptionNames('index.build', options, CALL_OPTIONS)
      await host.declared.observe({ definition, layout }, host.requests.build(definition, options))
      await audit?.complete(options)
      const constraint = indexed.constraints.find(({ name }) => name === nameOfIndex({ prefix, fields }))
      if (constraint !== undefined) await checkForDuplicates(host.requests, constraint, options)
    },
    async drop(options = {}) {
      checkOptionNames('index.drop', options, CALL_OPTIONS)
      await host.requests.change('drop', definition, options)
      host.declared.delete(definition)
    },
  }
}

function branchOf<T>(
  { requests, declared }: IndexHost,
  codec: Codec<T>,
  plan: QueryPlan,
  audit: SchemaAudit | undefined,
): Branch {
  const withIncomplete = hasSchema(codec)
  return {
    plan,
    async read(read, limits) {
      const result = await declared.observe(plan, requests.query(plan.definition, { ...read, withIncomplete }, limits))
      await audit?.advance(limits)
      checkStored(plan, codec, result.incomplete)
      return result
    },
  }
}
