/** Adds real-time edges for strict serializability: a transaction follows all that completed before it started. */
import { type Edge, addEdge } from './cycles.ts'
import type { Transaction } from './transactions.ts'

export type StrictOptions = {
  /** Checks strict serializability, not just serializability. */
  readonly strict?: boolean
}

/**
 * Adds the transitive reduction of the real-time order, so edges per node are bounded by the concurrency. `all` must be
 * sorted by invocation.
 */
export function joinInRealTime(graph: readonly Edge[][], all: readonly Transaction[]): void {
  const ends = all.filter(({ end }) => end === 'ok').sort((a, b) => a.completed - b.completed)
  let ended = 0
  let newest: Transaction[] = []
  for (const transaction of all) {
    for (let one = ends[ended]; one !== undefined && one.completed < transaction.invoked; one = ends[++ended]) {
      const { invoked } = one
      newest = newest.filter(({ completed }) => completed >= invoked)
      newest.push(one)
    }
    for (const before of newest) addEdge(graph, before, transaction, { kind: 'rt' })
  }
}
