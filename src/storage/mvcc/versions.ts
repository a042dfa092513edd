/**
 * Finds the version that each key has at a revision. Only this file walks through the records of versions, and it
 * closes every cursor before it returns.
 */
import type { SpaceId } from '../../platform/base/index.ts'
import type { EngineCursor, EngineReader } from '../engine/index.ts'
import {
  isSuperseded,
  keyFits,
  newestKey,
  supersededFrom,
  supersededKey,
  versionsAfter,
  versionsEnd,
  versionsStart,
} from './key-layout.ts'
import type { Interval } from './key-layout.ts'
import { isTombstone, stepsOf, storedMain, storedSub } from './version-encoding.ts'

/** Old versions to step over before seeking past the rest. A seek costs about as much as a few steps. */
const STEPS_BEFORE_SEEK = 4

/** Scan only record headers: they hold a version's revision and show whether it is a tombstone. */
const HEADS = { headsOnly: true } as const

/**
 * Returns the interval of the records of `[key, rangeEnd)`. As in etcd, an end of one zero byte stands for no upper
 * bound.
 */
export function versionInterval(space: SpaceId, key: Uint8Array, rangeEnd: Uint8Array): Interval {
  const unbounded = rangeEnd.length === 1 && rangeEnd[0] === 0
  return {
    start: versionsStart(space, key),
    end: unbounded ? versionsEnd(space) : versionsStart(space, rangeEnd),
  }
}

/** Returns the stored version of `key` at `main`, or undefined if the key did not exist then. */
export function liveVersion(
  reader: EngineReader,
  space: SpaceId,
  key: Uint8Array,
  main: number,
): Uint8Array | undefined {
  if (!keyFits(key)) return undefined
  const record = newestKey(space, key)
  let stored = reader.get(record)
  if (stored !== undefined && storedMain(stored) > main) stored = supersededAt(reader, record, main)
  return stored === undefined || isTombstone(stored) ? undefined : stored
}

/**
 * Returns the newest superseded version that is not newer than `main`, which may be a deletion. `newest` is the record
 * key of the newest version.
 */
export function supersededAt(reader: EngineReader, newest: Uint8Array, main: number): Uint8Array | undefined {
  const cursor = reader.scan(supersededFrom(newest, main), versionsAfter(newest))
  const found = cursor.next() ? cursor.value : undefined
  cursor.close()
  return found
}

/**
 * Visits the version that each key in `interval` has at `main`, in key order, until `visit` returns false or the steps
 * are used up. Reading a record takes one step, and more if it is large. At least one key is read, and the last one
 * completely. Returns the record from which to continue, or undefined if the interval has ended or `visit` has returned
 * false. The interval must begin between two keys.
 */
export function visitLive(
  reader: EngineReader,
  interval: Interval,
  main: number,
  steps: { left: number },
  visit: (stored: Uint8Array) => boolean,
): Uint8Array | undefined {
  return visitWith(reader.scan(interval.start, interval.end), main, steps, visit)
}

/** Does the work of `visitLive` with a cursor over the interval, and closes it. */
function visitWith(
  cursor: EngineCursor,
  main: number,
  steps: { left: number },
  visit: (stored: Uint8Array) => boolean,
): Uint8Array | undefined {
  let found = cursor.next()
  let isFirst = true
  let rest: Uint8Array | undefined
  while (found) {
    const newest = cursor.key
    if (steps.left <= 0 && !isFirst) {
      rest = newest
      break
    }
    isFirst = false
    let stored: Uint8Array | undefined = cursor.value
    steps.left -= stepsOf(stored)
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
  cursor.close()
  return rest
}

/** Returns the version that was written at exactly this revision, or undefined if it has been removed. */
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
 * Counts the keys in `interval` that exist at `main`, without reading their values. Like `visitLive` it stops when the
 * steps are used up, and `rest` is the record from which to continue.
 */
export function countLive(
  reader: EngineReader,
  interval: Interval,
  main: number,
  steps: { left: number },
): { readonly count: number; readonly rest: Uint8Array | undefined } {
  let count = 0
  const add = (): boolean => {
    count++
    return true
  }
  const rest = visitWith(reader.scan(interval.start, interval.end, HEADS), main, steps, add)
  return { count, rest }
}
