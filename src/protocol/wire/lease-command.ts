/**
 * Lease expiries and checkpoints, which only the leader proposes. Each carries the leader's term and is a no-op if
 * committed in another term, because a deposed leader's clock no longer counts.
 *
 * Little-endian: term u64, count u32, then per lease its id i64 and, in a checkpoint, the remaining seconds u64 (0: the
 * full TTL). The format is persisted and frozen.
 */
import type { Result, Term } from '../../platform/base/index.ts'
import { count, format, i64, list, record, term, type Format } from './codec.ts'

export type LeaseExpiry = { readonly term: Term; readonly ids: readonly bigint[] }
/**
 * An expiry that deletes at most `maxKeys` keys, for a nearly full disk. The lease stays until its last key has gone.
 * It names one lease, so that it is one write: a replay after a crash would delete further keys of a finished one.
 */
export type PartialExpiry = { readonly term: Term; readonly id: bigint; readonly maxKeys: number }
export type LeaseCheckpoint = { readonly id: bigint; readonly remaining: number }
export type LeaseCheckpoints = { readonly term: Term; readonly checkpoints: readonly LeaseCheckpoint[] }

const EXPIRY = format('an expiry of leases', undefined, record<LeaseExpiry>({ term, ids: list(i64) }))
const CHECKPOINTS = format(
  'a checkpoint of leases',
  undefined,
  record<LeaseCheckpoints>({ term, checkpoints: list(record<LeaseCheckpoint>({ id: i64, remaining: count })) }),
)

export const PARTIAL_EXPIRY: Format<PartialExpiry> = format(
  'a partial expiry of a lease',
  1,
  record<PartialExpiry>({ term, id: i64, maxKeys: count }),
)

export const encodeLeaseExpiry = (expiry: LeaseExpiry): Uint8Array => EXPIRY.encode(expiry)
export const decodeLeaseExpiry = (bytes: Uint8Array): Result<LeaseExpiry> => EXPIRY.decode(bytes)
export const encodeLeaseCheckpoints = (checkpoints: LeaseCheckpoints): Uint8Array => CHECKPOINTS.encode(checkpoints)
export const decodeLeaseCheckpoints = (bytes: Uint8Array): Result<LeaseCheckpoints> => CHECKPOINTS.decode(bytes)
