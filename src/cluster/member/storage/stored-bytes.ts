/**
 * Measures a space's stored bytes, including history, by a time-sliced scan. The quota needs this only once the whole
 * database exceeds one space's quota.
 */
import { compareBytes, concatBytes, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import { restoredInterval } from '../../../replication/replica/index.ts'
import type { World } from '../../../platform/world/index.ts'

/** Records scanned per turn. */
const RECORDS_PER_TURN = 1_000
/** Pause between batches of the scan that measures a space's size, to throttle it. */
const PAUSE_MS = 5

type Interval = ReturnType<typeof restoredInterval>
type Scanned = Pick<EngineReader, 'scan'>

/** Wraps the storage engine so that its cursors skip one key interval. */
export function withoutInterval(engine: Scanned, excluded: Interval | undefined): Scanned {
  if (excluded === undefined) return engine
  return {
    scan(start, end, options) {
      const cursor = engine.scan(start, end, options)
      const next = (): boolean => {
        if (!cursor.next()) return false
        const isExcluded = compareBytes(cursor.key, excluded.start) >= 0 && compareBytes(cursor.key, excluded.end) < 0
        return isExcluded ? cursor.seek(excluded.end) : true
      }
      return {
        next,
        seek: (key) => cursor.seek(key),
        close: () => cursor.close(),
        get key() {
          return cursor.key
        },
        get value() {
          return cursor.value
        },
      }
    },
  }
}

/** Scans a space's size asynchronously. Returns a cancel function. `visit` sees each record, in key order. */
export function countStored(
  { clock }: Pick<World, 'clock'>,
  engine: Scanned,
  space: SpaceId,
  done: (sizeBytes: number) => void,
  visit?: (key: Uint8Array, value: Uint8Array) => void,
): () => void {
  const { start, end } = restoredInterval(space)
  let timer = clock.setTimer(0, () => count(start, 0))
  const count = (from: Uint8Array, before: number): void => {
    const cursor = engine.scan(from, end)
    let sizeBytes = before
    let excluded = RECORDS_PER_TURN
    let last = from
    while (excluded > 0 && cursor.next()) {
      sizeBytes += cursor.key.length + cursor.value.length
      visit?.(cursor.key, cursor.value)
      if (--excluded === 0) last = cursor.key.slice()
    }
    cursor.close()
    if (excluded > 0) return done(sizeBytes)
    // Resume the scan just after the last key counted.
    const next = concatBytes([last, new Uint8Array(1)])
    timer = clock.setTimer(PAUSE_MS, () => count(next, sizeBytes))
  }
  return () => timer.cancel()
}
