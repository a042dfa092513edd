/** Plans what `dead.retry` changes in a run's steps. A reset step keeps its key, which counts its generations. */
import { failure, invariant, refuse, SkeinError } from '../../../platform/base/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { Records } from '../key-layout.ts'
import { rewriteStep } from '../state/runs.ts'
import type { Writes } from '../state/transition.ts'
import { headerIn, ignoreDenial } from './cleanup.ts'
import { eventTimeOf } from './event-clock.ts'
import { isDecision, stepKey, type StepRecord } from './format.ts'
import type { ChildOutcome } from './types.ts'

const STEPS_PER_TXN = 100

type NamedStep = readonly [name: string, record: StepRecord]
type Repair = { readonly from: string | undefined; readonly hasNewValue: boolean; readonly isDryRun: boolean }

/** What `dead.retry` does with a job's steps. Both lists are in the order of the outcomes. Experimental. */
export type RetryPlan = {
  /** The steps that start afresh, with their writes and with new idempotency keys. */
  readonly reset: readonly string[]
  /** The finished steps that keep their outcomes. Any step in neither list resumes with its idempotency key. */
  readonly kept: readonly string[]
}

/** The latest steps go first, so the journal is valid after each of the `transactions`. */
type Rewind = { readonly plan: RetryPlan; readonly transactions: readonly Writes[] }

const NO_REWIND: Rewind = { plan: { reset: [], kept: [] }, transactions: [] }

export async function planRewind(
  records: Records,
  run: string | undefined,
  { from, hasNewValue, isDryRun }: Repair,
  options?: CallOptions,
): Promise<Rewind> {
  if (run === undefined) return from === undefined ? NO_REWIND : refuseUnknown(from)
  if (from === undefined && !isDryRun && !(await hasChildren(records, run, options))) return NO_REWIND
  const prefix = stepKey(run)
  const entries = await records.steps.scan({ ...options, prefix }).all()
  const steps = entries
    .map(({ key, value }): NamedStep => [key.slice(prefix.length), value])
    .toSorted(([, a], [, b]) => orderOf(a) - orderOf(b))
  const write = ([name, record]: NamedStep): Writes[number] => rewriteStep(records, run, name, record)

  const roots = from === undefined ? unhandledMaps(steps) : [stepNamed(steps, from)]
  const dependents = [...new Set(roots.flatMap((root) => dependentsOf(steps, root)))]
    .toSorted(([, a], [, b]) => orderOf(b) - orderOf(a))
    .map(([name, record]): NamedStep => [name, record.hasWritten === true ? keepingOutcome(record) : reset(record)])
  const mayKeepChildren = from === undefined || !hasNewValue
  const rewoundRoots = roots.map(([name, record]): NamedStep => {
    return [name, mayKeepChildren && hasFailedChild(record) ? reopened(record) : reset(record)]
  })
  return {
    plan: planOf(new Map([...steps, ...dependents, ...rewoundRoots])),
    transactions: inTransactions(dependents, rewoundRoots).map((some) => some.map(write)),
  }
}

/** Each root ends a transaction, since a map may have 256 KiB of outcomes. So may a wait that keeps its result. */
function inTransactions(dependents: readonly NamedStep[], roots: readonly NamedStep[]): readonly NamedStep[][] {
  const transactions: NamedStep[][] = []
  let open: NamedStep[] = []
  for (const step of [...dependents, ...roots]) {
    open.push(step)
    if (open.length < STEPS_PER_TXN && step[1].kept === undefined && !roots.includes(step)) continue
    transactions.push(open)
    open = []
  }
  invariant(open.length === 0, 'rewind-ends-with-a-root')
  return transactions
}

function planOf(rewound: ReadonlyMap<string, StepRecord>): RetryPlan {
  const calls = [...rewound].filter(([, record]) => !isDecision(record))
  const namesOf = (isListed: (record: StepRecord) => boolean): readonly string[] =>
    calls.filter(([, record]) => isListed(record)).map(([name]) => name)
  return {
    reset: namesOf(({ isReset, kept }) => isReset === true && kept === undefined),
    kept: namesOf(({ order, kept }) => (order ?? kept) !== undefined),
  }
}

async function hasChildren({ workflows }: Records, run: string, options?: CallOptions): Promise<boolean> {
  const header = await workflows.get(run, options).catch(ignoreDenial)
  return (headerIn(run, header?.bytes)?.childQueues.length ?? 0) > 0
}

