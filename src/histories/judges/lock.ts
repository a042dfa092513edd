/**
 * Judges locks by fencing tokens and revisions, never by clocks. A lock without tokens is judged by whether two holders
 * had it at once.
 *
 * Promises: (1) two holdings with the same token are found; (2) so is a thing that accepted a lower token after a
 * higher one; (3) so is a write under the lock whose holder was not the first in line at its revision.
 * Source: Kleppmann, "How to do distributed locking" (2016); etcd 3.4 `clientv3/concurrency/mutex.go` for the line.
 */
import type { Evidence } from './evidence.ts'

/** One holding of the lock, as its holder reported it. */
export type Hold = { readonly holder: string; readonly token: number }

/**
 * A token that was given out or accepted at some moment from `invoked` to `completed`. Both are positions in one common
 * order.
 */
export type Taken = { readonly token: number; readonly invoked: number; readonly completed: number }

/** An interval in which somebody certainly had the lock, as positions in one common order. */
export type Holding = { readonly holder: string; readonly from: number; readonly to: number }

/**
 * A change of a key in the line of those that hold the lock or wait for it. The put that creates a key takes a place in
 * the line, and its deletion gives the place up.
 */
export type LineChange = { readonly revision: number; readonly key: string; readonly isThere: boolean }

/** A write under the lock, with its holder's token. */
export type FencedWrite = { readonly revision: number; readonly token: number }

/** Checks that no two holdings have the same token, even if they are the same holder's. */
export function judgeTokens<One extends Hold>(holds: readonly One[]): readonly Evidence<One>[] {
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
 * Checks that a thing never accepted a lower token after a higher one. `tokens` are in the order in which it accepted
 * them.
 */
export function judgeOrder(what: string, tokens: readonly number[]): readonly Evidence<Taken>[] {
  return judgeTaken(
    (token, newest) => `lock-order: ${what} took token ${token} after ${newest}`,
    tokens.map((token, at) => ({ token, invoked: at, completed: at })),
  )
}

/**
 * Checks that no token was taken after a higher one had been. Those that overlap may have been taken in any order.
 * `say` returns the text of a problem.
 */
export function judgeTaken<One extends Taken>(
  say: (token: number, newest: number) => string,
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
      found.push({ problem: say(one.token, newest.token), witness: [newest, one] })
  }
  return found
}

/** Checks that no two holdings of a lock without tokens overlap. */
export function judgeHoldings<One extends Holding>(holdings: readonly One[]): readonly Evidence<One>[] {
  const found: Evidence<One>[] = []
  let last: One | undefined
  for (const one of holdings.toSorted((a, b) => a.from - b.from)) {
    if (last !== undefined && one.from < last.to)
      found.push({ problem: `lock-overlap: ${last.holder} and ${one.holder} both had it`, witness: [last, one] })
    if (last === undefined || one.to > last.to) last = one
  }
  return found
}

/**
 * Checks that each write under the lock came from the holder that was first in line when its transaction began. The
 * same transaction may release the lock. `line` and `writes` must be sorted by revision.
 */
export function judgeTurns<One extends FencedWrite>(
  line: readonly LineChange[],
  writes: readonly One[],
): readonly Evidence<One>[] {
  const found: Evidence<One>[] = []
  /**
   * For each key in the line the revision that created it, which is its holder's token. A map keeps its entries in the
   * order in which they were added, so the first one is first in line.
   */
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
    const held = `but the lock was held by ${first ?? 'nobody'}`
    found.push({ problem: `lock-overlap: token ${token} wrote at revision ${revision}, ${held}`, witness: [write] })
  }
  return found
}
