/**
 * Classifies transaction anomalies after Adya, and maps each to the isolation level that it violates. Dependency cycles
 * are G0 (write edges only), G1c (writes and reads), G-single (one anti-dependency; a lost update if on one key) and G2
 * (several anti-dependencies).
 *
 * Source: Adya 1999; Bailis et al., Highly Available Transactions (VLDB 2014) for lost updates and cursor stability;
 * Cerone et al. 2015 for read atomicity; Alvaro and Kingsbury, Elle (VLDB 2020) for the rest.
 */
import {
  components,
  type Edge,
  type EdgeKind,
  type Graph,
  type Hop,
  shortCycle,
  singleAntiDependencyCycle,
} from './cycles.ts'

/** Isolation levels, weakest first. Of two incomparable levels, the more common comes first. */
const LEVELS = [
  'read-uncommitted',
  'read-committed',
  'read-atomic',
  'cursor-stability',
  'consistent-view',
  'repeatable-read',
  'strict-serializable',
] as const
export type Level = (typeof LEVELS)[number]

export type AnomalyName =
  | 'duplicate-elements'
  | 'incompatible-order'
  | 'cyclic-versions'
  | 'garbage-read'
  | 'G0'
  | 'G1a'
  | 'G1b'
  | 'G1c'
  | 'internal'
  | 'lost-update'
  | 'G-single'
  | 'G2'
  | 'cyclic-versions-realtime'
  | 'G0-realtime'
  | 'G1c-realtime'
  | 'G-single-realtime'
  | 'G2-realtime'

/** The weakest level that each anomaly rules out. All stronger levels are ruled out as well. */
export const RULES_OUT: Readonly<Record<AnomalyName, Level>> = {
  'duplicate-elements': 'read-uncommitted',
  'incompatible-order': 'read-uncommitted',
  'cyclic-versions': 'read-uncommitted',
  'garbage-read': 'read-uncommitted',
  G0: 'read-uncommitted',
  G1a: 'read-committed',
  G1b: 'read-committed',
  G1c: 'read-committed',
  internal: 'read-atomic',
  'lost-update': 'cursor-stability',
  'G-single': 'consistent-view',
  // Adya's G2-item, because the histories have no predicate reads.
  G2: 'repeatable-read',
  // With a `-realtime` anomaly, a history is serializable, but in no order that respects real time.
  'cyclic-versions-realtime': 'strict-serializable',
  'G0-realtime': 'strict-serializable',
  'G1c-realtime': 'strict-serializable',
  'G-single-realtime': 'strict-serializable',
  'G2-realtime': 'strict-serializable',
}

export type Anomaly = {
  readonly name: AnomalyName
  readonly explanation: string
  /** The line in the history file at which each transaction of the anomaly was invoked, in cycle order. */
  readonly lines: readonly number[]
}

export type FoundAnomalies = {
  readonly anomalies: readonly Anomaly[]
  /** False if no transaction depends on another, in which case no anomaly could have shown. */
  readonly hasDependencies: boolean
  /** Why the search for anomalies was incomplete, if it was. */
  readonly undecided: string | undefined
}

/** The weakest isolation level that the anomalies violate, if any. */
export function weakestLevel(anomalies: readonly Anomaly[]): Level | undefined {
  const broken = new Set(anomalies.map(({ name }) => RULES_OUT[name]))
  return LEVELS.find((level) => broken.has(level))
}

/** The edge kinds that each cycle search follows, and the suffix for its anomalies' names. */
type Kinds = {
  readonly writes: ReadonlySet<EdgeKind>
  readonly dependencies: ReadonlySet<EdgeKind>
  readonly all: ReadonlySet<EdgeKind>
  readonly suffix: '' | '-realtime'
}
const PLAIN: Kinds = {
  writes: new Set(['ww']),
  dependencies: new Set(['ww', 'wr', 'shares']),
  all: new Set(['ww', 'wr', 'rw', 'shares']),
  suffix: '',
}
const STRICT: Kinds = {
  writes: new Set(['ww', 'rt']),
  dependencies: new Set(['ww', 'wr', 'rt', 'shares']),
  all: new Set(['ww', 'wr', 'rw', 'rt', 'shares']),
  suffix: '-realtime',
}