function refuseUnknown(name: string): never {
  const hint = 'queue.get and skein queue show list its steps.'
  throw new SkeinError({ ...failure('not-found', `the dead job has no step ${name}`), hint })
}

function stepNamed(steps: readonly NamedStep[], from: string): NamedStep {
  const step = steps.find(([name]) => name === from) ?? refuseUnknown(from)
  if (isDecision(step[1])) refuse('invalid-request', `${from} is a job.${step[1].kind}: retry from one of its steps`)
  return step
}

const orderOf = ({ order }: StepRecord): number => order ?? Number.MAX_SAFE_INTEGER

const hasFailedChild = ({ kind, state, result }: StepRecord): boolean =>
  kind === 'map' &&
  state === 'completed' &&
  (result as readonly ChildOutcome<unknown>[]).some(({ error }) => error !== undefined)

/** A later step may have compensated for a failed child, which then stays failed. */
function unhandledMaps(steps: readonly NamedStep[]): readonly NamedStep[] {
  return steps.filter(
    (step) => hasFailedChild(step[1]) && dependentsOf(steps, step).every(([, later]) => isDecision(later)),
  )
}

/** Whether they are in different branches of one `job.race` or `job.all`. A record before 0.11.0 is in none. */
function areSiblings({ branch: a = [] }: StepRecord, { branch: b = [] }: StepRecord): boolean {
  for (const [depth, [call, key]] of a.entries()) {
    const [otherCall, otherKey] = b[depth] ?? []
    if (call !== otherCall) return false
    if (key !== otherKey) return true
  }
  return false
}

/**
 * The calls that the handler has made after this outcome, in its branch or after a join (STEP-40). Parallel ones that had
 * already begun cannot depend on it.
 */
function dependentsOf(steps: readonly NamedStep[], [rootName, root]: NamedStep): readonly NamedStep[] {
  const { order, endedMs = 0 } = root
  if (order === undefined) {
    // A loser starts again only if the decision that has ended it is made again.
    const decision = steps.find(([, one]) => one.order !== undefined && one.interrupted?.includes(rootName) === true)
    if (decision !== undefined)
      refuse('invalid-request', `${rootName} has lost in ${decision[0]}: retry from the step that decided that`)
    return []
  }
  const earlier = steps.filter(([, record]) => orderOf(record) <= order)
  const listedBy = (isSibling: boolean): ReadonlySet<string> =>
    new Set(earlier.flatMap(([, one]) => (areSiblings(root, one) === isSibling ? (one.concurrent ?? []) : [])))
  const [listed, listedBySiblings] = [listedBy(false), listedBy(true)]
  const later = steps.filter(([, record]) => orderOf(record) > order && record.isReset !== true)
  const following = new Set(later.filter(([, record]) => !areSiblings(root, record)))
  // A race that is run again needs new deadlines, and a map new children.
  const losers = new Set([...following].flatMap(([, one]) => (one.order === undefined ? [] : (one.interrupted ?? []))))
  const hadBegun = ([name, { startedMs, generation }]: NamedStep): boolean => {
    // A sibling outlasts a retry, so what it lists may be an earlier generation.
    if (listed.has(name) || (listedBySiblings.has(name) && generation === undefined)) return true
    // A journal of 0.9.0 has only times. Those of an inserted step say nothing about its place.
    return root.isInserted !== true && startedMs < endedMs
  }
  return later.filter((step) => {
    const [name, record] = step
    if (losers.has(name) && record.kind !== 'step') return true
    return following.has(step) && (isDecision(record) || !hadBegun(step))
  })
}

/** Its `eventMs` is the event time from which the run is replayed, so that a race has the same winner again. */
function reset(record: StepRecord): StepRecord {
  const { kind, startedMs, endedMs = startedMs, generation = 0 } = record
  const eventMs = Math.min(startedMs, eventTimeOf(record) - (kind === 'step' ? endedMs - startedMs : 0))
  return { kind, state: 'running', startedMs, eventMs, generation: generation + 1, isReset: true }
}

/** The wait may have consumed its event. It takes its place in the order again when the handler reaches it. */
function keepingOutcome(record: StepRecord): StepRecord {
  const { state, result } = record
  return { ...reset(record), kept: { state, result, eventMs: eventTimeOf(record) } }
}

/** Its `result` keeps the outcomes of the children that do not run again. */
function reopened({ order: _order, endedMs: _endedMs, ...record }: StepRecord): StepRecord {
  return { ...record, state: 'waiting' }
}
