/**
 * Elle's list-append checker. Each read of a list reveals the version order up to that point.
 *
 * Guarantees: (1) it is sound but not complete: an anomaly that no read exposes passes; (2) each anomaly lists its
 * transactions, and a cycle is the shortest found.
 * Source: Alvaro and Kingsbury, Elle (VLDB 2020), sections 4 to 6.
 */
import { type Anomaly, cyclesInRealTime, cyclesOf, distinct, type FoundAnomalies } from './anomalies.ts'
import { type Edge, addEdge, addAntiDependencies } from './cycles.ts'
import { dirtyReads, futureRead } from './dirty-reads.ts'
import { lostUpdates } from './lost-updates.ts'
import { joinInRealTime, type StrictOptions } from './real-time.ts'
import type { Recorded } from './operations.ts'
import { itemsOf, type Key, type Notation, type Transaction, transactionsOf, type Version } from './transactions.ts'

const NOTATION: Notation = {
  write: 'append',
  read: '[:r KEY LIST]',
  seen: (value) => (value.kind === 'nil' ? [] : itemsOf(value)),
}

/** Finds the isolation anomalies of a list-append history. Throws `HistoryParseError`. */
export function checkAppend(recorded: Iterable<Recorded>, { strict = false }: StrictOptions = {}): FoundAnomalies {
  const { all, undecided } = transactionsOf(recorded, NOTATION)
  const anomalies: Anomaly[] = []
  const reads = all.filter(({ end }) => end === 'ok')
  for (const transaction of reads) anomalies.push(...internalAnomalies(transaction))
  const orders = ordersOf(reads, anomalies)
  anomalies.push(...dirtyReads(reads), ...lostUpdates(reads))
  const graph = graphOf(all, reads, orders)
  const hasDependencies = graph.some((edges) => edges.length > 0)
  const lineOf = (at: number): number => (all[at] as Transaction).line
  const cycles = cyclesOf(graph, lineOf)
  if (strict && cycles.length === 0) {
    joinInRealTime(graph, all)
    cycles.push(...cyclesInRealTime(graph, lineOf))
  }
  return { anomalies: distinct([...anomalies, ...cycles]), hasDependencies, undecided }
}

const shown = (list: readonly Version[]): string => `[${list.map(({ value }) => value).join(' ')}]`

/** Internal consistency: a transaction sees its own appends, and no foreign appends between two reads of a key. */
function* internalAnomalies(transaction: Transaction): Generator<Anomaly, void> {
  const { line, steps } = transaction
  if (steps.length < 2) return
  const known = new Map<Key, { list: readonly Version[] | undefined; own: Version[] }>()
  for (const step of steps) {
    let before = known.get(step.key)
    if (before === undefined) known.set(step.key, (before = { list: undefined, own: [] }))
    if (step.type === 'write') {
      before.own.push(step.version)
      continue
    }
    const { list, own } = before
    const future = step.seen.find((version) => version.writer === transaction && !own.includes(version))
    if (list === undefined && future !== undefined) yield futureRead(line, future)
    const expected = [...(list ?? step.seen.slice(0, Math.max(0, step.seen.length - own.length))), ...own]
    if (step.seen.length !== expected.length || !isPrefix(expected, step.seen)) {
      const wanted = list === undefined ? `a list that ends with ${shown(own)}` : shown(expected)
      const explanation = `it read ${step.key.name} as ${shown(step.seen)}, but its own steps so far make ${wanted}`
      yield { name: 'internal', explanation, lines: [line] }
    }
    before.list = step.seen
    before.own = []
  }
}

function isPrefix(short: readonly Version[], long: readonly Version[]): boolean {
  for (let i = 0; i < short.length; i++) if (short[i] !== long[i]) return false
  return true
}

/**
 * Each key's version order: the longest list read. Every other read must be a prefix of it, or the key is reported as
 * an anomaly and omitted.
 */
function ordersOf(reads: readonly Transaction[], anomalies: Anomaly[]): ReadonlyMap<Key, readonly Version[]> {
  const disordered = new Set<Key>()
  const longest = new Map<Key, { readonly list: readonly Version[]; readonly line: number }>()
  for (const { line, steps } of reads) {
    for (const step of steps) {
      if (step.type !== 'read') continue
      const { key, seen: list } = step
      const repeated = new Set(list).size < list.length ? firstRepeated(list) : undefined
      if (repeated !== undefined) {
        const explanation = `${key.name} was read as ${shown(list)}, with ${repeated.value} more than once`
        anomalies.push({ name: 'duplicate-elements', explanation, lines: [line] })
      }
      const other = longest.get(key)
      const [short, long] =
        other === undefined || list.length > other.list.length ? [other?.list ?? [], list] : [list, other.list]
      if (!isPrefix(short, long)) {
        const explanation = `${key.name} was read as ${shown(other?.list ?? [])} and as ${shown(list)}: neither is a prefix of the other`
        disordered.add(key)
        anomalies.push({ name: 'incompatible-order', explanation, lines: [other?.line ?? line, line] })
      } else if (long === list) longest.set(key, { list, line })
    }
  }
  return new Map([...longest].flatMap(([key, { list }]) => (disordered.has(key) ? [] : [[key, list] as const])))
}

function firstRepeated(list: readonly Version[]): Version | undefined {
  const seen = new Set<Version>()
  return list.find((version) => seen.size === seen.add(version).size)
}

/**
 * A key's appends that no read saw; they follow all those that were read. This is sound for indeterminate transactions:
 * one can be in a cycle only if another of its writes was read.
 */
function unreadOf({ versions }: Key, order: readonly Version[]): readonly Version[] {
  if (versions.size === order.length) return []
  const read = new Set(order)
  return [...versions.values()].filter((version) => !read.has(version))
}

/** Builds the dependency graph. An edge points to the transaction that must come later. */
function graphOf(
  all: readonly Transaction[],
  reads: readonly Transaction[],
  orders: ReadonlyMap<Key, readonly Version[]>,
): Edge[][] {
  const graph: Edge[][] = all.map(() => [])
  /** Per key, the unread appends and the transactions that read the longest list. */
  const ends = new Map<Key, { readonly unread: readonly Version[]; readonly readers: Transaction[] }>()
  for (const [key, list] of orders) {
    for (let i = 1; i < list.length; i++) {
      const [before, version] = [list[i - 1] as Version, list[i] as Version]
      addEdge(graph, before.writer, version.writer, { kind: 'ww', version, before })
    }
    const before = list.at(-1)
    const unread = unreadOf(key, list)
    for (const version of unread) addEdge(graph, before?.writer, version.writer, { kind: 'ww', version, before })
    ends.set(key, { unread, readers: [] })
  }
  for (const reader of reads) {
    for (const step of reader.steps) {
      if (step.type !== 'read') continue
      const { key, seen } = step
      const order = orders.get(key)
      // A list read may end with the transaction's own appends. It depends on the last element before them.
      let foreign = seen.length
      while (foreign > 0 && seen[foreign - 1]?.writer === reader) foreign--
      const before = seen[foreign - 1]
      if (before !== undefined) addEdge(graph, before.writer, reader, { kind: 'wr', version: before, before })
      const version = order?.[foreign]
      if (version === undefined) ends.get(key)?.readers.push(reader)
      else addEdge(graph, reader, version.writer, { kind: 'rw', version, before })
    }
  }
  for (const [key, { unread, readers }] of ends) addAntiDependencies(graph, readers, unread, orders.get(key)?.at(-1))
  return graph
}
