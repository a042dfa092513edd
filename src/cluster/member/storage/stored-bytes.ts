/**
 * Counts the bytes that a space has stored on this server, history included. The quota needs this only if the whole
 * database is larger than one space may be, so nothing is counted before. Counting reads all keys, in slices beside
 * other work.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import { compareBytes, concatBytes } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import { restoredInterval } from '../../../replication/replica/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/** The number of records that are counted in one turn. */
const SLICE = 1_000
/** The pause between two slices, so that counting takes a small part of the server's time. */
const PAUSE_MS = 5
/**
 * Until a space was counted for the first time, writes wait for that no longer than this, and then count as fitting.
 */
const FIRST_MS = 500
/**
 * A full space is counted again if this share of the limit was written since, because writes are estimated too high.
 */
const UNCERTAIN = 1 / 100

export interface StoredBytes {
  /**
   * Calls back with the size of the space: the last count, and the writes that were admitted since. If no room is left
   * by that, the space is counted again first, unless nothing was removed since.
   */
  measure(limitBytes: number, addedBytes: number, done: (sizeBytes: number) => void): void
  close(): void
}

type Interval = ReturnType<typeof restoredInterval>
type Scanned = Pick<EngineReader, 'scan'>

/** Lets cursors jump over an interval. */
function without(engine: Scanned, left: Interval | undefined): Scanned {
  if (left === undefined) return engine
  return {
    scan(start, end, options) {
      const cursor = engine.scan(start, end, options)
      const next = (): boolean => {
        if (!cursor.next()) return false
        const isLeft = compareBytes(cursor.key, left.start) >= 0 && compareBytes(cursor.key, left.end) < 0
        return isLeft ? cursor.seek(left.end) : true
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

/** Counts the bytes of a space, and calls back in a later turn. Returns a function that ends the count. */
export function countStored(
  { clock }: Pick<World, 'clock'>,
  engine: Scanned,
  space: SpaceId,
  done: (sizeBytes: number) => void,
): () => void {
  const { start, end } = restoredInterval(space)
  let timer = clock.setTimer(0, () => count(start, 0))
  const count = (from: Uint8Array, before: number): void => {
    const cursor = engine.scan(from, end)
    let sizeBytes = before
    let left = SLICE
    let last = from
    while (left > 0 && cursor.next()) {
      sizeBytes += cursor.key.length + cursor.value.length
      if (--left === 0) last = cursor.key.slice()
    }
    cursor.close()
    if (left > 0) return done(sizeBytes)
    // This is the first possible key after the last one that was counted.
    const next = concatBytes([last, new Uint8Array(1)])
    timer = clock.setTimer(PAUSE_MS, () => count(next, sizeBytes))
  }
  return () => timer.cancel()
}

type StoredSpace = {
  readonly space: SpaceId
  /** Returns the records that do not count, because the part has given their keys away and keeps them for a while. */
  readonly left?: () => Interval | undefined
  /** Returns something else whenever data was removed. */
  readonly era?: () => string
}

/** The last count. `addedBytes` is what was admitted since. */
type Counted = { readonly sizeBytes: number; readonly era: string; addedBytes: number }

export function createStoredBytes(
  world: Pick<World, 'clock'>,
  engine: Scanned,
  { space, left = () => undefined, era = () => '' }: StoredSpace,
): StoredBytes {
  let counted: Counted | undefined
  let waiting: (() => void)[] = []
  /** What was admitted while the space was counted for the first time. */
  let earlyBytes = 0
  let patience: Timer | undefined
  let isLate = false
  let stop: (() => void) | undefined

  const tell = (): void => {
    patience?.cancel()
    patience = undefined
    const told = waiting
    waiting = []
    for (const one of told) one()
  }

  const count = (): void => {
    const began = era()
    stop = countStored(world, without(engine, left()), space, (sizeBytes) => {
      stop = undefined
      counted = { sizeBytes, era: began, addedBytes: earlyBytes }
      earlyBytes = 0
      tell()
    })
  }

  return {
    measure(limitBytes, addedBytes, done): void {
      const answer = (): void => {
        const sizeBytes = counted === undefined ? earlyBytes : counted.sizeBytes + counted.addedBytes
        if (sizeBytes + addedBytes < limitBytes) {
          if (counted === undefined) earlyBytes += addedBytes
          else counted.addedBytes += addedBytes
        }
        done(sizeBytes)
      }
      if (counted !== undefined && waiting.length === 0) {
        const isFitting = counted.sizeBytes + counted.addedBytes + addedBytes < limitBytes
        const isCertain = counted.era === era() && counted.addedBytes <= limitBytes * UNCERTAIN
        if (isFitting || isCertain) return answer()
      }
      if (counted === undefined && isLate) return answer()
      waiting.push(answer)
      if (stop !== undefined) return
      if (counted === undefined)
        patience = world.clock.setTimer(FIRST_MS, () => {
          isLate = true
          tell()
        })
      count()
    },
    close() {
      stop?.()
      patience?.cancel()
    },
  }
}
