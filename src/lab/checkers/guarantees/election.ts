/** Checks election safety: at most one leader per term. A term may be any number, such as the leader key's revision. */
import type { Evidence } from './evidence.ts'

export type Leadership = { readonly term: number; readonly leader: string }

/** Reports each term with two leaders. `leaderships` may be in any order and contain duplicates. */
export function checkElections<One extends Leadership>(leaderships: Iterable<One>): readonly Evidence<One>[] {
  const found: Evidence<One>[] = []
  const leaders = new Map<number, One>()
  for (const one of leaderships) {
    const { term, leader } = one
    const other = leaders.get(term)
    if (other === undefined) leaders.set(term, one)
    else if (other.leader !== leader)
      found.push({
        problem: `one-leader: ${other.leader} and ${leader} both led in term ${term}`,
        witness: [other, one],
      })
  }
  return found
}
