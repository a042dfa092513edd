/** Decodes the reads of indexes and tables, with the keys that their caller must be permitted to read. */
import { ok, type Result } from '../../platform/base/index.ts'
import type { IndexRequest, KeyInterval } from '../../protocol/wire/index.ts'
import { INDEX_REQUEST, indexedKeys, parseScope, SELECT, SELECT_REQUEST } from '../../protocol/wire/index.ts'
import type { IndexRead } from './indexes/index-reads.ts'
import type { SelectRead } from './tables/select-cursor.ts'

/**
 * In a strong space only the query of a partition may name fewer keys than the prefix has. A shard's users have
 * permissions for the whole space, and name the keys that they expect it to own.
 */
function keysOfRead(request: IndexRequest, indexCall: 'query' | 'list', isShard: boolean): KeyInterval {
  const { key, rangeEnd } = request
  const isOfPartition = indexCall === 'query' && parseScope(request.fields).scope?.isPerPartition === true
  return rangeEnd.length > 0 && (isShard || isOfPartition) ? { key, rangeEnd } : indexedKeys(request.prefix)
}

export function decodeIndexRead(bytes: Uint8Array, indexCall: 'query' | 'list', isShard: boolean): Result<IndexRead> {
  const decoded = INDEX_REQUEST.decode(bytes)
  if (!decoded.ok) return decoded
  return ok(Object.assign(decoded.value, keysOfRead(decoded.value, indexCall, isShard), { indexCall }))
}

export function decodeSelectRead(bytes: Uint8Array): Result<SelectRead> {
  const decoded = SELECT_REQUEST.decode(bytes)
  if (!decoded.ok) return decoded
  const query = SELECT.decode(decoded.value.select)
  return query.ok ? ok({ ...decoded.value, select: query.value, indexCall: 'select' }) : query
}
