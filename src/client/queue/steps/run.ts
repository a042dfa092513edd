/**
 * The steps of one attempt, as a state machine without I/O or clock. Start reading here: `run-driver.ts` feeds it events
 * and carries out its effects, and docs/internals/steps.md has the invariants.
 *
 * Each call of the handler passes through these phases. One with a stored outcome starts as `decided`.
 *
 *   queued ──turn──> running ──proposed──> proposed ──turn──> committing ──finished──> decided ──turn──> delivered
 *      ^              │   ^                                       │
 *      └── waiting <──┘   └───────────────withdrawn───────────────┘
 *
 * A `turn` comes once the handler's microtasks have run, so it has reacted to the last outcome. Each makes one decision:
 * it delivers the oldest outcome, or else starts the queued calls, or else permits one commit, or else suspends a run
 * whose calls all wait. So a race has ended its losers before any of them can commit.
 */
import { invariant } from '../../../platform/base/index.ts'
import type { Comparison } from '../../keys/transaction.ts'
import type { Completion, Ending } from '../worker/attempt.ts'
import type { Occurrence } from './event-clock.ts'
import { isDecision, type StepKind } from './format.ts'

/** A call waits until `untilMs`, or until a guard fails. Without guards it is a timer, which `op.wake` does not end. */
export type Wait = { readonly name: string; readonly untilMs: number; readonly guards?: readonly Comparison[] }

/** A tentative outcome is a failure that replays only once it is confirmed. */
export type StepDecision = { readonly order: number; readonly isTentative: boolean }

type Phase =
  /** `isNew` until the next delivery, before which the handler cannot have stopped awaiting it. */
  | { readonly type: 'queued'; readonly dueMs: number; readonly isNew: boolean }
  /** It has an `order` between its commit and the return of its body. */
  | { readonly type: 'running'; readonly order?: number }
  /** `misses` names a call for each time that it has blocked since. */
  | { readonly type: 'proposed'; readonly occurrence: Occurrence | undefined; readonly misses: readonly string[] }
  | { readonly type: 'committing' }
  | { readonly type: 'waiting'; readonly wait: Wait; readonly isShort: boolean; readonly isWork: boolean }
  | ({ readonly type: 'decided' } & StepDecision)
  | { readonly type: 'dropped' }

/** A call that `isResumed` was unfinished at the last stored outcome, so it continues only after that. */
type StepCall = { readonly name: string; readonly kind: StepKind; readonly isResumed: boolean; readonly phase: Phase }

export type RunEnding =
  | Ending
  | { readonly type: 'suspend'; readonly waits: readonly Wait[] }
  /** The handler has returned without awaiting this call. */
  | { readonly type: 'unawaited'; readonly name: string }

export type RunState = {
  /** `aborted`: the attempt has ended. `draining`: running calls may still reach their checkpoints. */
  readonly status:
    | { readonly type: 'open' | 'aborted' | 'ended' }
    | { readonly type: 'draining'; readonly ending: RunEnding }
  /** Those whose outcome the handler has not got. */
  readonly calls: readonly StepCall[]
  /** The tentative failures that the handler has got. */
  readonly unconfirmed: readonly StepCall[]
  /** The number of confirmations under way. */
  readonly confirming: number
  /** The number of other things that the handler is known to await. */
  readonly holds: number
  readonly isStopping: boolean
}

export type RunEvent =
  /** `order` is that of a stored outcome. Queued calls start by `dueMs`. */
  | {
      readonly type: 'called'
      readonly name: string
      readonly kind: StepKind
      readonly order: number | undefined
      readonly dueMs: number
      readonly isResumed?: boolean
      /** A decision that only passes a branch's failure on. */
      readonly isRethrow?: boolean
    }
  | { readonly type: 'proposed'; readonly name: string; readonly occurrence: Occurrence | undefined }
  | { readonly type: 'committed'; readonly name: string; readonly order: number }
  | ({ readonly type: 'finished'; readonly name: string } & StepDecision)
  /** The run stays in memory through a short wait. That `isWork` if it is the backoff after a body of this attempt. */
  | { readonly type: 'blocked'; readonly wait: Wait; readonly isShort?: boolean; readonly isWork?: boolean }
  | { readonly type: 'woken' | 'dropped' | 'withdrawn'; readonly name: string }
  /** These calls have lost a race. */
  | { readonly type: 'interrupted'; readonly names: ReadonlySet<string> }
  /** During a replay, `expected` is the order of the next stored outcome. The `early` proposals are ahead of event time. */
  | { readonly type: 'turn'; readonly expected?: number | undefined; readonly early?: ReadonlySet<string> }
  | { readonly type: 'settled'; readonly ending: Ending }
  /** A mistake or an error of the store, which the handler must not catch. */
  | { readonly type: 'faulted'; readonly ending: Exclude<Ending, Completion> }
  | { readonly type: 'confirmed' | 'held' | 'released' | 'stopping' | 'aborted' | 'drain-expired' }

