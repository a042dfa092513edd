/**
 * Elle's read-write register checker. Values must be unique per key. The version order is inferred from:
 *
 * - The initial state comes first, then the writes of transactions that read it.
 * - Writes follow reads within a transaction.
 * - Real time, if keys are known to be linearizable, as under strict serializability.
 *
 * An anomaly that needs real time violates no weaker level. The guarantees are those of `list-append.ts`. A cyclic version
 * order is reported, and nothing is derived from it.
 * Source: Alvaro and Kingsbury, Elle (VLDB 2020), section 5.2.
 */
import { type Anomaly, cyclesInRealTime, cyclesOf, distinct, type FoundAnomalies } from './anomalies.ts'
import { type Edge, addEdge, addAntiDependencies } from './cycles.ts'
import { dirtyReads, futureRead } from './dirty-reads.ts'
import { lostUpdates } from './lost-updates.ts'
import { joinInRealTime, type StrictOptions } from './real-time.ts'
import type { Recorded } from './operations.ts'
import { type Key, type Notation, accessesOf, type Transaction, transactionsOf, type Version } from './transactions.ts'
import { orderVersions, type VersionOrder } from './version-order.ts'

export type RwRegisterOptions = StrictOptions & {
  /** Assumes that each key is linearizable by itself, so that real time orders its versions. */
  readonly linearizableKeys?: boolean
}

const NOTATION: Notation = {
  write: 'w',
  read: '[:r KEY VALUE]',
  seen: (value) => (value.kind === 'nil' ? [] : [value]),
}

/** Finds the isolation anomalies of a read-write register history. Throws `HistoryParseError`. */
export function checkRwRegister(recorded: Iterable<Recorded>, options: RwRegisterOptions = {}): FoundAnomalies {
  const { all, undecided } = transactionsOf(recorded, NOTATION)
  const anomalies: Anomaly[] = []
  const committed = all.filter(({ end }) => end === 'ok')
  for (const transaction of committed) anomalies.push(...internalAnomalies(transaction))
  anomalies.push(...dirtyReads(committed), ...lostUpdates(committed))
  const { strict = false, linearizableKeys = false } = options
  const { order, problems } = orderVersions(all, linearizableKeys ? 'cyclic-versions' : undefined)
  const graph = graphOf(all, committed, order)
  const hasDependencies = graph.some((edges) => edges.length > 0)
  const lineOf = (at: number): number => (all[at] as Transaction).line
  anomalies.push(...problems)
  const cycles = cyclesOf(graph, lineOf)
  if (strict && cycles.length === 0) {
    const timed = linearizableKeys ? { order, problems } : orderVersions(all, 'cyclic-versions-realtime')
    const timedGraph = graphOf(all, committed, timed.order)
    joinInRealTime(timedGraph, all)
    cycles.push(...timed.problems, ...cyclesInRealTime(timedGraph, lineOf))
  }
  return { anomalies: distinct([...anomalies, ...cycles]), hasDependencies, undecided }
}

/** Internal consistency: a transaction sees its own writes, and its reads are repeatable. */
function* internalAnomalies(transaction: Transaction): Generator<Anomaly, void> {
  const { line, steps } = transaction
  if (steps.length < 2) return
  const known = new Map<Key, Version | undefined>()
  for (const step of steps) {
    const { key } = step
    if (step.type === 'write') {
      known.set(key, step.version)
      continue
    }
    const [seen] = step.seen
    if (seen?.writer === transaction && !known.has(key)) yield futureRead(line, seen)
    if (known.has(key) && known.get(key) !== seen) {
      const [now, before] = [seen, known.get(key)].map((version) => version?.value ?? 'nothing')
      yield {
        name: 'internal',
        explanation: `it read ${key.name} as ${now}, but its own steps so far make ${before}`,
        lines: [line],
      }
    }
    known.set(key, seen)
  }
}

function graphOf(all: readonly Transaction[], committed: readonly Transaction[], order: VersionOrder): Edge[][] {
  const graph: Edge[][] = all.map(() => [])
  const readers = new Map<Version | Key, Transaction[]>()
  for (const reader of committed) {
    for (const [key, { seen }] of accessesOf(reader)) {
      if (seen === undefined) continue
      const [version] = seen
      const known = readers.get(version ?? key)
      if (known === undefined) readers.set(version ?? key, [reader])
      else known.push(reader)
      if (version !== undefined) addEdge(graph, version.writer, reader, { kind: 'wr', version, before: version })
    }
  }
  for (const [earlier, followers] of order) {
    const before = 'writer' in earlier ? earlier : undefined
    for (const version of followers) addEdge(graph, before?.writer, version.writer, { kind: 'ww', version, before })
    addAntiDependencies(graph, readers.get(earlier) ?? [], followers, before)
  }
  return graph
}
