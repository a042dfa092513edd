/**
 * Which keys a part of a wide space has, and which requests it refuses for that reason. The record of the bounds comes
 * with the part's first log entries. It alone decides, because a client or another server may follow an old catalogue.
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

/** Which keys a part has, and which it had. */
export type PartKeys = { readonly bounds: PartBounds; readonly cuts: PartCuts }

/** Returns undefined if the space is no part of a wide one. */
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

/** Says why the part does not carry out a write, or returns undefined if it does. */
export function misplacedChange(part: PartKeys, operation: Operation): Failure | undefined {
  const { type } = operation
  const refusal = OF_CLIENTS.has(type) ? refusalOfHeir(part.cuts) : undefined
  if (refusal !== undefined) return refusal
  if (type === 'put') return refusalOfKeys(part, [{ key: operation.request.key, rangeEnd: EMPTY }])
  if (type === 'deleteRange') return refusalOfKeys(part, [operation.request])
  // No other operation changes keys that a client has named.
  return type === 'txn' || type === 'do' ? refusalOfKeys(part, keysOfTransaction(operation.request)) : undefined
}

/** Whether the part will refuse a write that was not proposed yet, as far as this server knows. */
export function isMisplacedWrite(
  { bounds, cuts }: { readonly bounds: PartBounds | undefined; readonly cuts: PartCuts },
  { kind, bytes }: Pick<Command, 'kind'> & { readonly bytes: Uint8Array },
): boolean {
  if (bounds === undefined) return false
  const operation = operationOf({ kind, body: bytes })
  return operation.ok && misplacedChange({ bounds, cuts }, operation.value) !== undefined
}

/** An heir that is not open yet refuses these, because it does not have all of its keys. */
const OF_CLIENTS: ReadonlySet<Operation['type']> = new Set(['put', 'deleteRange', 'txn', 'do', 'compact', 'leaseGrant'])

/** Says why a part cannot answer clients yet, or returns undefined if it can. */
export function refusalOfHeir(cuts: PartCuts | undefined): Failure | undefined {
  if (cuts?.receiving === undefined) return undefined
  return failure('transfer-in-progress', 'this part of the space is being made, and gets its keys from another one')
}

/** Says why the part does not answer a read. A range may have several folders, but not a transaction. */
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

/** The details name the part that has got the keys, if there is one. */
function elsewhere({ cuts }: PartKeys, keys: KeyInterval): Failure {
  const message = `the part that was asked does not have the key ${JSON.stringify(text(keys.key))}`
  const gift = cuts.gifts.find((one) => within(one, keys) !== undefined)
  return failure('part-moved', message, gift && { heir: gift.heir, revision: gift.revision })
}
