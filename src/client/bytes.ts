/** Keys, values and ranges of keys as applications give them: bytes, or strings that are encoded as UTF-8. */
import { asBytes, concatBytes, EMPTY, failure, handleRejection, isAwaitable, SkeinError, utf8 } from '../base/index.ts'

export type Bytes = Uint8Array | string

/**
 * Throws SkeinError `invalid-request` for anything but bytes and strings. Programs without types may pass a number, or
 * nothing.
 */
export function toBytes(what: string, value: unknown): Uint8Array {
  if (typeof value === 'string') return utf8(value)
  const bytes = asBytes(value)
  if (bytes !== undefined) return bytes
  handleRejection(value)
  const isPromise = isAwaitable(value)
  const given = isPromise ? 'a promise: await it first' : value === null ? 'null' : typeName(value)
  throw new SkeinError(failure('invalid-request', `${what} must be a Uint8Array or a string, not ${given}`))
}

const typeName = (value: unknown): string => (Array.isArray(value) ? 'an array' : typeof value)

export type Interval = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }

/** One zero byte. As the start of a range it is the smallest key, and as its end etcd takes it for "no bound". */
const ZERO: Uint8Array = new Uint8Array(1)

/** The first key after all that begin with `prefix`, or ZERO (no bound) if there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const byte = prefix[at] as number
    if (byte === 0xff) continue
    // `slice` of a Buffer shares its memory, so it would change the caller's prefix.
    const end = Uint8Array.from(prefix.subarray(0, at + 1))
    end[at] = byte + 1
    return end
  }
  return ZERO
}

/** All keys that begin with `prefix`. An empty prefix gives all keys. */
export function prefixInterval(prefix: Uint8Array): Interval {
  return { key: prefix.length === 0 ? ZERO : prefix, rangeEnd: prefixEnd(prefix) }
}

/** The range of a request: all keys that begin with a prefix, those in [key, rangeEnd), or the one key. */
export function keysOf(request: {
  readonly key?: Bytes | undefined
  readonly rangeEnd?: Bytes | undefined
  readonly prefix?: Bytes | undefined
}): Interval {
  const { key, rangeEnd, prefix } = request
  if (prefix !== undefined) {
    if (key !== undefined || rangeEnd !== undefined)
      throw new SkeinError(failure('invalid-request', 'either a prefix is given or a key and an end, not both'))
    return prefixInterval(toBytes('the prefix', prefix))
  }
  return { key: toBytes('the key', key), rangeEnd: rangeEnd === undefined ? EMPTY : toBytes('the end', rangeEnd) }
}

/** The smallest key after `key`. */
export function keyAfter(key: Uint8Array): Uint8Array {
  return concatBytes([key, ZERO])
}

const BYTE_FIELDS: ReadonlySet<string> = new Set(['key', 'rangeEnd', 'value'])

/** Returns the same request with all keys, ends and values as bytes, in nested transactions as well. */
export function withBytes<T>(request: T): T {
  if (Array.isArray(request)) return request.map((item: unknown) => withBytes(item)) as T
  if (typeof request !== 'object' || request === null || ArrayBuffer.isView(request)) return request
  const fields = Object.entries(request).map(([name, field]: [string, unknown]) => [
    name,
    BYTE_FIELDS.has(name) && field !== undefined ? toBytes(name, field) : withBytes(field),
  ])
  return Object.fromEntries(fields) as T
}
