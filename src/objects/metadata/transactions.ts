/** Builders for etcd transaction operations and compares. */
import { EMPTY, fromLatin1 } from '../../platform/base/index.ts'
import type { Compare, RangeRequest, RequestOp } from '../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { latin1PrefixEnd } from './records.ts'

const NO_LEASE = 0n

/** A range request for one key, or for a range if `rangeEnd` is given. */
export function range(key: Uint8Array, rangeEnd: Uint8Array = EMPTY, limit: number = 0): RangeRequest {
  return { ...RANGE_DEFAULTS, key, rangeEnd, limit, withoutCount: true }
}

export function prefixRange(prefix: string, limit: number = 0): RangeRequest {
  return range(fromLatin1(prefix), fromLatin1(latin1PrefixEnd(prefix)), limit)
}

/** A serializable read at a revision, which any replica that has the revision can serve locally. */
export function readAt(request: RangeRequest, revision: number): RangeRequest {
  return { ...request, revision, serializable: true }
}

export const rangeOp = (request: RangeRequest): RequestOp => ({ type: 'range', range: request })

export function putOp(key: Uint8Array, value: Uint8Array, lease: bigint = NO_LEASE): RequestOp {
  const put = { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false }
  return { type: 'put', put }
}

export function deleteOp(key: Uint8Array): RequestOp {
  return { type: 'deleteRange', deleteRange: { key, rangeEnd: EMPTY, prevKv: false } }
}

export function deletePrefixOp(prefix: string): RequestOp {
  return {
    type: 'deleteRange',
    deleteRange: { key: fromLatin1(prefix), rangeEnd: fromLatin1(latin1PrefixEnd(prefix)), prevKv: false },
  }
}

/** A nested transaction, so that one failed compare does not fail a whole batch. */
export function ifOp(compare: Compare, success: readonly RequestOp[]): RequestOp {
  return { type: 'txn', txn: { compare: [compare], success, failure: [] } }
}

export function exists(key: Uint8Array): Compare {
  const operand = { type: 'version', revision: 0 } as const
  return { result: COMPARE_RESULT.greater, key, rangeEnd: EMPTY, target: COMPARE_TARGET.version, operand }
}

/** A compare that holds if the key's version is 1: created and never updated. */
export function isFirstVersion(key: Uint8Array): Compare {
  const operand = { type: 'version', revision: 1 } as const
  return { result: COMPARE_RESULT.equal, key, rangeEnd: EMPTY, target: COMPARE_TARGET.version, operand }
}

/** A compare that holds if the key has this mod revision (0 for a missing key). */
export function unchanged(key: Uint8Array, modRevision: number): Compare {
  const operand = { type: 'mod', revision: modRevision } as const
  return { result: COMPARE_RESULT.equal, key, rangeEnd: EMPTY, target: COMPARE_TARGET.mod, operand }
}

/** A compare that holds if the key was not modified after `revision`. */
export function notModifiedSince(key: Uint8Array, revision: number): Compare {
  const operand = { type: 'mod', revision: revision + 1 } as const
  return { result: COMPARE_RESULT.less, key, rangeEnd: EMPTY, target: COMPARE_TARGET.mod, operand }
}

/** Like `notModifiedSince`, for all keys under a prefix. Deletions are not detected. */
export function prefixNotModifiedSince(prefix: string, revision: number): Compare {
  return { ...notModifiedSince(fromLatin1(prefix), revision), rangeEnd: fromLatin1(latin1PrefixEnd(prefix)) }
}

/** A compare that holds if no key has this prefix. */
export function isEmpty(prefix: string): Compare {
  const operand = { type: 'version', revision: 0 } as const
  const rangeEnd = fromLatin1(latin1PrefixEnd(prefix))
  return { result: COMPARE_RESULT.equal, key: fromLatin1(prefix), rangeEnd, target: COMPARE_TARGET.version, operand }
}
