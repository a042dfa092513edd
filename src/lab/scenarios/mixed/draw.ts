/**
 * Draws a case of `mixed` by swarm testing: a few operators and workloads, the cluster's shape, and faults. Each part
 * has its own random stream. Consecutive seeds take turns at the pairs of operator and workload, so that none is rare.
 */
import type { Fault, FaultKind } from '../../faults/fault.ts'
import { drawPlan } from '../../faults/plan.ts'
import { CLOCK_KINDS } from '../../faults/clocks.ts'
import type { Case, MixParts, Workload } from '../../scenario.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import type { MixedOperator } from './operator.ts'
import { OPERATORS } from './operators.ts'
import { type ClusterShape, PREVIOUS_RELEASE, SET_UP_MS } from './shape.ts'
import type { MixedWorkload } from './workload.ts'
import { WORKLOADS } from './workloads.ts'

const OPERATOR_COUNTS = [1, 2, 2, 3] as const
const WORKLOAD_COUNTS = [2, 3, 3, 4] as const
const FOCUS_WORKLOADS = 2
const SIZES = [
  { servers: 3, dataServers: 0 },
  { servers: 3, dataServers: 0 },
  { servers: 4, dataServers: 0 },
  { servers: 5, dataServers: 2 },
] as const
/** Clients per workload. */
const CLIENTS = 2
const DURATION_MS = 8_000
/** Wider than in other scenarios, so that commands also get past their first step. */
const FAULT_GAPS_MS = [400, 2_500] as const
const RETENTION_MS = 3_000
const REPLACE_AFTER_MS = 2_000
const MAX_CLOCK_ERROR_MS = 3_600_000
const OUTAGE_MS = [1_000, 6_000] as const
/** The fraction of seeds with each feature. */
const CHANCES = {
  release: 0.2,
  hasUsers: 0.2,
  sharesDefault: 0.6,
  retention: 0.4,
  replacesSoon: 0.3,
  outage: 0.25,
  rightClocks: 0.4,
  wrongClock: 0.4,
} as const

const isOn = (seed: number, feature: keyof typeof CHANCES): boolean =>
  drawsOf(seed, 'mix', feature).fraction(0) < CHANCES[feature]

const oneOf = <T>(seed: number, purpose: string, choices: readonly T[]): T =>
  choices[drawsOf(seed, 'mix', purpose).integer(1, choices.length)] as T

export function drawMixed(seed: number, changes: Partial<Workload> = {}): Case {
  if (changes.mix !== undefined) return drawMixedWith(seed, changes.mix, changes)
  const focus = focusOf(seed)
  const operators = drawOperators(seed, focus)
  return drawCase(seed, drawWorkloads(seed, focus, operators), operators, changes)
}

/** Draws only the cluster and the faults, so the case stays the same when `mixed` gains a workload or an operator. */
export function drawMixedWith(seed: number, parts: MixParts, changes: Partial<Workload> = {}): Case {
  const workloads = WORKLOADS.filter(({ name }) => parts.workloads.includes(name))
  const operators = OPERATORS.filter(({ name }) => parts.operators.includes(name))
  return drawCase(seed, workloads, operators, changes)
}

function drawCase(
  seed: number,
  workloads: readonly MixedWorkload[],
  operators: readonly MixedOperator[],
  changes: Partial<Workload>,
): Case {
  const { servers, dataServers, mayJoin, ...shape } = drawShape(seed, workloads, operators)
  const workload: Workload = {
    servers,
    dataServers,
    clients: CLIENTS,
    durationMs: DURATION_MS + Math.max(0, ...operators.map(({ preparationMs = 0 }) => preparationMs)),
    planet: 'lan',
    ...(mayJoin === true && { mayJoin }),
    mix: { workloads: workloads.map(({ name }) => name), operators: operators.map(({ name }) => name), ...shape },
    ...changes,
  }
  const without = new Set([...workloads, ...operators].flatMap(({ withoutFaults = [] }) => Array.from(withoutFaults)))
  return { seed, workload, plan: drawFaults(seed, workload, without) }
}

/** A weighted random order. Source: Efraimidis and Spirakis, "Weighted random sampling with a reservoir" (2006). */
function shuffled<T extends MixedWorkload | MixedOperator>(seed: number, purpose: string, all: readonly T[]): T[] {
  const rankOf = ({ name, weight = 1 }: T): number => drawsOf(seed, purpose, name).fraction(0) ** (1 / weight)
  return all.toSorted((a, b) => rankOf(b) - rankOf(a))
}

/** What a seed runs whatever else it draws. */
type Focus = { readonly operator: MixedOperator; readonly workloads: readonly MixedWorkload[] }

const canOverlap = ({ cannotOverlap }: MixedOperator, { name }: MixedWorkload): boolean =>
  cannotOverlap?.[name] === undefined

