/** The change events of a watch on an available space. */
import { text } from '../../platform/base/index.ts'
import { VALUE_TYPE, type AvailableChange as WireChange } from '../../protocol/wire/index.ts'
import { decodeValue, type Codec } from '../base/codec.ts'

/**
 * The state of a value after a change. `map` is absent for top-level values. If the codec fails, `bytes` has the raw
 * data and reading `values` or `element` throws `codec-failed`; the watch continues.
 */
export type AvailableChange<T = string> =
  | ({ readonly name: string; readonly map?: string } & (
      | {
          readonly type: 'register'
          /** All concurrently written values (siblings), latest first. Empty if the register was deleted. */
          readonly values: readonly T[]
          readonly bytes?: readonly Uint8Array[]
        }
      /** `value` is undefined if the counter was deleted. From 2^53 it is rounded, and `exact` has the exact sum. */
      | { readonly type: 'counter'; readonly value: number | undefined; readonly exact?: bigint }
      /** A set element was added (`has` is true) or removed. */
      | { readonly type: 'set'; readonly element: T; readonly has: boolean; readonly bytes?: Uint8Array }
    ))
  /** The watch may have missed changes: discard all earlier events. All existing values follow. */
  | { readonly type: 'reset' }

export function isExact(sum: bigint): boolean {
  return Number.isSafeInteger(Number(sum))
}

/** Decodes a wire change into the public event. `undefined` means a reset. */
export function changeOf<T>(codec: Codec<T>, change: WireChange | undefined): AvailableChange<T> {
  if (change === undefined) return { type: 'reset' }
  const { type, name, map, element, removed, values, sum } = change
  const where = { name: text(name), ...(map.length > 0 && { map: text(map) }) }
  const decode = (bytes: Uint8Array): T => decodeValue(codec, name, 0, bytes)
  if (type === VALUE_TYPE.counter) {
    const value = removed ? undefined : Number(sum)
    return { type: 'counter', ...where, value, ...(!removed && !isExact(sum) && { exact: sum }) }
  }
  if (type === VALUE_TYPE.set) {
    const change = { type: 'set', ...where, element: undefined, has: !removed } as const
    return withDecoded(change, 'element', new Uint8Array(element), () => decode(element))
  }
  const stored = values.map(({ value }) => new Uint8Array(value))
  return withDecoded({ type: 'register', ...where, values: undefined } as const, 'values', stored, () =>
    stored.map(decode),
  )
}

/**
 * Adds a decoded value to a change event. If decoding fails, the value is a throwing, non-enumerable getter, so the
 * event can still be logged, spread and serialized.
 */
function withDecoded<Change extends object, Field extends string, Stored, Decoded>(
  change: Change,
  field: Field,
  bytes: Stored,
  decode: () => Decoded,
): Omit<Change, Field> & Readonly<Record<Field, Decoded>> & { readonly bytes?: Stored } {
  try {
    return { ...change, [field]: decode() } as Omit<Change, Field> & Record<Field, Decoded>
  } catch (error) {
    const get = (): never => {
      throw error
    }
    return Object.defineProperty({ ...change, bytes }, field, { get, enumerable: false }) as never
  }
}
