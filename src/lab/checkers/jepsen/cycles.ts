/**
 * Finds strongly connected components and short cycles in a transaction dependency graph. `anomalies.ts` classifies the
 * cycles.
 */
import type { Transaction, Version } from './transactions.ts'

/**
 * Adya's write (`ww`), read (`wr`) and anti-dependency (`rw`) edges, and real-time order (`rt`). `shares` leads to a
 * junction: a helper node whose outgoing edges apply to every transaction that points to it.
 */
export type EdgeKind = 'ww' | 'wr' | 'rw' | 'rt' | 'shares'
export type Dependency = {
  readonly kind: 'ww' | 'wr' | 'rw'
  /** The key version that the edge's target transaction wrote or read. */
  readonly version: Version
  /** The key version that preceded the target transaction's write; undefined if there was none. */
  readonly before: Version | undefined
}
type Reason = Dependency | { readonly kind: 'rt' | 'shares' }
export type Edge = Reason & { readonly to: number }
/** The dependency graph as adjacency lists: transactions first, then helper nodes that share anti-dependency edges. */
export type Graph = readonly (readonly Edge[])[]

/** Adds an edge between two transactions, unless one of them failed or is not known, or both are the same. */
export function addEdge(
  graph: readonly Edge[][],
  from: Transaction | undefined,
  to: Transaction | undefined,
  reason: Reason,
): void {
  if (from === undefined || to === undefined || from === to || from.end === 'fail' || to.end === 'fail') return
  graph[from.at]?.push({ ...reason, to: to.at })
}

/**
 * Adds anti-dependency (`rw`) edges from all readers of version `before` to all later writers, through a helper node to
 * avoid n² edges.
 */
export function addAntiDependencies(
  graph: Edge[][],
  readers: readonly Transaction[],
  following: Iterable<Version>,
  before: Version | undefined,
): void {
  if (readers.length === 0) return
  const writers = new Map<Transaction, Edge>()
  for (const version of following) {
    const { writer } = version
    if (writer !== undefined && writer.end !== 'fail' && !writers.has(writer))
      writers.set(writer, { kind: 'rw', version, before, to: writer.at })
  }
  let junction: number | undefined
  let isUpdated = false
  for (const reader of new Set(readers)) {
    if (writers.size > 1 && !writers.has(reader)) {
      if (junction === undefined) junction = graph.push([...writers.values()]) - 1
      graph[reader.at]?.push({ kind: 'shares', to: junction })
      continue
    }
    // A transaction that both read and overwrote the version gets direct edges, to avoid a self-cycle. A second such
    // transaction gets none: that is a lost update, which is reported anyway and is more severe.
    if (writers.has(reader) && isUpdated) continue
    isUpdated ||= writers.has(reader)
    for (const [writer, edge] of writers) if (writer !== reader) graph[reader.at]?.push(edge)
  }
}

export type Hop = { readonly from: number; readonly edge: Edge }

/** Removes helper (junction) nodes from a dependency cycle, attributing their edges to the preceding transaction. */
function withoutJunctions(cycle: readonly Hop[]): readonly Hop[] {
  return cycle.flatMap(({ from, edge }, i) => {
    const led = cycle.at(i - 1)
    return edge.kind === 'shares' ? [] : [{ from: led?.edge.kind === 'shares' ? led.from : from, edge }]
  })
}

/** Edge budget of one cycle search, after which it returns the shortest cycle so far. */
const MAX_EDGE_VISITS = 20_000_000
/** How many start edges the cycle search tries for a shorter cycle. The reported cycle need not be minimal. */
const MAX_TRIES = 64

