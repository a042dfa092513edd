/** What `update` and `transact` do when they write a value that they have read as JSON. */
import { excerpt, failure, latin1, numbersIn, roundedNumberIn, SkeinError, text } from '../../../platform/base/index.ts'
import { checkWriteBack, hasSchema, type Codec } from '../../base/codec.ts'
import { keepUnknownFields } from '../../base/unknown-fields.ts'

/** Returns the bytes to write in place of `stored`. Throws if the write would change or drop a field by itself. */
export type WriteBack = (key: Uint8Array, stored: Uint8Array, next: Uint8Array) => Uint8Array

/** Undefined for other codecs than JSON. Only one with a schema strips or transforms. */
export function writeBackOf<T>(view: {
  readonly codec: Codec<T>
  readonly keepsUnknownFields: boolean
}): WriteBack | undefined {
  const { codec, keepsUnknownFields } = view
  if (!hasSchema(codec)) return codec.name === 'json' ? withoutRounding : undefined
  return (key, stored, next) => {
    checkWriteBack(codec, key, stored, next)
    return withoutRounding(key, stored, keepsUnknownFields ? keepUnknownFields(codec, stored, next) : next)
  }
}

const withoutRounding: WriteBack = (keyBytes, stored, next) => {
  let written: ReadonlySet<string> | undefined
  const isKept = (number: string): boolean => (written ??= new Set(numbersIn(latin1(next)))).has(String(Number(number)))
  const rounded = roundedNumberIn(latin1(stored), isKept)
  if (rounded === undefined) return next
  const key = text(keyBytes)
  const message = `cannot update ${JSON.stringify(key)}: JavaScript would round its number ${excerpt(rounded)}`
  const hint = 'Store such a number as a string, or use a codec of your own.'
  throw new SkeinError({ ...failure('codec-failed', message, { key, codec: 'json' }), hint })
}
