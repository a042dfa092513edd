/** `Entry`: a key-value pair at some revision, decoded with a view's codec. */
import { latin1, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { decodeValue, type Codec } from '../codec.ts'

/**
 * A key with its value. In `JSON.stringify` output (key, value, revisions, version, lease), the lease is a decimal
 * string and a binary value is base64.
 */
export interface Entry<T> {
  /** The key as a string, without the prefix of the view. */
  readonly key: string
  /** The full stored key, including the view's prefix. */
  readonly keyBytes: Uint8Array
  /** Decoded lazily. Throws `codec-failed` if decoding fails; `bytes` is still readable. */
  readonly value: T
  /** The raw stored value. */
  readonly bytes: Uint8Array
  /** The revision at which the key was created. A key that was deleted and put again has a new one. */
  readonly createRevision: number
  /** The revision at which this value was written. */
  readonly modRevision: number
  /** 1 when the key is created, incremented by each write. */
  readonly version: number
  /** The id of the key's lease, or 0n. */
  readonly lease: bigint
  /** The size of the omitted value, in a scan with `keysOnly` and `withValueSizes`. */
  readonly valueSizeBytes?: number
}

type EntryFields = {
  readonly [Field in 'key' | 'value' | 'createRevision' | 'modRevision' | 'version' | 'lease']?: unknown
}

/** An entry's fields for logs and JSON. Omits the value of a deletion (version 0): a codec may fail on empty bytes. */
function displayFields(entry: Entry<unknown>, valueOf: (entry: Entry<unknown>) => unknown): EntryFields {
  const { key, createRevision, modRevision, version, lease } = entry
  return { key, ...(version > 0 && { value: valueOf(entry) }), createRevision, modRevision, version, lease }
}

/**
 * An entry's hooks for `JSON.stringify`, which would throw on the bigint lease id, and `console.log`, which would print
 * `value` as a getter. Non-enumerable, so that spreading and deep equality ignore them.
 */
const DISPLAY_METHODS: PropertyDescriptorMap = {
  toJSON: {
    value(this: Entry<unknown>) {
      const inJson = ({ value }: Entry<unknown>): unknown => (value instanceof Uint8Array ? btoa(latin1(value)) : value)
      return { ...displayFields(this, inJson), lease: String(this.lease) }
    },
  },
  [Symbol.for('nodejs.util.inspect.custom')]: {
    value(this: Entry<unknown>) {
      return displayFields(this, (entry) => {
        try {
          return entry.value
        } catch (error) {
          // Print a decoding error instead of throwing it: the entry may be logged to debug that very error.
          return error
        }
      })
    },
  },
}

export function entryOf<T>(codec: Codec<T>, prefixBytes: number, kv: KeyValue): Entry<T> {
  let decoded: { readonly value: T } | undefined
  const { createRevision, modRevision, version, lease } = kv
  const entry: Entry<T> = {
    key: text(kv.key.subarray(prefixBytes)),
    keyBytes: kv.key,
    get value() {
      decoded ??= { value: decodeValue(codec, kv.key, modRevision, kv.value) }
      return decoded.value
    },
    bytes: kv.value,
    createRevision,
    modRevision,
    version,
    lease,
  }
  if (kv.valueSizeBytes !== undefined) Object.assign(entry, { valueSizeBytes: kv.valueSizeBytes })
  return Object.defineProperties(entry, DISPLAY_METHODS)
}
