/**
 * Measures a space's stored bytes, including history, by a time-sliced scan. The quota needs this only once the whole
 * database exceeds one space's quota.
 */
import { compareBytes, concatBytes, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import { restoredInterval } from '../../../replication/replica/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/** Records scanned per turn. */
const RECORDS_PER_TURN = 1_000
/** Pause between batches of the scan that measures a space's size, to throttle it. */
const PAUSE_MS = 5
/** How long writes wait for the first measurement of a space's size before they are admitted without it. */
const FIRST_SCAN_WAIT_MS = 500
/**
 * A full space is measured again once this fraction of its quota has been written, because write sizes are
 * overestimated.
 */
const RESCAN_FRACTION = 1 / 100

export interface StoredBytes {
  /**
   * Calls back with the space's last scanned size plus the writes admitted since. If that exceeds the limit and may be
   * outdated, rescans first.
   */
  measure(limitBytes: number, addedBytes: number, done: (sizeBytes: number) => void): void
  close(): void
}

type Interval = ReturnType<typeof restoredInterval>
type Scanned = Pick<EngineReader, 'scan'>

/** Wraps the storage engine so that its cursors skip one key interval. */
function without(engine: Scanned, excluded: Interval | undefined): Scanned {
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

type StoredSpace = {
  readonly space: SpaceId
  /** The interval to exclude: keys that the shard has split off but not yet deleted. */
  readonly excluded?: () => Interval | undefined
  /**
   * Returns a string that changes whenever data is removed from the space, which invalidates the last measured size.
   */
  readonly removalEpoch?: () => string
}

/** The result of the last size scan. `addedBytes` is the size of the writes admitted since. */
type ScanResult = { readonly sizeBytes: number; readonly removalEpoch: string; addedBytes: number }

export function createStoredBytes(
  world: Pick<World, 'clock'>,
  engine: Scanned,
  { space, excluded = () => undefined, removalEpoch = () => '' }: StoredSpace,
): StoredBytes {
  let lastScan: ScanResult | undefined
  let waiting: (() => void)[] = []
  /** Bytes of writes admitted before the first size scan finished. */
  let earlyBytes = 0
  let firstScanTimer: Timer | undefined
  let isFirstScanOverdue = false
  let cancelScan: (() => void) | undefined

  const notifyWaiters = (): void => {
    firstScanTimer?.cancel()
    firstScanTimer = undefined
    const waiters = waiting
    waiting = []
    for (const waiter of waiters) waiter()
  }

  const count = (): void => {
    const startEpoch = removalEpoch()
    cancelScan = countStored(world, without(engine, excluded()), space, (sizeBytes) => {
      cancelScan = undefined
      lastScan = { sizeBytes, removalEpoch: startEpoch, addedBytes: earlyBytes }
      earlyBytes = 0
      notifyWaiters()
    })
  }

  return {
    measure(limitBytes, addedBytes, done): void {
      const respond = (): void => {
        const sizeBytes = lastScan === undefined ? earlyBytes : lastScan.sizeBytes + lastScan.addedBytes
        if (sizeBytes + addedBytes < limitBytes) {
          if (lastScan === undefined) earlyBytes += addedBytes
          else lastScan.addedBytes += addedBytes
        }
        done(sizeBytes)
      }
      if (lastScan !== undefined && waiting.length === 0) {
        const isFitting = lastScan.sizeBytes + lastScan.addedBytes + addedBytes < limitBytes
        const isScanCurrent =
          lastScan.removalEpoch === removalEpoch() && lastScan.addedBytes <= limitBytes * RESCAN_FRACTION
        if (isFitting || isScanCurrent) return respond()
      }
      if (lastScan === undefined && isFirstScanOverdue) return respond()
      waiting.push(respond)
      if (cancelScan !== undefined) return
      if (lastScan === undefined)
        firstScanTimer = world.clock.setTimer(FIRST_SCAN_WAIT_MS, () => {
          isFirstScanOverdue = true
          notifyWaiters()
        })
      count()
    },
    close() {
      cancelScan?.()
      firstScanTimer?.cancel()
    },
  }
}
