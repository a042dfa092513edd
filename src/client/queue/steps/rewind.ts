/** Plans what `dead.retry` changes in a run's steps. A reset step keeps its key, which counts its generations. */
import { failure, refuse, SkeinError } from '../../../platform/base/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { Records } from '../key-layout.ts'
import { rewriteStep } from '../state/runs.ts'
import type { Writes } from '../state/transition.ts'
import { headerIn, ignoreDenial } from './cleanup.ts'
import { isDecision, stepKey, type StepRecord } from './format.ts'
import type { ChildOutcome } from './types.ts'

const STEPS_PER_TXN = 100

type NamedStep = readonly [name: string, record: StepRecord]
type Repair = { readonly from: string | undefined; readonly hasNewValue: boolean }

/** The writes of successive transactions. The latest steps go first, so the journal is valid after each. */
export async function planRewind(
  records: Records,
  run: string | undefined,
  { from, hasNewValue }: Repair,
  options?: CallOptions,
): Promise<readonly Writes[]> {
  if (run === undefined) return from === undefined ? [] : refuseUnknown(from)
  if (from === undefined && !(await hasChildren(records, run, options))) return []
  const prefix = stepKey(run)
  const entries = await records.steps.scan({ ...options, prefix }).all()
  const steps = entries.map(({ key, value }): NamedStep => [key.slice(prefix.length), value])
  const write = ([name, record]: NamedStep): Writes[number] => rewriteStep(records, run, name, record)

  const roots = from === undefined ? unhandledMaps(steps) : [stepNamed(steps, from)]
  const resets = [...new Set(roots.flatMap((root) => dependentsOf(steps, root)))]
    .toSorted(([, a], [, b]) => orderOf(b) - orderOf(a))
    .map(([name, record]) => write([name, reset(record)]))
  const transactions: Writes[] = []
  while (resets.length > STEPS_PER_TXN) transactions.push(resets.splice(0, STEPS_PER_TXN))
  const mayKeepChildren = from === undefined || !hasNewValue
  // Each may have 256 KiB of outcomes.
  for (const [name, record] of roots) {
    const rewound = mayKeepChildren && hasFailedChild(record) ? reopened(record) : reset(record)
    transactions.push([...resets.splice(0), write([name, rewound])])
  }
  return transactions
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

/** The calls that the handler has made after this outcome. Parallel ones that had already begun cannot depend on it. */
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
  const independent = new Set(earlier.flatMap(([name, { concurrent = [] }]) => concurrent.concat(name)))
  const later = steps.filter(([, record]) => orderOf(record) > order && record.isReset !== true)
  // A race that is run again needs new deadlines.
  const losers = new Set(later.flatMap(([, record]) => (record.order === undefined ? [] : (record.interrupted ?? []))))
  // A journal of 0.9.0 has only times. Those of an inserted step say nothing about its place.
  const hadBegun = ([name, { startedMs }]: NamedStep): boolean =>
    independent.has(name) || (root.isInserted !== true && startedMs < endedMs)
  return later.filter(
    (step) => isDecision(step[1]) || (losers.has(step[0]) && step[1].kind !== 'step') || !hadBegun(step),
  )
}

function reset({ kind, startedMs, generation = 0 }: StepRecord): StepRecord {
  return { kind, state: 'running', startedMs, generation: generation + 1, isReset: true }
}

/** Its `result` keeps the outcomes of the children that do not run again. */
function reopened({ order: _order, endedMs: _endedMs, ...record }: StepRecord): StepRecord {
  return { ...record, state: 'waiting' }
}
