/**
 * Generated job ids, from a counter. A lone producer raises it in the transaction that adds the jobs, so its ids have no
 * gaps. Producers that compete reserve blocks. The caller checks that an id is free, as an undo can lower the counter.
 */
import type { QueueKeys } from './keys.ts'
import { Cache, type Stored } from './session.ts'
import type { Transaction } from './transaction.ts'

/** The counter as this client last wrote it, and the ids up to it that the client has not used. */
type Reserve = { readonly counter: Stored | undefined; next: number; readonly last: number }

const BLOCK_SIZE = 1_000

const createReserves = (): Cache<Reserve> => new Cache()

export async function nextIds(tx: Transaction, queue: QueueKeys, count: number): Promise<readonly string[]> {
  const key = queue.single('last-id')
  const reserves = tx.session.part(createReserves)
  const reserve = reserves.get(key)
  const from = (first: number): readonly string[] => Array.from({ length: count }, (_, i) => String(first + i))
  if (reserve !== undefined && reserve.next + count - 1 <= reserve.last) return from((reserve.next += count) - count)
  if (reserve !== undefined) tx.assume(key, reserve.counter)
  const before = (await tx.get<number>(key)) ?? 0
  const stored = tx.stored(key)
  const isContended =
    reserve !== undefined && stored !== undefined && stored.modRevision !== reserve.counter?.modRevision
  const last = before + count + (isContended ? BLOCK_SIZE : 0)
  tx.put(key, last)
  // If this run conflicts, the next must notice that the counter has moved.
  if (reserve === undefined) reserves.set(key, { counter: stored, next: 1, last: 0 })
  tx.afterCommit((revision) =>
    reserves.set(key, { counter: tx.snapshot([key], revision).get(key), next: before + count + 1, last }),
  )
  return from(before + 1)
}
