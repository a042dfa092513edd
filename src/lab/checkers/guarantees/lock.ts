/**
 * Checks locks by fencing tokens and revisions, never by clocks. Locks without tokens are checked for mutual exclusion.
 *
 * Guarantees: it finds (1) two acquisitions with one token; (2) a resource that accepted a lower token after a higher
 * one; (3) a write whose holder was not first in the wait queue at its revision.
 * Source: Kleppmann, "How to do distributed locking" (2016); etcd 3.4 `clientv3/concurrency/mutex.go` for the queue.
 */
import type { Evidence } from './evidence.ts'

/** One lock acquisition, as reported by its holder. */
export type Hold = { readonly holder: string; readonly token: number }

/** A fencing token issued or accepted between the history positions `invoked` and `completed`. */
export type Taken = { readonly token: number; readonly invoked: number; readonly completed: number }

/** An interval of history positions in which a client certainly held the lock. */
export type Holding = { readonly holder: string; readonly from: number; readonly to: number }

/** A change to the lock's wait queue: creating a key joins the queue, deleting it leaves. */
export type LineChange = { readonly revision: number; readonly key: string; readonly isThere: boolean }

/** A write made under a lock, with the holder's fencing token. */
export type FencedWrite = { readonly revision: number; readonly token: number }

/** Checks that fencing tokens are unique, even for the same holder. */
export function checkTokens<One extends Hold>(holds: readonly One[]): readonly Evidence<One>[] {
  const found: Evidence<One>[] = []
  const holdOf = new Map<number, One>()
  for (const hold of holds) {
    const { holder, token } = hold
    const other = holdOf.get(token)
    if (other !== undefined)
      found.push({
        problem: `lock-token: ${other.holder} and ${holder} both had token ${token}`,
        witness: [other, hold],
      })
    holdOf.set(token, hold)
  }
  return found
}

/**
 * Checks that a resource never accepted a lower fencing token after a higher one. `tokens` are in order of acceptance.
 */
export function checkOrder(what: string, tokens: readonly number[]): readonly Evidence<Taken>[] {
  return checkTaken(
    (token, newest) => `lock-order: ${what} took token ${token} after ${newest}`,
    tokens.map((token, at) => ({ token, invoked: at, completed: at })),
  )
}

/**
 * Checks that fencing tokens never decrease in real time; concurrent ones may have any order. `say` formats a
 * violation.
 */
export function checkTaken<One extends Taken>(
  describe: (token: number, newest: number) => string,
  taken: readonly One[],
): readonly Evidence<One>[] {
  const found: Evidence<One>[] = []
  const byEnd = taken.toSorted((a, b) => a.completed - b.completed)
  let newest: One | undefined
  let at = 0
  for (const one of taken.toSorted((a, b) => a.invoked - b.invoked)) {
    for (let before = byEnd[at]; before !== undefined && before.completed < one.invoked; before = byEnd[++at])
      if (newest === undefined || before.token > newest.token) newest = before
    if (newest !== undefined && one.token < newest.token)
      found.push({ problem: describe(one.token, newest.token), witness: [newest, one] })
  }
  return found
}

/** Checks mutual exclusion for a lock without fencing tokens. */
export function checkHoldings<One extends Holding>(holdings: readonly One[]): readonly Evidence<One>[] {
  const found: Evidence<One>[] = []
  let last: One | undefined
  for (const one of holdings.toSorted((a, b) => a.from - b.from)) {
    if (last !== undefined && one.from < last.to)
      found.push({ problem: `lock-overlap: ${last.holder} and ${one.holder} both held the lock`, witness: [last, one] })
    if (last === undefined || one.to > last.to) last = one
  }
  return found
}

/**
 * Checks that each fenced write came from the head of the wait queue. Its transaction may also release the lock. `line`
 * and `writes` must be sorted by revision.
 */
export function checkTurns<One extends FencedWrite>(
  line: readonly LineChange[],
  writes: readonly One[],
): readonly Evidence<One>[] {
  const found: Evidence<One>[] = []
  /** The wait queue in insertion order: each key's create revision, which is its fencing token. */
  const places = new Map<string, number>()
  let at = 0
  for (const write of writes) {
    const { revision, token } = write
    for (let change = line[at]; change !== undefined && change.revision < revision; change = line[++at]) {
      if (!change.isThere) places.delete(change.key)
      else if (!places.has(change.key)) places.set(change.key, change.revision)
    }
    const [first] = places.values()
    if (first === token) continue
    const held = `but the lock was held by ${first ?? 'no client'}`
    found.push({ problem: `lock-overlap: token ${token} wrote at revision ${revision}, ${held}`, witness: [write] })
  }
  return found
}