export type RunEffect =
  /** `start` is answered by `finished`, `blocked` or `dropped`, and `confirm` by `confirmed` or `faulted`. */
  | { readonly type: 'start' | 'deliver' | 'confirm'; readonly name: string }
  /** Answered by `committed`, `withdrawn` or `dropped`. */
  | { readonly type: 'permit'; readonly name: string }
  /** The run is idle, but stays in memory: for a short wait, or for the call of the expected outcome. */
  | { readonly type: 'rest' }
  | { readonly type: 'gap' }
  | { readonly type: 'end'; readonly ending: RunEnding }

type RunTransition = readonly [state: RunState, ...effects: RunEffect[]]

export const OPEN: RunState = {
  status: { type: 'open' },
  calls: [],
  unconfirmed: [],
  confirming: 0,
  holds: 0,
  isStopping: false,
}

export function transition(before: RunState, event: RunEvent): RunTransition {
  if (before.status.type === 'ended') return [before]
  const result = onEvent(before, event)
  const [state] = result
  if (state.calls.some(isRunning)) return result
  if (state.status.type === 'draining') return end(state, state.status.ending)
  // The handler awaits a call that never settles, so its slot must not wait for it.
  if (state.status.type === 'aborted' && state.calls.length > 0) return end(state, { type: 'requeue' })
  return result
}

function onEvent(state: RunState, event: RunEvent): RunTransition {
  const { status } = state
  switch (event.type) {
    case 'called':
      return onCalled(state, event)
    case 'proposed':
      return onProposed(state, event)
    case 'withdrawn':
      return leaveRunning(state, event.name, { type: 'running' })
    case 'interrupted':
      return [{ ...state, calls: state.calls.filter(({ name }) => !event.names.has(name)) }]
    case 'committed':
      return leaveRunning(state, event.name, { type: 'running', order: event.order })
    case 'finished':
      return leaveRunning(state, event.name, { type: 'decided', order: event.order, isTentative: event.isTentative })
    case 'blocked':
      return leaveRunning(withMiss(state, event.wait.name), event.wait.name, {
        type: 'waiting',
        wait: event.wait,
        isShort: event.isShort === true,
        isWork: event.isWork === true,
      })
    case 'dropped':
      return leaveRunning(state, event.name, { type: 'dropped' })
    case 'woken':
      return [
        withPhases(state, ({ name, phase }) =>
          name === event.name && phase.type === 'waiting'
            ? { type: 'queued', dueMs: phase.wait.untilMs, isNew: false }
            : phase,
        ),
      ]
    case 'turn':
      return status.type === 'open' ? onTurn(state, event) : [state]
    case 'confirmed':
      invariant(state.confirming > 0, 'confirmation-was-requested')
      return [{ ...state, confirming: state.confirming - 1 }]
    case 'held':
      return [{ ...state, holds: state.holds + 1 }]
    case 'released':
      invariant(state.holds > 0, 'released-run-was-held')
      return [{ ...state, holds: state.holds - 1 }]
    case 'stopping':
      return [{ ...state, isStopping: true }]
    case 'aborted':
      return status.type === 'open' ? [{ ...state, status: { type: 'aborted' } }] : [state]
    case 'settled':
      return status.type === 'draining' ? [state] : drain(state, endingOf(state, event.ending))
    case 'faulted':
      return status.type === 'draining' && status.ending.type !== 'complete' ? [state] : drain(state, event.ending)
    case 'drain-expired':
      return status.type === 'draining' ? end(state, status.ending) : [state]
    default:
      return event satisfies never
  }
}

