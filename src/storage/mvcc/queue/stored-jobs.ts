/** Decodes the stored versions of segments and batches. One write reads the same version several times. */
import { memoize } from '../../../platform/base/index.ts'
import { decodeBatch, decodeSegment, type Batch, type Segment } from '../../../protocol/wire/index.ts'
import { storedValue } from '../version-encoding.ts'

const segmentOf = memoize((stored: Uint8Array) => ({ segment: decodeSegment(storedValue(stored)) }))
const batchOf = memoize((stored: Uint8Array) => ({ batch: decodeBatch(storedValue(stored)) }))

/** Undefined if the key is missing, or has another value. */
export const storedSegment = (stored: Uint8Array | undefined): Segment | undefined =>
  stored && segmentOf(stored).segment

export const storedBatch = (stored: Uint8Array | undefined): Batch | undefined => stored && batchOf(stored).batch
