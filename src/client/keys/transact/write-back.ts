/** What `update` and `transact` do about the stored fields that a view's schema strips. */
import { hasSchema, type Codec } from '../../base/codec.ts'
import type { WarnOnce } from '../../base/pitfalls.ts'
import { dropsUnknownFields, keepUnknownFields } from '../../base/unknown-fields.ts'

/** Returns the bytes to write in place of `stored`. */
export type WriteBack = (stored: Uint8Array, next: Uint8Array) => Uint8Array

/** Undefined for a codec without a schema, which strips nothing. */
export function writeBackOf<T>(
  { codec, keepsUnknownFields }: { readonly codec: Codec<T>; readonly keepsUnknownFields: boolean | undefined },
  warnOnce: WarnOnce,
  method: 'update' | 'transact',
): WriteBack | undefined {
  const isStrict = warnOnce.isStrict === true
  if (!hasSchema(codec) || (isStrict && keepsUnknownFields === false)) return undefined
  return (stored, next) => {
    if (keepsUnknownFields ?? isStrict)
      return keepUnknownFields(codec, stored, next, () => warnOnce('unknownFieldsLost'))
    if (dropsUnknownFields(codec, stored, next)) warnOnce(`${method}StripsFields`)
    return next
  }
}
