/**
 * The zone test: checks the linearizability of a register with unique values in O(n log n), without a search.
 *
 * A block is the operations on one value and on its compare-and-set successors. Its zone spans its first completion and
 * last invocation, and is forward if the completion comes first, else backward. The history is linearizable iff each
 * block is, no two forward zones overlap, and no backward zone is inside a forward one.
 *
 * Each operation on a repeated value forms its own block, and failed compare-and-sets are checked singly. A violation
 * is then still certain, but a pass needs the search, which the zones guide.
 * Source: Gibbons and Korach, Testing shared memories (SIAM J. Comput. 1997), section 4.
 */
import { type Cluster, type Clusters, clustersOf, type ValueOperation, NotLinearizable } from './value-clusters.ts'
import { register } from './model.ts'
import { completeWitness } from './zone-witness.ts'

export type Zoned =
  | { readonly verdict: 'yes' }
  /** `witness` is a set of operations that is non-linearizable whatever the rest of the history. */
  | { readonly verdict: 'no'; readonly witness: readonly ValueOperation[] }
  /**
   * The zone test is inconclusive, so a linearizability search must decide. `rankOf` orders the writes for it to try,
   * lowest first.
   */
  | { readonly verdict: 'open'; readonly rankOf: ReadonlyMap<ValueOperation, number> }

/**
 * The operations on one register value (`head`) and its compare-and-set successors. Without `head`, a single operation
 * on a value written more than once.
 */
type Block = {
  readonly head: Cluster | undefined
  /**
   * The first operation on this chain of values to complete; undefined if the chain begins with the register's initial
   * value.
   */
  first: ValueOperation | undefined
  firstCompletion: number
  /** The last operation on this chain of values to be invoked. */
  last: ValueOperation | undefined
  lastInvocation: number
}

export function checkZones(operations: readonly ValueOperation[], initial: string): Zoned {
  const model = register(initial)
  try {
    const clusters = clustersOf(operations, model)
    const blocks = blocksOf(clusters)
    separate(blocks)
    for (const one of clusters.failed) checkFailed(one, clusters)
    return clusters.isWhole ? { verdict: 'yes' } : { verdict: 'open', rankOf: ranksOf(blocks) }
  } catch (thrown) {
    if (!(thrown instanceof NotLinearizable)) throw thrown
    return { verdict: 'no', witness: completeWitness(operations, thrown.witness, model) }
  }
}

function blocksOf({ byValue, loose }: Clusters): readonly Block[] {
  const blocks: Block[] = []
  const seen = new Set<Cluster>()
  for (const head of byValue.values()) {
    if (!head.isReal || head.isAmbiguous || head.hasPrevious) continue
    const block = blockFrom(head, seen)
    if (block.last !== undefined) blocks.push(block)
  }
  for (const cluster of byValue.values()) {
    // Compare-and-sets replace these register values with each other in a cycle, so none can be first.
    if (cluster.isReal && !cluster.isAmbiguous && cluster.hasPrevious && !seen.has(cluster))
      throw new NotLinearizable(writersFrom(cluster))
  }
  for (const one of loose)
    blocks.push({ head: undefined, first: one, firstCompletion: one.completed, last: one, lastInvocation: one.invoked })
  return blocks
}

/**
 * A chain of compare-and-set values has one possible order: write, reads, compare-and-set, reads, and so on. Throws
 * `NotLinearizable` if real time contradicts it.
 */
function blockFrom(head: Cluster, seen: Set<Cluster>): Block {
  const firstCompletion = head.writer === undefined ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY
  const block: Block = {
    head,
    first: undefined,
    firstCompletion,
    last: undefined,
    lastInvocation: Number.NEGATIVE_INFINITY,
  }
  /**
   * Appends a group of operations to the chain of values. `earliest` completed first in the group, and `latest` was
   * invoked last.
   */
  const take = (earliest: ValueOperation | undefined, latest: ValueOperation | undefined): void => {
    if (earliest === undefined || latest === undefined) return
    if (earliest.completed < block.lastInvocation)
      throw new NotLinearizable([earliest, block.last, ...linksOf(head, earliest, block.last)])
    if (earliest.completed < block.firstCompletion) {
      block.first = earliest
      block.firstCompletion = earliest.completed
    }
    if (latest.invoked <= block.lastInvocation) return
    block.last = latest
    block.lastInvocation = latest.invoked
  }
  for (let cluster: Cluster | undefined = head; cluster !== undefined; cluster = cluster.next) {
    if (cluster.hasPrevious) seen.add(cluster)
    take(cluster.writer, cluster.writer)
    take(cluster.firstRead, cluster.lastRead)
    if (cluster.next === undefined) take(cluster.replacedBy, cluster.replacedBy)
  }
  return block
}