function describe(edge: Edge): string {
  if (!('version' in edge)) return 'the former completed before the latter began'
  const { kind, before } = edge
  const { key, value } = edge.version
  if (kind === 'wr') return `the latter read ${value} of ${key.name}, which the former wrote`
  return kind === 'ww'
    ? `the latter wrote ${value} to ${key.name} after the former’s ${before?.value ?? ''}`
    : `the former read ${key.name} with ${before?.value ?? 'nothing'} before the latter wrote ${value} to it`
}

/**
 * Finds one dependency cycle of each anomaly class per strongly connected component. `lineOf` gives a transaction's
 * line in the history file.
 */
export function cyclesOf(graph: Graph, lineOf: (transaction: number) => number): Anomaly[] {
  return cyclesAmong(PLAIN, graph, lineOf)
}

/** Like `cyclesOf`, with real-time edges. Used only if the history has no other cycles. */
export function cyclesInRealTime(graph: Graph, lineOf: (transaction: number) => number): Anomaly[] {
  return cyclesAmong(STRICT, graph, lineOf)
}

function cyclesAmong(
  { writes, dependencies, all, suffix }: Kinds,
  graph: Graph,
  lineOf: (transaction: number) => number,
): Anomaly[] {
  const found: Anomaly[] = []
  const report = (name: AnomalyName, cycle: readonly Hop[]): void => {
    const hops = cycle.map(
      ({ from, edge }) => `line ${lineOf(from)} ${edge.kind} line ${lineOf(edge.to)}: ${describe(edge)}`,
    )
    found.push({ name, explanation: hops.join('; '), lines: cycle.map(({ from }) => lineOf(from)) })
  }
  const parts = components(graph, all)
  // Every cycle is within a strongly connected component.
  if (parts.length === 0) return found
  for (const component of components(graph, writes)) report(`G0${suffix}`, shortCycle(graph, component, writes))
  for (const component of components(graph, dependencies)) {
    const cycle = shortCycle(graph, component, dependencies)
    // A cycle without a read dependency (`wr`) has already been reported as G0.
    if (cycle.some(({ edge }) => edge.kind === 'wr')) report(`G1c${suffix}`, cycle)
  }
  for (const component of parts) {
    const single = singleAntiDependencyCycle(graph, component, dependencies)
    const cycle = single ?? shortCycle(graph, component, all)
    if (suffix === '' && isLostUpdate(cycle)) report('lost-update', cycle)
    else if (single !== undefined) report(`G-single${suffix}`, single)
    else if (cycle.some(({ edge }) => edge.kind === 'rw')) report(`G2${suffix}`, cycle)
  }
  return found
}

/** Whether a cycle is a lost update: two transactions wrote the same key, and neither read what the other one wrote. */
function isLostUpdate(cycle: readonly Hop[]): boolean {
  const [first, second] = cycle
  if (first === undefined || second === undefined || cycle.length > 2) return false
  const [one, other] = [first.edge, second.edge]
  if (!('version' in one && 'version' in other)) return false
  const kinds = [one.kind, other.kind]
  return one.version.key === other.version.key && kinds.includes('rw') && !kinds.includes('wr')
}

/** Deduplicates anomalies, and sorts the most severe first. */
export function distinct(anomalies: readonly Anomaly[]): readonly Anomaly[] {
  const known = new Set<string>()
  const once = anomalies.filter(({ name, lines }) => {
    const what = `${name} ${lines.toSorted((a, b) => a - b).join()}`
    return known.size < known.add(what).size
  })
  const severity = ({ name }: Anomaly): number => LEVELS.indexOf(RULES_OUT[name])
  return once.sort((a, b) => severity(a) - severity(b))
}
