/** Turns the options `perPartition`, `under` and `indexNestedKeys` into a definition, and says which keys a view queries. */
import { EMPTY, fromLatin1, latin1, refuse, strictText, utf8 } from '../../../platform/base/index.ts'
import type { IndexDefinition, IndexScope, KeyInterval } from '../../../protocol/wire/index.ts'
import {
  checkIndexDefinition,
  endOfSegments,
  FLAT_SCOPE,
  headOfPartition,
  indexedKeys,
  isValidPartition,
  MAX_PARTITION_DEPTH,
  MAX_SCOPE_BYTES,
  nameOfIndex,
  parseScope,
  scopedKeyOf,
  storedField,
} from '../../../protocol/wire/index.ts'
import type { IndexOptions } from './types.ts'

/**
 * A definition as one view uses it. Servers know only its prefix and fields. `keys` are those that its requests name,
 * if they are fewer than the index's: a partition's, or a shard's.
 */
export type ViewDefinition = IndexDefinition & { readonly partition?: string; readonly keys?: KeyInterval }

export const INDEX_OPTIONS: readonly string[] = ['perPartition', 'under', 'indexNestedKeys']

export const keysOfView = ({ prefix, keys }: ViewDefinition): KeyInterval => keys ?? indexedKeys(prefix)

/** What all entries of the view's records begin with. */
export const headOfView = ({ partition = '' }: ViewDefinition): string => headOfPartition(partition)

/** Unlike the index's name, it differs between partitions. */
export const nameOfView = (definition: ViewDefinition): string => nameOfIndex(definition) + (definition.partition ?? '')

/** Throws `invalid-request` for malformed fields or options. `call` begins the message. */
export function defineIndex(
  prefix: Uint8Array,
  given: readonly string[],
  options: IndexOptions,
  call: string = '',
): ViewDefinition {
  checkIndexOptions(options)
  const fields = Array.isArray(given)
    ? given.map((field) => (typeof field === 'string' ? storedField(field) : field))
    : given
  const { scope } = parseScope(Array.isArray(fields) ? fields : [])
  const problem = checkIndexDefinition({ prefix: scope?.isPerPartition === true ? EMPTY : prefix, fields })
  if (problem !== undefined) refuse('invalid-request', call + problem)
  const { perPartition = false, under, indexNestedKeys = true } = options
  if (scope !== undefined) {
    if (call !== '' || perPartition !== false || under !== undefined || !indexNestedKeys)
      refuse('invalid-request', `${call}${JSON.stringify(fields[0])} is no field, but an option as indexes() lists it`)
    return defineListed(prefix, fields, scope)
  }
  const own = [...(indexNestedKeys ? [] : [FLAT_SCOPE]), ...fields]
  if (perPartition === false) return { prefix, fields: under === undefined ? own : [`[all]${under}`, ...own] }
  if (under !== undefined)
    refuse('invalid-request', 'an index takes either perPartition, for one tenant, or under, for all tenants')
  const { partition, depth } = partitionOf(latin1(prefix), perPartition)
  const rest = strictText(fromLatin1(latin1(prefix).slice(partition.length)))
  if (rest === undefined || !isValidPartition(partition))
    refuse('invalid-request', 'perPartition needs a prefix that is text, without a zero byte in its partition')
  return { prefix: EMPTY, fields: [`[each ${depth}]${rest}`, ...own], partition, keys: indexedKeys(prefix) }
}

/** From the fields as `indexes()` lists them. Without a prefix, an index per partition can only be built and dropped. */
function defineListed(prefix: Uint8Array, listed: readonly string[], scope: IndexScope): ViewDefinition {
  const fields = [...listed]
  if (!scope.isPerPartition || prefix.length === 0) return { prefix, fields }
  const scoped = scopedKeyOf({ prefix: '', scope }, latin1(prefix))
  if (scoped?.ownKey !== '')
    refuse('invalid-request', `the prefix must be a partition and then what follows it in ${JSON.stringify(fields[0])}`)
  return { prefix: EMPTY, fields, partition: scoped.partition, keys: indexedKeys(prefix) }
}

export function checkIndexOptions({ perPartition = false, under = '', indexNestedKeys = true }: IndexOptions): void {
  if (typeof perPartition !== 'boolean' && typeof perPartition !== 'string')
    refuse('invalid-request', "perPartition must be true, false, or a tenant's prefix, such as 'tenants/7/'")
  if (typeof under !== 'string' || utf8(under).length > MAX_SCOPE_BYTES)
    refuse('invalid-request', `under must be a string of at most ${MAX_SCOPE_BYTES} bytes, such as 'tickets/'`)
  if (typeof indexNestedKeys !== 'boolean') refuse('invalid-request', 'indexNestedKeys must be true or false')
}

function partitionOf(prefix: string, option: true | string): { readonly partition: string; readonly depth: number } {
  if (option === true) {
    const end = endOfSegments(prefix, 0, 1)
    if (end === undefined)
      refuse('invalid-request', "perPartition needs a view whose prefix has a slash, such as 'acme/tickets/'")
    return { partition: prefix.slice(0, end), depth: 1 }
  }
  const partition = latin1(utf8(option))
  const depth = partition.slice(1).split('/').length - 1
  if (!prefix.startsWith(partition) || !partition.endsWith('/') || depth < 1 || depth > MAX_PARTITION_DEPTH)
    refuse(
      'invalid-request',
      `perPartition must be the start of the view's whole prefix, through one of its first ${MAX_PARTITION_DEPTH} slashes, not ${JSON.stringify(option)}`,
    )
  return { partition, depth }
}
