/**
 * Finds the version that each key has at a revision. Only this file walks through the records of versions, and it
 * closes every cursor before it returns.
 */
import { compareBytes, type SpaceId } from '../../platform/base/index.ts'
import type { EngineCursor, EngineReader, ScanOptions } from '../engine/index.ts'
import { TombstoneRun, type DeadIntervals } from './dead-intervals.ts'
import {
  isNewestKey,
  isSuperseded,
  keyFits,
  newestKey,
  newestOfSuperseded,
  supersededFrom,
  supersededKey,
  versionsAfter,
  versionsEnd,
  versionsStart,
} from './key-layout.ts'
import type { Interval } from './key-layout.ts'
import { isTombstone, stepsOf, storedMain, storedSub } from './version-encoding.ts'

/** What a range reads. An engine snapshot has no dead intervals. */
export type VersionSource = { readonly reader: EngineReader; readonly deadIntervals?: DeadIntervals | undefined }

export type VisitedInterval = Interval & { readonly options?: Pick<ScanOptions, 'expected'> }

/** Old versions to step over before seeking past the rest. A seek costs about as much as a few steps. */
const STEPS_BEFORE_SEEK = 4

/** Scan only record headers: they hold a version's revision and show whether it is a tombstone. */
const HEADS = { headsOnly: true } as const

/**
 * The engine key range that holds the versions of `[key, rangeEnd)`. As in etcd, an end of one zero byte means
 * unbounded.
 */
export function versionInterval(space: SpaceId, key: Uint8Array, rangeEnd: Uint8Array): Interval {
  const unbounded = rangeEnd.length === 1 && rangeEnd[0] === 0
  return {
    start: versionsStart(space, key),
    end: unbounded ? versionsEnd(space) : versionsStart(space, rangeEnd),
  }
}

/** Returns the stored version of `key` at revision `main`, or undefined if the key did not exist then. */
export function liveVersion(
  reader: EngineReader,
  space: SpaceId,
  key: Uint8Array,
  main: number,
): Uint8Array | undefined {
  if (!keyFits(key)) return undefined
  const record = newestKey(space, key)
  return liveAt(reader, record, reader.get(record), main)
}

/** Like `liveVersion`, but valid only until the engine's next call. */
export function peekLiveVersion(
  reader: EngineReader,
  space: SpaceId,
  key: Uint8Array,
  main: number,
): Uint8Array | undefined {
  if (!keyFits(key)) return undefined
  const record = newestKey(space, key)
  return liveAt(reader, record, reader.peek === undefined ? reader.get(record) : reader.peek(record), main)
}

function liveAt(
  reader: EngineReader,
  record: Uint8Array,
  newest: Uint8Array | undefined,
  main: number,
): Uint8Array | undefined {
  let stored = newest
  if (stored !== undefined && storedMain(stored) > main) stored = supersededAt(reader, record, main)
  return stored === undefined || isTombstone(stored) ? undefined : stored
}

/** Whether `key` has no version after revision `main`. */
export function isUnchangedSince(
  reader: EngineReader,
  space: SpaceId,
  key: Uint8Array,
  main: number,
  compacted: number,
): boolean {
  const newest = keyFits(key) ? reader.get(newestKey(space, key)) : undefined
  // Compaction removes tombstones, so a key without versions may have been created and deleted.
  return newest === undefined ? compacted <= main : storedMain(newest) <= main
}

/**
 * Returns a key's latest superseded version at or below revision `main`, possibly a tombstone. `newest` is the engine
 * key of its newest version.
 */
export function supersededAt(reader: EngineReader, newest: Uint8Array, main: number): Uint8Array | undefined {
  const cursor = reader.scan(supersededFrom(newest, main), versionsAfter(newest))
  const found = cursor.next() ? cursor.value : undefined
  cursor.close()
  return found
}

/**
 * Visits the version that each key in `interval` has at revision `main`, in key order, until `visit` returns false or
 * the work budget `steps` is used up. A record costs 1, or more if it is large. At least one key is read, and the last
 * one completely. Returns the engine key to resume from, or undefined if the interval has ended or `visit` has returned
 * false. The interval must not begin among one key's versions.
 */
export function visitLive(
  { reader, deadIntervals }: VersionSource,
  interval: VisitedInterval,
  main: number,
  steps: { left: number },
  visit: (stored: Uint8Array) => boolean,
): Uint8Array | undefined {
  return visitWith(reader.scan(interval.start, interval.end, interval.options), deadIntervals, main, steps, visit)
}

