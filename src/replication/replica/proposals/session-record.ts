/**
 * Encodes a client session's record: its latest results by sequence number. Every request rewrites it, so for speed it
 * is searched and edited as bytes, never fully decoded.
 *
 * Format (big-endian): last use (u64), then per result: sequence (u64), revision (u64), request checksum (u32), length
 * (u32, or `NOT_KEPT` or `STORED_SEPARATELY`), body.
 */
import { invariant, readU32, readU53, writeU32, writeU53, type LogIndex } from '../../../platform/base/index.ts'
import { RESULTS_PER_SESSION } from '../../../protocol/wire/index.ts'

/** A cached session result. `body` is undefined if too large to keep, or 'apart' if stored in its own record. */
export type SessionResult = {
  readonly sequence: number
  /** Checksum of the request that produced this result: see `fingerprintOf` in sessions.ts. */
  readonly print: number
  readonly revision: number
  readonly body: Uint8Array | 'apart' | undefined
}

/** Sentinel lengths for a cached response body that was too large to keep, or is stored in its own record. */
const NOT_KEPT = 0xffffffff
const STORED_SEPARATELY = 0xfffffffe

const FIRST_AT = 8
/** Size of a cached result's fixed header in the session record. */
const HEAD_BYTES = 24
const LENGTH_AT = 20

export function lastUseOf(record: Uint8Array): number {
  return readU53(record, 0)
}

/** Returns the end offset of the cached result that starts at offset `at` of a session record. */
function endOf(record: Uint8Array, at: number): number {
  invariant(at + HEAD_BYTES <= record.length, 'session-record', 'a session record ends in the middle')
  const length = readU32(record, at + LENGTH_AT)
  const end = at + HEAD_BYTES + (length < STORED_SEPARATELY ? length : 0)
  invariant(end <= record.length, 'session-record', 'a session record ends in the middle')
  return end
}

function resultAt(record: Uint8Array, at: number): SessionResult {
  const length = readU32(record, at + LENGTH_AT)
  const begin = at + HEAD_BYTES
  return {
    sequence: readU53(record, at),
    revision: readU53(record, at + 8),
    print: readU32(record, at + 16),
    body:
      length < STORED_SEPARATELY
        ? record.subarray(begin, begin + length)
        : length === STORED_SEPARATELY
          ? 'apart'
          : undefined,
  }
}

/**
 * Finds the cached result for `sequence`. If it has been evicted, returns the oldest result instead, which the caller
 * detects by its sequence.
 */
export function findResult(record: Uint8Array, sequence: number): SessionResult | undefined {
  let count = 0
  for (let at = FIRST_AT; at < record.length; at = endOf(record, at)) {
    if (readU53(record, at) === sequence) return resultAt(record, at)
    count++
  }
  const isOlder = count >= RESULTS_PER_SESSION && sequence < readU53(record, FIRST_AT)
  return isOlder ? resultAt(record, FIRST_AT) : undefined
}

export function allResults(record: Uint8Array): readonly SessionResult[] {
  const results: SessionResult[] = []
  for (let at = FIRST_AT; at < record.length; at = endOf(record, at)) results.push(resultAt(record, at))
  return results
}

/** Returns the session record with `result` added and `lastUse` updated, and the evicted result, if any. */
export function withResult(
  record: Uint8Array | undefined,
  lastUse: LogIndex,
  result: SessionResult,
): { readonly record: Uint8Array; readonly dropped: SessionResult | undefined } {
  const { sequence, revision, print, body } = result
  const before = record ?? new Uint8Array(FIRST_AT)
  let count = 1
  let place = FIRST_AT
  for (let at = FIRST_AT; at < before.length; count++) {
    const end = endOf(before, at)
    if (readU53(before, at) < sequence) place = end
    at = end
  }
  const isFull = count > RESULTS_PER_SESSION
  // If the session's cache is full and the new result has the lowest sequence number, the new result is the one
  // evicted.
  if (isFull && place === FIRST_AT) {
    const same = before.slice()
    writeU53(same, 0, lastUse)
    return { record: same, dropped: result }
  }
  const from = isFull ? endOf(before, FIRST_AT) : FIRST_AT
  const isHere = body !== undefined && body !== 'apart'
  const added = HEAD_BYTES + (isHere ? body.length : 0)
  const after = new Uint8Array(FIRST_AT + before.length - from + added)
  writeU53(after, 0, lastUse)
  after.set(before.subarray(from, place), FIRST_AT)
  const at = FIRST_AT + place - from
  writeU53(after, at, sequence)
  writeU53(after, at + 8, revision)
  writeU32(after, at + 16, print)
  writeU32(after, at + LENGTH_AT, isHere ? body.length : body === 'apart' ? STORED_SEPARATELY : NOT_KEPT)
  if (isHere) after.set(body, at + HEAD_BYTES)
  after.set(before.subarray(place), at + added)
  return { record: after, dropped: isFull ? resultAt(before, FIRST_AT) : undefined }
}
