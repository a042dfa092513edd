/** Tracks which completed operations the search has linearized. An operation's id is its rank by invocation. */

export interface LinearizedSet<One> {
  take(id: number): void
  giveBack(id: number): void
  /**
   * The earliest completion among operations not yet linearized, or Infinity. No operation invoked later can be
   * linearized next.
   */
  limit(): number
  /** Of the operations not yet linearized, the one that completed first. */
  first(): One | undefined
  /** The candidates to linearize next: remaining operations invoked before `limit`. */
  open(limit: number): readonly number[]
  /** A memoization key for the set of linearized operations. */
  text(): string
}

/** How many 15-bit words of the linearized-operations bitmap are converted to a string at once. */
const WORDS = 4_096

export function createLinearizedSet<One extends { readonly invoked: number; readonly completed: number }>(
  operations: readonly One[],
): LinearizedSet<One> {
  const done = new Uint8Array(operations.length + 1)
  /** All operations below this id are linearized. */
  let lowest = 0
  /** No operation from this id on is linearized. */
  let highest = 0
  const first = (): One | undefined => {
    let found: One | undefined
    for (let id = lowest; id < operations.length; id++) {
      const one = operations[id] as One
      if (found !== undefined && one.invoked > found.completed) break
      if (done[id] === 0 && (found === undefined || one.completed < found.completed)) found = one
    }
    return found
  }
  return {
    take(id) {
      done[id] = 1
      while (done[lowest] === 1) lowest++
      if (id >= highest) highest = id + 1
    },
    giveBack(id) {
      done[id] = 0
      if (id < lowest) lowest = id
      while (highest > 0 && done[highest - 1] === 0) highest--
    },
    first,
    limit: () => first()?.completed ?? Number.POSITIVE_INFINITY,
    open(limit) {
      const found: number[] = []
      for (let id = lowest; id < operations.length; id++) {
        if ((operations[id] as One).invoked > limit) break
        if (done[id] === 0) found.push(id)
      }
      return found
    },
    text() {
      let text = `${lowest}`
      let words: number[] = []
      const flush = (): void => {
        text += String.fromCharCode(...words)
        words = []
      }
      for (let id = lowest; id < highest; id += 15) {
        let word = 0
        for (let bit = 0; bit < 15 && id + bit < highest; bit++) if (done[id + bit] === 1) word |= 1 << bit
        // Build the memoization key in batches: V8 keeps 32 bytes per string concatenation.
        if (words.push(0x100 + word) === WORDS) flush()
      }
      flush()
      return text
    },
  }
}