/** In a block of seeds each operator has one turn, and in a cycle of blocks it meets each workload. */
function focusOf(seed: number): Focus {
  const block = Math.floor(seed / OPERATORS.length)
  const blocksPerCycle = Math.ceil(WORKLOADS.length / FOCUS_WORKLOADS)
  const cycle = Math.floor(block / blocksPerCycle)
  const operator = shuffled(block, 'focus operator', OPERATORS)[seed % OPERATORS.length] as MixedOperator
  const first = (block % blocksPerCycle) * FOCUS_WORKLOADS
  const workloads = shuffled(cycle, `focus of ${operator.name}`, WORKLOADS).slice(first, first + FOCUS_WORKLOADS)
  return { operator, workloads: workloads.filter((workload) => canOverlap(operator, workload)) }
}

function drawOperators(seed: number, focus: Focus): readonly MixedOperator[] {
  const excludes = (one: MixedOperator, other: MixedOperator): boolean => one.excludes?.includes(other.name) === true
  const drawn = [focus.operator]
  for (const next of shuffled(seed, 'mix operator', OPERATORS)) {
    const isExcluded = drawn.some((one) => one === next || excludes(one, next) || excludes(next, one))
    if (!isExcluded && focus.workloads.every((workload) => canOverlap(next, workload))) drawn.push(next)
  }
  return drawn.slice(0, oneOf(seed, 'operators', OPERATOR_COUNTS))
}

function drawWorkloads(seed: number, focus: Focus, operators: readonly MixedOperator[]): readonly MixedWorkload[] {
  const possible = [...focus.workloads, ...shuffled(seed, 'mix workload', WORKLOADS)].filter((workload) =>
    operators.every((operator) => canOverlap(operator, workload)),
  )
  const needed = new Set([
    ...focus.workloads,
    ...operators.flatMap(({ needsOneOf }) => possible.find(({ name }) => needsOneOf?.includes(name) === true) ?? []),
  ])
  const count = Math.max(needed.size, oneOf(seed, 'workloads', WORKLOAD_COUNTS))
  return [...new Set([...needed, ...possible])].slice(0, count)
}

function drawShape(
  seed: number,
  workloads: readonly MixedWorkload[],
  operators: readonly MixedOperator[],
): ClusterShape {
  const mayCompact = workloads.every(({ needsHistory }) => needsHistory !== true)
  let shape: ClusterShape = {
    ...oneOf(seed, 'size', SIZES),
    ...(isOn(seed, 'release') && { release: PREVIOUS_RELEASE }),
    ...(isOn(seed, 'hasUsers') && { hasUsers: true }),
    ...(isOn(seed, 'sharesDefault') && { sharesDefault: true }),
    ...(isOn(seed, 'retention') && mayCompact && { retentionMs: RETENTION_MS }),
    ...(isOn(seed, 'replacesSoon') && { replaceAfterMs: REPLACE_AFTER_MS }),
  }
  for (const operator of operators) shape = operator.shape?.(shape, seed) ?? shape
  return shape
}

/** The plan has no membership changes, which are the operators' work. */
function drawFaults(seed: number, { servers, durationMs }: Workload, without: Set<FaultKind>): readonly Fault[] {
  // Checkers of timestamps decide only while the clocks are right.
  if (isOn(seed, 'rightClocks'))
    for (const kind of [...Object.keys(CLOCK_KINDS), 'rivals']) without.add(kind as FaultKind)
  const draws = drawsOf(seed, 'mix', 'faults')
  const aimed = Math.max(0, draws.fraction(0) * 1.5 - 0.5)
  const times = { fromMs: SET_UP_MS, untilMs: durationMs, gapsMs: FAULT_GAPS_MS }
  const faults = [...drawPlan({ seed, servers, ...times, without, aimed })]
  if (isOn(seed, 'outage') && !without.has('crash')) {
    const [shortestMs, longestMs] = OUTAGE_MS
    const atMs = Math.round(SET_UP_MS + (draws.fraction(1) * (durationMs - SET_UP_MS)) / 2)
    const untilMs = Math.round(atMs + shortestMs + draws.fraction(2) * (longestMs - shortestMs))
    const targets = Array.from({ length: servers }, (_, place) => place)
    faults.push({ kind: 'crash', atMs, untilMs, params: { targets, keepWrites: false, silent: false } })
  }
  if (isOn(seed, 'wrongClock') && !without.has('wall-jump')) {
    const byMs = Math.round((2 * draws.fraction(3) - 1) * MAX_CLOCK_ERROR_MS)
    faults.push({ kind: 'wall-jump', atMs: SET_UP_MS, params: { target: draws.integer(4, servers), byMs } })
  }
  return faults.sort((a, b) => a.atMs - b.atMs)
}
