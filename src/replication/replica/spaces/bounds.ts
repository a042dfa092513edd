/**
 * A shard's key range, and the checks that reject requests outside it. The range comes from the shard's own log and is
 * authoritative, because clients and other servers may have a stale catalogue.
 */
import type { Failure, SpaceId } from '../../../platform/base/index.ts'
import { EMPTY, failure, invariant, text } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { ReadRequest } from '../../../storage/mvcc/index.ts'
import type { Command, KeyInterval, PartBounds, PartCuts } from '../../../protocol/wire/index.ts'
import {
  covers,
  decodePartBounds,
  encodePartBounds,
  keysOfTransaction,
  refuseFolders,
  within,
} from '../../../protocol/wire/index.ts'
import type { Operation } from '../applying/operations.ts'
import { operationOf } from '../applying/operations.ts'
import { recordKey } from '../records.ts'

/** A shard's current key range and its split history. */
export type PartKeys = { readonly bounds: PartBounds; readonly cuts: PartCuts }

/** Returns undefined if the group is not a shard. */
export function loadBounds(engine: EngineReader, space: SpaceId): PartBounds | undefined {
  const stored = engine.get(recordKey(space, 'bounds', EMPTY))
  if (stored === undefined) return undefined
  const bounds = decodePartBounds(stored)
  invariant(bounds.ok, 'bounds-record', () => (bounds.ok ? '' : bounds.error.message))
  return bounds.value
}

export function writeBounds(writer: EngineWriter, space: SpaceId, bounds: PartBounds): void {
  writer.put(recordKey(space, 'bounds', EMPTY), encodePartBounds(bounds))
}

/** The error if this shard cannot accept the write, otherwise undefined. */
export function misplacedChange(part: PartKeys, operation: Operation): Failure | undefined {
  const { type } = operation
  const refusal = OF_CLIENTS.has(type) ? refusalOfHeir(part.cuts) : undefined
  if (refusal !== undefined) return refusal
  if (type === 'put') return refusalOfKeys(part, [{ key: operation.request.key, rangeEnd: EMPTY }])
  if (type === 'deleteRange') return refusalOfKeys(part, [operation.request])
  // No other operation changes keys that a client has named.
  return type === 'txn' || type === 'do' ? refusalOfKeys(part, keysOfTransaction(operation.request)) : undefined
}

/** Whether this shard would reject a write not yet proposed, as far as this server knows. */
export function isMisplacedWrite(
  { bounds, cuts }: { readonly bounds: PartBounds | undefined; readonly cuts: PartCuts },
  { kind, bytes }: Pick<Command, 'kind'> & { readonly bytes: Uint8Array },
): boolean {
  if (bounds === undefined) return false
  const operation = operationOf({ kind, body: bytes })
  return operation.ok && misplacedChange({ bounds, cuts }, operation.value) !== undefined
}

/** Client operations, which a child shard rejects until it has all its keys and opens. */
const OF_CLIENTS: ReadonlySet<Operation['type']> = new Set(['put', 'deleteRange', 'txn', 'do', 'compact', 'leaseGrant'])

/** The error if this is a child shard that is still receiving its keys, otherwise undefined. */
export function refusalOfHeir(cuts: PartCuts | undefined): Failure | undefined {
  if (cuts?.receiving === undefined) return undefined
  return failure('transfer-in-progress', 'this part of the space is being made, and gets its keys from another one')
}

/** The error if this shard cannot serve the read. A range may span partition keys; a transaction may not. */
export function misplacedRead(part: PartKeys, request: ReadRequest): Failure | undefined {
  const refusal = refusalOfHeir(part.cuts)
  if (refusal !== undefined) return refusal
  if ('compare' in request) return refusalOfKeys(part, keysOfTransaction(request))
  return covers(part.bounds, request.key, request.rangeEnd) ? undefined : elsewhere(part, request)
}

function refusalOfKeys(part: PartKeys, keys: readonly KeyInterval[]): Failure | undefined {
  const [first] = keys
  if (first === undefined) return undefined
  return refuseFolders(keys) ?? (covers(part.bounds, first.key, EMPTY) ? undefined : elsewhere(part, first))
}

/** Builds a `part-moved` error. Its details name the child shard that took the keys, if any. */
function elsewhere({ cuts }: PartKeys, keys: KeyInterval): Failure {
  const message = `the part that was asked does not have the key ${JSON.stringify(text(keys.key))}`
  const gift = cuts.gifts.find((one) => within(one, keys) !== undefined)
  return failure('part-moved', message, gift && { heir: gift.heir, revision: gift.revision })
}
