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
  readonly fingerprint: number
  readonly revision: number
  readonly body: Uint8Array | 'apart' | undefined
}

/** Sentinel lengths for a cached response body that was too large to keep, or is stored in its own record. */
const NOT_KEPT = 0xffffffff
const STORED_SEPARATELY = 0xfffffffe

const FIRST_OFFSET = 8
/** Size of a cached result's fixed header in the session record. */
const HEAD_BYTES = 24
const LENGTH_OFFSET = 20

export function lastUseOf(record: Uint8Array): number {
  return readU53(record, 0)
}

/** Returns the end offset of the cached result that starts at offset `at` of a session record. */
function endOf(record: Uint8Array, offset: number): number {
  invariant(offset + HEAD_BYTES <= record.length, 'session-record', 'a session record ends in the middle')
  const length = readU32(record, offset + LENGTH_OFFSET)
  const end = offset + HEAD_BYTES + (length < STORED_SEPARATELY ? length : 0)
  invariant(end <= record.length, 'session-record', 'a session record ends in the middle')
  return end
}

function resultAt(record: Uint8Array, offset: number): SessionResult {
  const length = readU32(record, offset + LENGTH_OFFSET)
  const bodyStart = offset + HEAD_BYTES
  return {
    sequence: readU53(record, offset),
    revision: readU53(record, offset + 8),
    fingerprint: readU32(record, offset + 16),
    body:
      length < STORED_SEPARATELY
        ? record.subarray(bodyStart, bodyStart + length)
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
  for (let offset = FIRST_OFFSET; offset < record.length; offset = endOf(record, offset)) {
    if (readU53(record, offset) === sequence) return resultAt(record, offset)
    count++
  }
  const isOlder = count >= RESULTS_PER_SESSION && sequence < readU53(record, FIRST_OFFSET)
  return isOlder ? resultAt(record, FIRST_OFFSET) : undefined
}

export function lastSequenceOf(record: Uint8Array): number {
  let last = FIRST_OFFSET
  for (let offset = FIRST_OFFSET; offset < record.length; offset = endOf(record, offset)) last = offset
  return readU53(record, last)
}

export function allResults(record: Uint8Array): readonly SessionResult[] {
  const results: SessionResult[] = []
  for (let offset = FIRST_OFFSET; offset < record.length; offset = endOf(record, offset))
    results.push(resultAt(record, offset))
  return results
}

/** Returns the session record with `result` added and `lastUse` updated, and the evicted result, if any. */
export function withResult(
  record: Uint8Array | undefined,
  lastUse: LogIndex,
  result: SessionResult,
): { readonly record: Uint8Array; readonly dropped: SessionResult | undefined } {
  const { sequence, revision, fingerprint, body } = result
  const before = record ?? new Uint8Array(FIRST_OFFSET)
  let count = 1
  let insertAt = FIRST_OFFSET
  for (let offset = FIRST_OFFSET; offset < before.length; count++) {
    const end = endOf(before, offset)
    if (readU53(before, offset) < sequence) insertAt = end
    offset = end
  }
  const isFull = count > RESULTS_PER_SESSION
  // If the session's cache is full and the new result has the lowest sequence number, the new result is the one
  // evicted.
  if (isFull && insertAt === FIRST_OFFSET) {
    const unchanged = before.slice()
    writeU53(unchanged, 0, lastUse)
    return { record: unchanged, dropped: result }
  }
  const from = isFull ? endOf(before, FIRST_OFFSET) : FIRST_OFFSET
  const isInline = body !== undefined && body !== 'apart'
  const added = HEAD_BYTES + (isInline ? body.length : 0)
  const after = new Uint8Array(FIRST_OFFSET + before.length - from + added)
  writeU53(after, 0, lastUse)
  after.set(before.subarray(from, insertAt), FIRST_OFFSET)
  const offset = FIRST_OFFSET + insertAt - from
  writeU53(after, offset, sequence)
  writeU53(after, offset + 8, revision)
  writeU32(after, offset + 16, fingerprint)
  writeU32(after, offset + LENGTH_OFFSET, isInline ? body.length : body === 'apart' ? STORED_SEPARATELY : NOT_KEPT)
  if (isInline) after.set(body, offset + HEAD_BYTES)
  after.set(before.subarray(insertAt), offset + added)
  return { record: after, dropped: isFull ? resultAt(before, FIRST_OFFSET) : undefined }
}
