/**
 * The steps of one attempt, as a state machine without I/O or clock. Start reading here: `run-driver.ts` feeds it events
 * and carries out its effects, and docs/internals/steps.md has the invariants.
 *
 * Each call of the handler passes through these phases. One with a stored outcome starts as `decided`.
 *
 *   queued ──turn──> running ──finished──> decided ──turn──> delivered to the handler
 *      ^               │  └──dropped──> dropped
 *      └──woken── waiting
 *
 * A `turn` comes once the handler's microtasks have run, so it has reacted to the last outcome. Each makes one decision:
 * it delivers the oldest outcome, or else starts the queued calls, or else suspends a run whose calls all wait.
 */
import type { Comparison } from '../../keys/transaction.ts'
import type { Completion, Ending, FailedEnding } from '../worker/attempt.ts'
import type { StepKind } from './format.ts'

/** A call waits until `untilMs`, or until a guard fails. Without guards it is a timer, which `op.wake` does not end. */
export type Wait = { readonly name: string; readonly untilMs: number; readonly guards?: readonly Comparison[] }

/** A tentative outcome is a failure that replays only once it is confirmed. */
export type StepDecision = { readonly order: number; readonly isTentative: boolean }

type Phase =
  /** `isNew` until the next delivery, before which the handler cannot have stopped awaiting it. */
  | { readonly type: 'queued'; readonly dueMs: number; readonly isNew: boolean }
  /** It has an `order` between the commit of `step.transact` and the return of its body. */
  | { readonly type: 'running'; readonly order?: number }
  | { readonly type: 'waiting'; readonly wait: Wait }
  | ({ readonly type: 'decided' } & StepDecision)
  | { readonly type: 'dropped' }

type StepCall = { readonly name: string; readonly kind: StepKind; readonly phase: Phase }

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
  readonly unconfirmed: readonly string[]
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
    }
  | { readonly type: 'committed'; readonly name: string; readonly order: number }
  | ({ readonly type: 'finished'; readonly name: string } & StepDecision)
  | { readonly type: 'blocked'; readonly wait: Wait }
  | { readonly type: 'woken' | 'dropped'; readonly name: string }
  | { readonly type: 'settled'; readonly ending: Completion | FailedEnding }
  /** A mistake or an error of the store, which the handler must not catch. */
  | { readonly type: 'faulted'; readonly ending: Exclude<Ending, Completion> }
  | { readonly type: 'turn' | 'confirmed' | 'held' | 'released' | 'stopping' | 'aborted' | 'drain-expired' }

export type RunEffect =
  /** `start` is answered by `finished`, `blocked` or `dropped`, and `confirm` by `confirmed` or `faulted`. */
  | { readonly type: 'start' | 'deliver' | 'confirm'; readonly name: string }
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
    case 'committed':
      return leaveRunning(state, event.name, { type: 'running', order: event.order })
    case 'finished':
      return leaveRunning(state, event.name, { type: 'decided', order: event.order, isTentative: event.isTentative })
    case 'blocked':
      return leaveRunning(state, event.wait.name, { type: 'waiting', wait: event.wait })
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
      return status.type === 'open' ? onTurn(state) : [state]
    case 'confirmed':
      return [{ ...state, confirming: state.confirming - 1 }]
    case 'held':
      return [{ ...state, holds: state.holds + 1 }]
    case 'released':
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

const isRunning = ({ phase }: StepCall): boolean => phase.type === 'running'
const drain = (state: RunState, ending: RunEnding): RunTransition => [
  { ...state, status: { type: 'draining', ending } },
]
const end = (state: RunState, ending: RunEnding): RunTransition => [
  { ...state, status: { type: 'ended' } },
  { type: 'end', ending },
]

function withPhases(state: RunState, phaseOf: (call: StepCall) => Phase): RunState {
  return { ...state, calls: state.calls.map((call) => ({ name: call.name, kind: call.kind, phase: phaseOf(call) })) }
}

function leaveRunning(state: RunState, name: string, phase: Phase): RunTransition {
  return [withPhases(state, (call) => (call.name === name && isRunning(call) ? phase : call.phase))]
}

function onCalled(state: RunState, { name, kind, order, dueMs }: Extract<RunEvent, { type: 'called' }>): RunTransition {
  const phase: Phase =
    order === undefined ? { type: 'queued', dueMs, isNew: true } : { type: 'decided', order, isTentative: false }
  const called = { ...state, calls: [...state.calls, { name, kind, phase }] }
  return state.status.type === 'open' ? confirm(called) : [called]
}

/** The handler has continued after these failures, and may compensate for them, so they must never run again. */
function confirm(state: RunState): RunTransition {
  const effects = state.unconfirmed.map((name): RunEffect => ({ type: 'confirm', name }))
  return [{ ...state, unconfirmed: [], confirming: state.confirming + effects.length }, ...effects]
}

function endingOf({ calls, unconfirmed }: RunState, ending: Completion | FailedEnding): RunEnding {
  // A retry of the job would give the failed step all of its attempts again.
  if (ending.type === 'fail') return unconfirmed.length > 0 ? { ...ending, isFinal: true } : ending
  const unawaited = calls.find(({ phase }) => phase.type === 'queued' && phase.isNew)
  return unawaited === undefined ? ending : { type: 'unawaited', name: unawaited.name }
}

function onTurn(state: RunState): RunTransition {
  const { calls } = state
  const [oldest] = sortedBy(calls, (phase) => ('order' in phase ? phase.order : undefined))
  if (oldest !== undefined) return oldest.phase.type === 'decided' ? deliver(state, oldest, oldest.phase) : [state]
  if (state.confirming > 0) return [state]

  const queued = sortedBy(calls, (phase) => ('dueMs' in phase ? phase.dueMs : undefined))
  if (queued.length > 0 && !state.isStopping) return start(state, queued)
  if (calls.length === 0 || calls.some(isRunning) || state.holds > 0) return [state]
  if (state.unconfirmed.length > 0) return confirm(state)

  const waits = calls.flatMap(({ phase }) => (phase.type === 'waiting' ? phase.wait : []))
  return end(state, waits.length === calls.length ? { type: 'suspend', waits } : { type: 'requeue' })
}

/** The calls that have a rank, lowest first. */
function sortedBy(calls: readonly StepCall[], rankOf: (phase: Phase) => number | undefined): readonly StepCall[] {
  const ranked = calls.filter(({ phase }) => rankOf(phase) !== undefined)
  return ranked.toSorted((a, b) => Number(rankOf(a.phase)) - Number(rankOf(b.phase)))
}

function deliver(state: RunState, { name }: StepCall, { isTentative }: StepDecision): RunTransition {
  const calls = state.calls.filter((call) => call.name !== name)
  const unconfirmed = isTentative ? [...state.unconfirmed, name] : state.unconfirmed
  const aged = ({ phase }: StepCall): Phase => (phase.type === 'queued' ? { ...phase, isNew: false } : phase)
  return [withPhases({ ...state, calls, unconfirmed }, aged), { type: 'deliver', name }]
}

/** A sleep needs no read, so after a late wake-up it would win every race against an event that came in time. */
function start(state: RunState, queued: readonly StepCall[]): RunTransition {
  const isChecking = [...queued, ...state.calls.filter(isRunning)].some(
    ({ kind }) => kind === 'waitFor' || kind === 'map',
  )
  const starting = new Set(queued.filter(({ kind }) => kind !== 'sleep' || !isChecking))
  const started = withPhases(state, (call) => (starting.has(call) ? { type: 'running' } : call.phase))
  return [started, ...Array.from(starting, ({ name }): RunEffect => ({ type: 'start', name }))]
}
