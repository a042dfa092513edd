/**
 * `job.race` and `job.all`. The branch that decides one is its winner, even by failing. Only its key is stored: a replay
 * runs all branches up to the decision again, so they may change the handler's variables, and return any value.
 */
import { refuse } from '../../../platform/base/index.ts'
import { describeThrown } from '../job-failure.ts'
import { pause } from '../session.ts'
import { cancelChildrenOf } from './cancel-run.ts'
import { mistake, StepError } from './errors.ts'
import { conclude, nowMsOf, type Execution, type Progress, type StepPlan } from './execution.ts'
import type { Journal } from './journal.ts'
import type { Branch } from './scopes.ts'

/** How long a decision waits for the bodies that it has aborted. */
const ABORT_MS = 5_000

export type Combination = {
  readonly kind: 'race' | 'all'
  readonly isList: boolean
  readonly bodies: readonly (readonly [key: string, body: () => unknown])[]
  readonly compare: NonNullable<StepPlan['compare']>
}

/** The calls that were ended, and when their bodies have returned. */
export type Interrupted = { readonly names: readonly string[]; readonly returned: Promise<unknown> }

export type CombinationHost = {
  readonly journal: Journal
  readonly name: string
  readonly parent: Branch | undefined
  readonly enter: (branch: Branch, body: () => unknown) => unknown
  /** How many outcomes the handler has got. */
  readonly deliveries: () => number
  /** Ends the calls of all ended branches. */
  readonly interrupt: () => Interrupted
  /** Runs their clean-ups. */
  readonly cleanUp: () => void
  /** Resolves once the decision is delivered. `onStart` runs in the turn that starts it, before any other commit. */
  readonly decide: (onStart: () => StepPlan, isRethrow: boolean) => Promise<unknown>
}

type Settlement = { readonly key: string; readonly deliveries: number } & (
  | { readonly value: unknown }
  | { readonly error: unknown }
)

export function planCombination(kind: Combination['kind'], given: unknown): Combination {
  const isList = Array.isArray(given)
  const isRecord = Object.prototype.toString.call(given) === '[object Object]'
  const bodies = isList || isRecord ? Object.entries(given as Record<string, () => unknown>) : []
  const hasShape = kind === 'race' ? isRecord && bodies.length > 0 : isRecord || isList
  if (!hasShape || bodies.some(([, body]) => typeof body !== 'function'))
    refuse(
      'invalid-request',
      `job.${kind} takes a name and functions, not promises, as in { late: () => job.sleep(…) }`,
    )
  const compare: Combination['compare'] = (name, { order, winner }) => {
    if (order === undefined || winner === undefined || bodies.some(([key]) => key === winner)) return
    throw mistake(
      `${name} was decided by its branch ${winner}, which is missing`,
      'Keep the branch while such jobs exist.',
    )
  }
  return { kind, isList, bodies, compare }
}

export async function combine(host: CombinationHost, { kind, isList, bodies }: Combination): Promise<unknown> {
  const { journal, name, parent } = host
  const stored = journal.get(name)?.order === undefined ? undefined : journal.get(name)
  const isInserted = journal.replay.expected() !== undefined && !journal.replay.isResumed(name)
  const decisive: Settlement[] = []
  const branches = bodies.map(([key, body]) => {
    const path = [...(parent?.path ?? []), [name, key] as const]
    const branch: Branch = { parent, path, status: (stored?.winner ?? key) === key ? 'open' : 'replaying' }
    const settled = settle(host, key, () => host.enter(branch, body)).then((settlement) => {
      if (kind === 'race' || 'error' in settlement) decisive.push(settlement)
      return settlement
    })
    return { key, branch, settled }
  })
  const endLosers = (winner: string | undefined): Interrupted => {
    for (const { key, branch } of branches) if (key !== (winner ?? key)) branch.status = 'ended'
    return host.interrupt()
  }
  const onStart = (): StepPlan => {
    // A commit that was under way when a branch returned has come first: its event is consumed, so its branch must win.
    // But steps that were stored before a deploy put this call around them have never been held back.
    const winner = isInserted ? decisive[0] : decisive.find((one) => one.deliveries === decisive.at(-1)?.deliveries)
    const losers = endLosers(winner?.key)
    return { kind, execute: async (execution) => storeDecision(execution, winner, losers) }
  }
  const values = branches.map(async ({ settled }) => valueOf(await settled))
  const decidable = Promise.allSettled([kind === 'race' ? Promise.race(values) : Promise.all(values)])
  // A replay reaches the decision where the first run did, so that no later outcome overtakes the winner's other awaits.
  await (branches.find(({ key }) => key === stored?.winner)?.settled ?? decidable)
  await host.decide(onStart, decisive[0] !== undefined && 'error' in decisive[0])

  const { winner, failures } = journal.get(name) ?? {}
  endLosers(winner)
  host.cleanUp()
  if (winner === undefined) {
    const all = await Promise.all(values)
    return isList ? all : Object.fromEntries(bodies.map(([key], i) => [key, all[i]]))
  }
  const value = await values[bodies.findIndex(([key]) => key === winner)]
  // The branch has thrown outside its steps, which a replay need not repeat.
  if (failures?.[0] !== undefined) throw new StepError(name, failures[0])
  return { winner, value }
}

async function settle(host: CombinationHost, key: string, body: () => unknown): Promise<Settlement> {
  try {
    return { key, value: await body(), deliveries: host.deliveries() }
  } catch (error) {
    return { key, error, deliveries: host.deliveries() }
  }
}

function valueOf(settlement: Settlement): unknown {
  if ('error' in settlement) throw settlement.error
  return settlement.value
}

/** A failure is tentative, like a step's: unless the handler continues, the next attempt resumes all branches. */
async function storeDecision(
  execution: Execution,
  winner: Settlement | undefined,
  losers: Interrupted,
): Promise<Progress> {
  const { attempt, journal, record } = execution
  const { world } = attempt.session
  const over = new AbortController()
  const unsubscribe = world.signals.on(attempt.signal(), () => over.abort())
  void losers.returned.then(() => over.abort())
  await pause(world, ABORT_MS, over.signal)
  unsubscribe()

  const decision = {
    kind: record.kind,
    ...(record.branch !== undefined && { branch: record.branch }),
    startedMs: record.startedMs,
    endedMs: nowMsOf(execution),
    ...(winner !== undefined && { winner: winner.key }),
    ...(losers.names.length > 0 && { interrupted: losers.names }),
  }
  if (winner !== undefined && 'error' in winner) {
    const failure = { ...describeThrown(winner.error, world.normalizeStack), failedMs: decision.endedMs, attempt: 1 }
    return conclude(execution, { ...decision, state: 'failed', failures: [failure] })
  }
  await cancelLostChildren({ attempt, journal }, losers.names)
  return conclude(execution, { ...decision, state: 'completed' })
}

/** Cancels the children of the maps among these calls. */
export async function cancelLostChildren(
  { attempt, journal }: Pick<Execution, 'attempt' | 'journal'>,
  names: readonly string[],
): Promise<void> {
  // A map's last pushes may still be under way.
  await attempt.writer.lastWrite
  for (const children of names.flatMap((name) => journal.get(name)?.children ?? [])) {
    // A worker that has lost the job must not act on its decision.
    await journal.awaitStore()
    await journal.retrying(async () => cancelChildrenOf(attempt.session, children))
  }
}
