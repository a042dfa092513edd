/** A test engine over the memory engine's ordered map, for tests too large for `sorted-engine.ts`. */
import { directWriter } from '../../src/storage/engine/deferred-writes.ts'
import { OrderedMap } from '../../src/storage/engine/ordered-map.ts'
import type { EngineReader, EngineWriter } from '../../src/storage/engine/types.ts'

export function createOrderedEngine(): EngineReader & { readonly writer: EngineWriter } {
  const map = new OrderedMap<Uint8Array>()
  const put = (key: Uint8Array, value: Uint8Array): void => void map.set(key, value)
  const remove = (key: Uint8Array): void => void map.delete(key)
  return {
    get: (key) => map.get(key),
    scan(start, end, options) {
      const cursor = map.cursor(start, end, options?.reverse ?? false)
      return {
        next: () => cursor.next(),
        seek: (key) => cursor.seek(key),
        get key() {
          return cursor.key
        },
        get value() {
          return cursor.value
        },
        close() {
          // There is nothing to release.
        },
      }
    },
    writer: directWriter(put, remove),
  }
}