const isRunning = ({ phase }: StepCall): boolean => phase.type === 'running' || phase.type === 'committing'
const isProposed = ({ phase }: StepCall): boolean => phase.type === 'proposed'
const isUndated = ({ phase }: StepCall): boolean => phase.type === 'proposed' && phase.occurrence === undefined
const isWorking = ({ kind, phase }: StepCall): boolean =>
  kind === 'step' && (phase.type === 'queued' || phase.type === 'running' || (phase.type === 'waiting' && phase.isWork))

/** A body's work is done, and worth its checkpoint. A wait would consume an event that no handler gets. */
function drain(state: RunState, ending: RunEnding): RunTransition {
  const steps = state.calls.filter((call) => isUndated(call) && call.kind === 'step')
  return advance({ ...state, status: { type: 'draining', ending } }, 'permit', steps)
}

const end = (state: RunState, ending: RunEnding): RunTransition => [
  { ...state, status: { type: 'ended' } },
  { type: 'end', ending },
]

function withPhases(state: RunState, phaseOf: (call: StepCall) => Phase): RunState {
  const calls = state.calls.map((call) => {
    const phase = phaseOf(call)
    return phase === call.phase ? call : { ...call, phase }
  })
  return { ...state, calls }
}

function withMiss(state: RunState, name: string): RunState {
  return withPhases(state, ({ phase }) =>
    phase.type === 'proposed' && !isRuledOut(name, phase.misses)
      ? { ...phase, misses: [...phase.misses, name] }
      : phase,
  )
}

/** The second of these checks began after the proposal, so whatever a further one finds has come later. */
const isRuledOut = (name: string, misses: readonly string[]): boolean =>
  misses.indexOf(name) !== misses.lastIndexOf(name)

function leaveRunning(state: RunState, name: string, phase: Phase): RunTransition {
  return [withPhases(state, (call) => (call.name === name && isRunning(call) ? phase : call.phase))]
}

function onCalled(state: RunState, event: Extract<RunEvent, { type: 'called' }>): RunTransition {
  const { name, kind, order, dueMs, isResumed = false, isRethrow = false } = event
  const phase: Phase =
    order === undefined ? { type: 'queued', dueMs, isNew: true } : { type: 'decided', order, isTentative: false }
  const called = { ...state, calls: [...state.calls, { name, kind, isResumed, phase }] }
  return state.status.type === 'open' && !isRethrow ? confirm(called) : [called]
}

function onProposed(before: RunState, { name, occurrence }: Extract<RunEvent, { type: 'proposed' }>): RunTransition {
  const [state] = leaveRunning(before, name, { type: 'proposed', occurrence, misses: [] })
  return state.status.type === 'draining' ? drain(state, state.status.ending) : [state]
}

/** The handler has continued after these failures, and may compensate for them, so they must never run again. */
function confirm(state: RunState): RunTransition {
  const effects = state.unconfirmed.map(({ name }): RunEffect => ({ type: 'confirm', name }))
  return [{ ...state, unconfirmed: [], confirming: state.confirming + effects.length }, ...effects]
}

function endingOf({ calls, unconfirmed }: RunState, ending: Ending): RunEnding {
  // A retry of the job would give the failed step all of its attempts again.
  if (ending.type === 'fail') return unconfirmed.every(isDecision) ? ending : { ...ending, isFinal: true }
  const unawaited = calls.find(({ phase }) => phase.type === 'queued' && phase.isNew)
  return unawaited === undefined ? ending : { type: 'unawaited', name: unawaited.name }
}

