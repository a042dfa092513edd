/** What `update` and `transact` do when they write a value that they have read through a schema. */
import { checkWriteBack, hasSchema, type Codec } from '../../base/codec.ts'
import { keepUnknownFields } from '../../base/unknown-fields.ts'

/** Returns the bytes to write in place of `stored`. Throws if the write would change or drop a field by itself. */
export type WriteBack = (key: Uint8Array, stored: Uint8Array, next: Uint8Array) => Uint8Array

/** Undefined for a codec without a schema, which neither strips nor transforms. */
export function writeBackOf<T>(view: {
  readonly codec: Codec<T>
  readonly keepsUnknownFields: boolean
}): WriteBack | undefined {
  const { codec, keepsUnknownFields } = view
  if (!hasSchema(codec)) return undefined
  return (key, stored, next) => {
    checkWriteBack(codec, key, stored, next)
    return keepsUnknownFields ? keepUnknownFields(codec, stored, next) : next
  }
}
