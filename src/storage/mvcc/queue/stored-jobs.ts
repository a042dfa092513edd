/** Decodes the stored versions of jobs, segments and batches. One write reads the same version several times. */
import { memoize } from '../../../platform/base/index.ts'
import { decodeBatch, decodeSegment, type Batch, type Segment } from '../../../protocol/wire/index.ts'
import { isTombstone, storedLease, storedValue } from '../version-encoding.ts'

const segmentOf = memoize((stored: Uint8Array) => ({ segment: decodeSegment(storedValue(stored)) }))
const batchOf = memoize((stored: Uint8Array) => ({ batch: decodeBatch(storedValue(stored)) }))

/** Undefined if the key is missing, or has another value. */
export const storedSegment = (stored: Uint8Array | undefined): Segment | undefined =>
  stored && segmentOf(stored).segment

export const storedBatch = (stored: Uint8Array | undefined): Batch | undefined => stored && batchOf(stored).batch

export function liveOf(stored: Uint8Array | undefined): Uint8Array | undefined {
  return stored === undefined || isTombstone(stored) ? undefined : stored
}

/** Returns the stored version if it is a job. A key with a lease is a client's lock, not a job. */
export function jobOf(stored: Uint8Array | undefined): Uint8Array | undefined {
  return stored !== undefined && storedLease(stored) === 0n ? stored : undefined
}