function onTurn(state: RunState, { expected, early }: Extract<RunEvent, { type: 'turn' }>): RunTransition {
  const { calls } = state
  if (calls.some(({ phase }) => phase.type === 'committing')) return [state]
  const isNext = (order: number | undefined): boolean => Number(order) <= (expected ?? Infinity)
  const [oldest] = sortedBy(calls, (phase) => ('order' in phase && isNext(phase.order) ? phase.order : undefined))
  if (oldest !== undefined) return oldest.phase.type === 'decided' ? deliver(state, oldest, oldest.phase) : [state]
  if (state.confirming > 0) return [state]

  const isReplaying = expected !== undefined
  const active = calls.filter(({ phase, isResumed }) => phase.type !== 'decided' && !(isReplaying && isResumed))
  const queued = sortedBy(active, (phase) => ('dueMs' in phase ? phase.dueMs : undefined))
  // One at a time, because a decision may end the branch of another.
  const decision = queued.find(isDecision)
  if (decision !== undefined) return advance(state, 'start', [decision])
  if (queued.length > 0 && !state.isStopping) return advance(state, 'start', queued)
  const next = nextToCommit(active)
  // A prompt worker would have done this work first.
  const isHeld = next !== undefined && early?.has(next.name) === true && (active.some(isWorking) || state.holds > 0)
  if (next !== undefined && !isHeld) return advance(state, 'permit', [next])

  if (calls.length === 0 || calls.some(isRunning) || state.holds > 0) return [state]
  return onIdle(state, active.length < calls.length)
}

function nextToCommit(calls: readonly StepCall[]): StepCall | undefined {
  // A decision belongs to the outcome that has caused it, so nothing commits in between.
  if (calls.some(isDecision)) return calls.find((call) => isDecision(call) && isProposed(call))
  const waits: (Occurrence & { readonly call: StepCall; readonly misses: readonly string[] })[] = []
  for (const call of calls) {
    if (call.phase.type !== 'proposed') continue
    if (call.phase.occurrence === undefined) return call
    waits.push({ ...call.phase.occurrence, call, misses: call.phase.misses })
  }
  // Revisions are exact, and times are not.
  const [event] = waits.filter(({ revision }) => revision > 0).toSorted((a, b) => a.revision - b.revision)
  const [timer] = waits.filter(({ revision }) => revision === 0).toSorted((a, b) => a.atMs - b.atMs)
  const first = event !== undefined && event.atMs < (timer?.atMs ?? Infinity) ? event : timer
  if (first === undefined) return undefined
  // A wait that is still being checked may have ended earlier.
  const isChecking = calls.some(
    ({ name, kind, phase }) =>
      kind !== 'step' && (phase.type === 'queued' || phase.type === 'running') && !isRuledOut(name, first.misses),
  )
  if (isChecking) return undefined
  return first.call
}

function onIdle(state: RunState, isAtGap: boolean): RunTransition {
  const { calls, isStopping } = state
  if (state.unconfirmed.length > 0) return confirm(state)
  if (!isStopping && calls.some(({ phase }) => phase.type === 'waiting' && phase.isShort))
    return [state, { type: 'rest' }]
  if (!isStopping && isAtGap) return [state, { type: 'gap' }]
  const waits = calls.flatMap(({ phase }) => (phase.type === 'waiting' ? phase.wait : []))
  return end(state, waits.length === calls.length ? { type: 'suspend', waits } : { type: 'requeue' })
}

/** The calls that have a rank, lowest first. */
function sortedBy(calls: readonly StepCall[], rankOf: (phase: Phase) => number | undefined): readonly StepCall[] {
  const ranked = calls.filter(({ phase }) => rankOf(phase) !== undefined)
  return ranked.toSorted((a, b) => Number(rankOf(a.phase)) - Number(rankOf(b.phase)))
}

function deliver(state: RunState, delivered: StepCall, { isTentative }: StepDecision): RunTransition {
  const { name } = delivered
  const calls = state.calls.filter((call) => call.name !== name)
  const unconfirmed = isTentative ? [...state.unconfirmed, delivered] : state.unconfirmed
  const aged = ({ phase }: StepCall): Phase => (phase.type === 'queued' ? { ...phase, isNew: false } : phase)
  return [withPhases({ ...state, calls, unconfirmed }, aged), { type: 'deliver', name }]
}

function advance(state: RunState, type: 'start' | 'permit', calls: readonly StepCall[]): RunTransition {
  const chosen = new Set(calls)
  const phase: Phase = { type: type === 'start' ? 'running' : 'committing' }
  const advanced = withPhases(state, (call) => (chosen.has(call) ? phase : call.phase))
  return [advanced, ...calls.map(({ name }): RunEffect => ({ type, name }))]
}