/**
 * Returns the writes that link operations `a` and `b` in a chain of compare-and-set values. If `a` is undefined, they
 * start at the chain's head.
 */
function linksOf(
  head: Cluster,
  a: ValueOperation | undefined,
  b: ValueOperation | undefined,
): readonly ValueOperation[] {
  const links: ValueOperation[] = []
  let met = a === undefined ? 1 : 0
  for (let cluster: Cluster | undefined = head; cluster !== undefined && met < 2; cluster = cluster.next) {
    const { writer, firstRead, lastRead, replacedBy, next } = cluster
    const here = [writer, firstRead, lastRead, next === undefined ? replacedBy : undefined]
    if (a !== undefined && here.includes(a)) met++
    if (here.includes(b)) met++
    if (met > 0 && writer !== undefined) links.push(writer)
  }
  return links
}

function* writersFrom(start: Cluster): Generator<ValueOperation | undefined, void> {
  let cluster: Cluster | undefined = start
  do {
    yield cluster.writer
    cluster = cluster.next
  } while (cluster !== undefined && cluster !== start)
}

/** Throws `NotLinearizable` if two chains of values would each have to precede the other. */
function separate(blocks: readonly Block[]): void {
  const forward = blocks.filter((block) => block.firstCompletion < block.lastInvocation)
  forward.sort((a, b) => a.firstCompletion - b.firstCompletion)
  for (const [i, block] of forward.entries()) {
    const next = forward[i + 1]
    if (next !== undefined && next.firstCompletion < block.lastInvocation)
      throw new NotLinearizable(bothOf(block, next))
  }
  for (const inner of blocks) {
    if (inner.firstCompletion < inner.lastInvocation) continue
    const outer = lastBeginningBefore(forward, inner.lastInvocation)
    if (outer !== undefined && inner.firstCompletion < outer.lastInvocation)
      throw new NotLinearizable(bothOf(outer, inner))
  }
}

function* bothOf(...blocks: readonly Block[]): Generator<ValueOperation | undefined, void> {
  for (const { head, first, last } of blocks) {
    if (head !== undefined) yield* linksOf(head, first, last)
    yield first
    yield last
  }
}

/**
 * Returns the last forward zone that begins before `at`. Since forward zones do not overlap, no other one can reach
 * beyond `at`.
 */
function lastBeginningBefore(forward: readonly Block[], at: number): Block | undefined {
  let low = 0
  let high = forward.length
  while (low < high) {
    const middle = (low + high) >> 1
    if ((forward[middle] as Block).firstCompletion < at) low = middle + 1
    else high = middle
  }
  return forward[low - 1]
}

/** A compare-and-set cannot have failed while the value that it expected was there all the time. */
function checkFailed(one: ValueOperation, { byValue }: Clusters): void {
  const cluster = one.call.type === 'cas' ? byValue.get(one.call.expected) : undefined
  if (cluster === undefined || !cluster.isReal || cluster.isAmbiguous) return
  const { writer, firstRead, lastRead, replacedBy } = cluster
  const before = [writer, firstRead].find((other) => other !== undefined && other.completed < one.invoked)
  const after = [lastRead, replacedBy].find((other) => other !== undefined && other.invoked > one.completed)
  if (after !== undefined && (before !== undefined || writer === undefined))
    throw new NotLinearizable([writer, before, one, after])
}

function ranksOf(blocks: readonly Block[]): ReadonlyMap<ValueOperation, number> {
  const rankOf = new Map<ValueOperation, number>()
  for (const { head, last, firstCompletion, lastInvocation } of blocks) {
    const rank = Math.min(firstCompletion, lastInvocation)
    if (head === undefined && last !== undefined) rankOf.set(last, rank)
    for (let cluster = head; cluster !== undefined; cluster = cluster.next)
      if (cluster.writer !== undefined) rankOf.set(cluster.writer, rank)
  }
  return rankOf
}