/** Strongly connected components of more than one node, by Tarjan's algorithm (1972), iteratively. */
export function components(graph: Graph, kinds: ReadonlySet<EdgeKind>): readonly ReadonlySet<number>[] {
  const index = new Int32Array(graph.length).fill(-1)
  const low = new Int32Array(graph.length)
  const onStack = new Uint8Array(graph.length)
  const stack: number[] = []
  const found: Set<number>[] = []
  let next = 0
  for (let root = 0; root < graph.length; root++) {
    if (index[root] !== -1) continue
    const work: { readonly node: number; edge: number }[] = [{ node: root, edge: 0 }]
    for (let top = work.at(-1); top !== undefined; top = work.at(-1)) {
      const { node } = top
      if (top.edge === 0) {
        index[node] = low[node] = next++
        stack.push(node)
        onStack[node] = 1
      }
      const edge = graph[node]?.[top.edge++]
      if (edge !== undefined) {
        if (!kinds.has(edge.kind)) continue
        if (index[edge.to] === -1) work.push({ node: edge.to, edge: 0 })
        else if (onStack[edge.to] === 1) low[node] = Math.min(low[node] as number, index[edge.to] as number)
        continue
      }
      work.pop()
      const parent = work.at(-1)
      if (parent !== undefined) low[parent.node] = Math.min(low[parent.node] as number, low[node] as number)
      if (low[node] !== index[node]) continue
      const component = new Set<number>()
      for (let member = stack.pop(); member !== undefined; member = stack.pop()) {
        onStack[member] = 0
        component.add(member)
        if (member === node) break
      }
      if (component.size > 1) found.push(component)
    }
  }
  return found
}

/** The state of a cycle search within one strongly connected component. */
type Search = {
  readonly graph: Graph
  readonly inside: ReadonlySet<number>
  /** The dependency edge kinds that the cycle search may follow. */
  readonly kinds: ReadonlySet<EdgeKind>
  /** How many more edges the cycle search may visit. */
  budget: number
}

/** Breadth-first shortest path. Undefined if there is none or the edge budget runs out. */
function pathBetween(search: Search, from: number, to: number): readonly Hop[] | undefined {
  const { graph, inside, kinds } = search
  const cameBy = new Map<number, Hop>()
  let level = [from]
  while (level.length > 0 && search.budget > 0) {
    const following: number[] = []
    for (const node of level) {
      for (const edge of graph[node] ?? []) {
        search.budget--
        if (!kinds.has(edge.kind) || !inside.has(edge.to) || cameBy.has(edge.to) || edge.to === from) continue
        cameBy.set(edge.to, { from: node, edge })
        if (edge.to !== to) following.push(edge.to)
        else return hopsTo(to, from, cameBy)
      }
    }
    level = following
  }
  return undefined
}

function hopsTo(to: number, from: number, cameBy: ReadonlyMap<number, Hop>): readonly Hop[] {
  const hops: Hop[] = []
  for (let at = to; at !== from;) {
    const hop = cameBy.get(at) as Hop
    hops.push(hop)
    at = hop.from
  }
  return hops.reverse()
}

/** Finds a short cycle in a strongly connected component. */
export function shortCycle(graph: Graph, inside: ReadonlySet<number>, kinds: ReadonlySet<EdgeKind>): readonly Hop[] {
  // Every node of the component is on a cycle, so an unbounded search always finds one.
  return withoutJunctions(cycleFrom({ graph, inside, kinds, budget: Number.POSITIVE_INFINITY }, kinds) ?? [])
}

/**
 * Returns a cycle with exactly one anti-dependency (G-single), or undefined if none was found within `MAX_EDGE_VISITS`.
 */
export function singleAntiDependencyCycle(
  graph: Graph,
  inside: ReadonlySet<number>,
  others: ReadonlySet<EdgeKind>,
): readonly Hop[] | undefined {
  const cycle = cycleFrom({ graph, inside, kinds: others, budget: MAX_EDGE_VISITS }, new Set(['rw']))
  return cycle && withoutJunctions(cycle)
}

/** Returns a short dependency cycle whose first edge has one of the kinds in `first`. */
function cycleFrom(search: Search, first: ReadonlySet<EdgeKind>): readonly Hop[] | undefined {
  const { graph, inside } = search
  let best: readonly Hop[] | undefined
  let tries = 0
  for (const from of inside) {
    for (const edge of graph[from] ?? []) {
      if (!first.has(edge.kind) || !inside.has(edge.to)) continue
      if (search.budget <= 0 || (best !== undefined && (best.length === 2 || tries++ >= MAX_TRIES))) return best
      const back = pathBetween(search, edge.to, from)
      if (back !== undefined && (best === undefined || back.length + 1 < best.length)) best = [{ from, edge }, ...back]
    }
  }
  return best
}