/** Like `visitLive`, from the last key to the first. Returns the exclusive end of what is left of the interval. */
export function visitLiveInReverse(
  { reader, deadIntervals }: VersionSource,
  interval: Interval,
  main: number,
  steps: { left: number },
  visit: (stored: Uint8Array) => boolean,
): Uint8Array | undefined {
  const cursor = reader.scan(interval.start, interval.end, { reverse: true })
  const tombstones = deadIntervals && new TombstoneRun(deadIntervals, main)
  let isFirst = true
  let rest: Uint8Array | undefined
  let found = cursor.next()
  while (found && rest === undefined) {
    // A key's superseded versions follow its newest, so the cursor meets the oldest first.
    if (!isNewestKey(cursor.key)) {
      found = cursor.seek(newestOfSuperseded(cursor.key))
      continue
    }
    const { key: newest, value } = cursor
    const dead = tombstones?.pass(newest, value)
    if (isFirst) tombstones?.extendTo(interval.end)
    isFirst = false
    const stored = storedMain(value) > main ? supersededAt(reader, newest, main) : value
    steps.left -= stepsOf(stored ?? value)
    if (stored !== undefined && !isTombstone(stored) && !visit(stored)) break
    if (dead !== undefined && compareBytes(dead.start, interval.start) <= 0) break
    if (steps.left <= 0) rest = dead?.start ?? newest
    else found = dead === undefined ? cursor.next() : seekBefore(cursor, dead.start)
  }
  tombstones?.end()
  cursor.close()
  return rest
}

function seekBefore(reverseCursor: EngineCursor, key: Uint8Array): boolean {
  return reverseCursor.seek(key) && (compareBytes(reverseCursor.key, key) < 0 || reverseCursor.next())
}

/** Visits each key's version at revision `main` like `visitLive`, but on a given cursor, which it closes. */
function visitWith(
  cursor: EngineCursor,
  deadIntervals: DeadIntervals | undefined,
  main: number,
  steps: { left: number },
  visit: (stored: Uint8Array) => boolean,
): Uint8Array | undefined {
  const tombstones = deadIntervals && new TombstoneRun(deadIntervals, main)
  let found = cursor.next()
  let isFirst = true
  let rest: Uint8Array | undefined
  while (found) {
    const newest = cursor.key
    if (steps.left <= 0 && !isFirst) {
      tombstones?.extendTo(newest)
      rest = newest
      break
    }
    isFirst = false
    let stored: Uint8Array | undefined = cursor.value
    steps.left -= stepsOf(stored)
    const dead = tombstones?.pass(newest, stored)
    if (dead !== undefined) {
      found = cursor.seek(dead.end)
      continue
    }
    if (storedMain(stored) > main) {
      found = cursor.seek(supersededFrom(newest, main))
      if (!found) break
      if (!isSuperseded(cursor.key, newest)) continue
      stored = cursor.value
      steps.left -= stepsOf(stored)
    }
    if (!isTombstone(stored) && !visit(stored)) break
    let passed = 0
    do {
      found = passed++ < STEPS_BEFORE_SEEK ? cursor.next() : cursor.seek(versionsAfter(newest))
    } while (found && isSuperseded(cursor.key, newest))
    steps.left -= passed - 1
  }
  tombstones?.end()
  cursor.close()
  return rest
}

/**
 * Returns the version of `key` written at exactly this main and sub revision, or undefined if compaction has removed
 * it.
 */
export function versionAt(
  reader: EngineReader,
  space: SpaceId,
  key: Uint8Array,
  main: number,
  sub: number,
): Uint8Array | undefined {
  const record = newestKey(space, key)
  const newest = reader.get(record)
  if (newest !== undefined && storedMain(newest) === main && storedSub(newest) === sub) return newest
  return reader.get(supersededKey(record, main, sub))
}

/**
 * Counts the keys in `interval` that exist at revision `main`, without reading their values. Stops when the work budget
 * `steps` is used up; `rest` is the engine key to resume from.
 */
export function countLive(
  { reader, deadIntervals }: VersionSource,
  interval: Interval,
  main: number,
  steps: { left: number },
): { readonly count: number; readonly rest: Uint8Array | undefined } {
  let count = 0
  const add = (): boolean => {
    count++
    return true
  }
  const rest = visitWith(reader.scan(interval.start, interval.end, HEADS), deadIntervals, main, steps, add)
  return { count, rest }
}
