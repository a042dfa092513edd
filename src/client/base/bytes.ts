/** Helpers for keys, values and key ranges, which callers pass as bytes or UTF-8 strings. */
import { asBytes, concatBytes, EMPTY, handleRejection, isAwaitable, refuse, utf8 } from '../../platform/base/index.ts'

/** A key, name or raw value. A string is encoded as UTF-8. */
export type Bytes = Uint8Array | string

/** Converts a string or bytes to bytes. Throws `invalid-request` for anything else. */
export function toBytes(what: string, value: unknown): Uint8Array {
  if (typeof value === 'string') return utf8(value)
  const bytes = asBytes(value)
  if (bytes?.length === 0 && isDetached(bytes))
    refuse(
      'invalid-request',
      `${what} has lost its bytes to a stream or another thread: give those a copy, with slice()`,
    )
  if (bytes !== undefined) return bytes
  handleRejection(value)
  const isPromise = isAwaitable(value)
  const given = isPromise ? 'a promise: await it first' : value === null ? 'null' : typeName(value)
  return refuse('invalid-request', `${what} must be a Uint8Array or a string, not ${given}`)
}

/** A transferred array looks empty. Node.js 20 lacks `ArrayBuffer.prototype.detached`. */
function isDetached(bytes: Uint8Array): boolean {
  try {
    bytes.at(0)
    return false
  } catch {
    return true
  }
}

/** `toBytes` for a key, name or value that outlives its call, after which the caller may reuse its buffer. */
export function toOwnBytes(what: string, value: unknown): Uint8Array {
  return typeof value === 'string' ? utf8(value) : new Uint8Array(toBytes(what, value))
}

const typeName = (value: unknown): string => (Array.isArray(value) ? 'an array' : typeof value)

export type Interval = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }

/** A single zero byte: the smallest key, and as a range end etcd's "no upper bound". */
const ZERO: Uint8Array = new Uint8Array(1)

/** The range end for `prefix`, or `ZERO` (unbounded) if no key follows it. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const byte = prefix[at] as number
    if (byte === 0xff) continue
    // Copy explicitly: `slice` of a Buffer shares memory, so the increment would change the caller's prefix.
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

/** A request's key range: a prefix, [`key`, `rangeEnd`), or a single key. */
export function keysOf(request: {
  readonly key?: Bytes | undefined
  readonly rangeEnd?: Bytes | undefined
  readonly prefix?: Bytes | undefined
}): Interval {
  const { key, rangeEnd, prefix } = request
  if (prefix !== undefined) {
    if (key !== undefined || rangeEnd !== undefined)
      refuse('invalid-request', 'pass either prefix, or key and rangeEnd, not both')
    return prefixInterval(toOwnBytes('the prefix', prefix))
  }
  return {
    key: toOwnBytes('the key', key),
    rangeEnd: rangeEnd === undefined ? EMPTY : toOwnBytes('the end', rangeEnd),
  }
}

/** The smallest key after `key`. */
export function keyAfter(key: Uint8Array): Uint8Array {
  return concatBytes([key, ZERO])
}

const BYTE_FIELDS: ReadonlySet<string> = new Set(['key', 'rangeEnd', 'value'])

/** Deep-copies a request, converting all keys, range ends and values to bytes. */
export function withBytes<T>(request: T): T {
  if (Array.isArray(request)) return request.map((item: unknown) => withBytes(item)) as T
  if (typeof request !== 'object' || request === null || ArrayBuffer.isView(request)) return request
  const copy = { ...request } as Record<string, unknown>
  for (const name of Object.keys(copy)) {
    const field = copy[name]
    if (BYTE_FIELDS.has(name) && field !== undefined) copy[name] = toBytes(name, field)
    else if (typeof field === 'object') copy[name] = withBytes(field)
  }
  return copy as T
}
