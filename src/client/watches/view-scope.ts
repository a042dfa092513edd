/** The codec and key prefix of a view, which a nested view extends. */
import { concatBytes, isAwaitable, refuse } from '../../platform/base/index.ts'
import { prefixEnd, prefixInterval, toBytes, toOwnBytes, type Bytes } from '../base/bytes.ts'
import { codecs, type Codec } from '../base/codec.ts'
import { checkIndexOptions } from '../keys/indexes/scopes.ts'
import type { IndexOptions } from '../keys/indexes/types.ts'
import type { Naming } from '../keys/operations.ts'
import { parseConstraints, type Constraint } from '../keys/unique/constraints.ts'
import { encodeWritableName } from '../base/well-formed-names.ts'
import type { ViewOptions } from './view-types.ts'

/** Marks the options of a queue's own views. */
export const QUEUE_VIEW: unique symbol = Symbol.for('skein.queueView')

export type ViewScope<T> = {
  readonly codec: Codec<T>
  /** The prefixes as they were given, outermost first. A string is checked for lone surrogates only by writes. */
  readonly prefixes: readonly Bytes[]
  readonly naming: Naming
  readonly constraints: readonly Constraint[]
  /** The defaults of its indexes. */
  readonly indexOptions: IndexOptions
  readonly keepsUnknownFields: boolean
  readonly isOfQueue: boolean
}

/** Returns the scope of a view inside `outer`. The codec defaults to that of `outer`, and without one to JSON. */
export function scopeOf<T>(options: Partial<ViewOptions<T>>, outer?: ViewScope<unknown>): ViewScope<T> {
  // Both options have defaults, so a prefix or a codec in their place would give a view of all keys.
  const isOptions = Object.prototype.toString.call(options) === '[object Object]'
  if (!isOptions || isAwaitable(options) || ('encode' in options && !('codec' in options)))
    refuse('invalid-request', "with takes options, such as with({ prefix: 'user/', codec })")
  const { codec = (outer?.codec ?? codecs.json()) as Codec<T>, prefix } = options
  const own = prefix === undefined ? [] : [typeof prefix === 'string' ? prefix : toOwnBytes('the prefix', prefix)]
  const prefixes = [...(outer?.prefixes ?? []), ...own]
  const keepsUnknownFields = options.keepUnknownFields ?? outer?.keepsUnknownFields ?? true
  if (typeof keepsUnknownFields !== 'boolean') refuse('invalid-request', 'keepUnknownFields must be true or false')
  const naming = createNaming(prefixes)
  const indexOptions = {
    perPartition: options.perPartition ?? outer?.indexOptions.perPartition ?? false,
    indexNestedKeys: options.indexNestedKeys ?? outer?.indexOptions.indexNestedKeys ?? true,
  }
  checkIndexOptions(indexOptions)
  const indexed = { prefix: naming.prefix, codec, indexOptions }
  const constraints = parseConstraints(options.unique, indexed, outer?.constraints ?? [])
  return { codec, prefixes, keepsUnknownFields, naming, constraints, indexOptions, isOfQueue: QUEUE_VIEW in options }
}

function createNaming(prefixes: readonly Bytes[]): Naming {
  const prefix = concatBytes(prefixes.map((given) => toBytes('the prefix', given)))
  const under = (what: string, key: Bytes): Uint8Array =>
    prefix.length === 0 ? toOwnBytes(what, key) : concatBytes([prefix, toBytes(what, key)])
  return {
    prefix,
    keyOf: (key) => under('the key', key),
    newKeyOf(key) {
      for (const given of prefixes) encodeWritableName('the prefix', given)
      encodeWritableName('the key', key)
      return under('the key', key)
    },
    intervalOf({ prefix: inner, from, to }) {
      if (inner !== undefined && (from !== undefined || to !== undefined))
        refuse('invalid-request', 'a range takes either prefix, or from and to, not both')
      if (inner !== undefined) return prefixInterval(under('the prefix', inner))
      const all = prefixInterval(prefix)
      return {
        key: from === undefined || from.length === 0 ? all.key : under('the first key', from),
        rangeEnd: to === undefined ? prefixEnd(prefix) : under('the end', to),
      }
    },
  }
}
