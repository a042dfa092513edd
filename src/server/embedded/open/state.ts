/**
 * The life cycle of a data directory in one process, as a pure state machine. `opened-directory.ts` feeds it events and
 * performs its effects, and `state.test.ts` checks it against a model of that driver.
 */
import { failure, invariant, messageOf, SkeinError } from '../../../platform/base/index.ts'
import type { Link } from './links.ts'

/** What the application has asked for. */
export type Phase =
  /** `start` has not been called. */
  | { readonly type: 'guest' }
  | { readonly type: 'starting' }
  /** The next `start`, hook or link tries again. */
  | { readonly type: 'failed'; readonly error: unknown }
  | { readonly type: 'started' }
  /** A server on another machine has asked for the store. The application drains, and then the server stops. */
  | { readonly type: 'handing-over' }
  /** That server has the store. This process's next server follows it, and starts only if it ends. */
  | { readonly type: 'superseded' }
  /** The application's own signal `handler` may need the store. It is `awaited` once jobs and requests have finished. */
  | { readonly type: 'stopping'; readonly isGuest: boolean; readonly handler: 'none' | 'running' | 'awaited' }
  | { readonly type: 'stopped' }

/** How this process reaches the directory's server. */
export type LinkState =
  | { readonly type: 'unlinked' }
  /** It has no deadline, because a server may wait for a quorum or a restore. `progress` is that server's report. */
  | { readonly type: 'linking'; readonly isGuest: boolean; readonly progress?: string }
  | { readonly type: 'linked'; readonly link: Link }
  /** The server stops for another: that of a process that has called `start`, or one on another machine. */
  | { readonly type: 'yielding' }
  /** Requests get the error, or each would start a thread. */
  | { readonly type: 'backoff'; readonly error: SkeinError }
  /** A search or a link is being ended for good. */
  | { readonly type: 'closing'; readonly error: SkeinError }
  | { readonly type: 'closed'; readonly error: SkeinError }

export type State = {
  readonly phase: Phase
  readonly link: LinkState
  /** Consecutive failures of the link. */
  readonly failures: number
  /** Whether the application has handed out the server's address, or another program is connected to it. */
  readonly isInUse: boolean
  /** The link whose server must give way to one on another machine. A running `start` finishes first. */
  readonly asked?: Link | undefined
}

export type Event =
  | { readonly type: 'start' }
  | { readonly type: 'start-succeeded' }
  /** One that `handsBack` closes the archive, which the instance before this one is waiting for. */
  | { readonly type: 'start-failed'; readonly error: unknown; readonly handsBack?: boolean }
  | { readonly type: 'link-wanted' }
  | { readonly type: 'progress'; readonly progress: string }
  | { readonly type: 'linked'; readonly link: Link }
  | { readonly type: 'link-failed'; readonly error: SkeinError }
  /** A link that `wasStable` resets the backoff. */
  | { readonly type: 'link-ended'; readonly wasStable: boolean }
  | { readonly type: 'backoff-ended' }
  | { readonly type: 'yield-requested' }
  | { readonly type: 'handover-requested' }
  | { readonly type: 'handover-drained' }
  | { readonly type: 'use-changed'; readonly isInUse: boolean }
  /** The event loop is empty. */
  | { readonly type: 'idle' }
  /** The directory must never be served again, as after its member's removal. */
  | { readonly type: 'retired'; readonly error: SkeinError }
  /** One that `hasHandler` comes from a signal that the application handles too. Any other ends the wait for it. */
  | { readonly type: 'stop'; readonly hasHandler: boolean }
  /** The stop waits for nothing else. */
  | { readonly type: 'await-handler' }
  /** The application no longer needs the server. */
  | { readonly type: 'drained' }
  | { readonly type: 'stopped' }

export type Effect =
  /** Ends with `start-succeeded` or `start-failed`. No caller awaits one that `isResumed`. */
  | { readonly type: 'run-start'; readonly isResumed: boolean }
  /** Ends with `linked` or `link-failed`. */
  | { readonly type: 'find-server'; readonly isGuest: boolean }
  | { readonly type: 'cancel-search' }
  /** Ends with `link-ended`. */
  | { readonly type: 'close-link'; readonly link: Link }
  /** Asks a guest that runs the server to yield it. */
  | { readonly type: 'request-server' }
  /** Ends with `backoff-ended`, unless another one replaces it. */
  | { readonly type: 'back-off'; readonly failures: number }
  | { readonly type: 'warn-of-retry'; readonly error: SkeinError }
  /** Ends with `handover-drained`. */
  | { readonly type: 'run-handover' }
  /** Tells the application that it will not serve again. */
  | { readonly type: 'report-retirement'; readonly error: SkeinError }
  /** Reports `drained`, and ends with `stopped`. */
  | { readonly type: 'run-stop' }

export type Step = { readonly state: State; readonly effects: readonly Effect[] }

export const INITIAL: State = { phase: { type: 'guest' }, link: { type: 'unlinked' }, failures: 0, isInUse: false }

export const stoppedError = (): SkeinError =>
  new SkeinError({
    ...failure('stopping', 'the store was stopped'),
    retryable: false,
    hint: 'Call `Skein.open` again. Work that must finish during a shutdown belongs in `skein.onDrain`.',
  })

/** A standby links again as soon as the server ends, and so takes over. Any other process does so at its next request. */
export const isStandby = ({ phase }: State): boolean =>
  phase.type === 'starting' || phase.type === 'started' || phase.type === 'superseded'

export const hasBegunToStop = ({ phase }: State): boolean => phase.type === 'stopping' || phase.type === 'stopped'

export const finalErrorOf = ({ link }: State): SkeinError | undefined =>
  link.type === 'closing' || link.type === 'closed' ? link.error : undefined

/** Whether the store keeps the process alive. Calls, streams and locks do so themselves. */
export function holdsProcess(state: State): boolean {
  const { phase, link } = state
  if (phase.type === 'stopped') return link.type !== 'closed'
  if (phase.type === 'starting' || phase.type === 'handing-over') return true
  // An empty event loop shows that the handler has nothing left to do.
  if (phase.type === 'stopping' && phase.handler !== 'awaited') return true
  if (phase.type === 'started' || phase.type === 'superseded') return link.type !== 'closed'
  const isBusy = link.type === 'linking' || link.type === 'yielding' || link.type === 'closing'
  return isBusy || (state.isInUse && link.type === 'linked' && phase.type !== 'stopping')
}

export function transition(before: State, event: Event): Step {
  const step = answerRequest(stepOf(before, event))
  const { phase, link } = step.state
  invariant(!isStandby(step.state) || link.type !== 'unlinked', 'standby-links', event.type)
  invariant(phase.type !== 'stopped' || finalErrorOf(step.state) !== undefined, 'stop-closes-link', event.type)
  return step
}

function stepOf(state: State, event: Event): Step {
  const { phase, link } = state
  switch (event.type) {
    case 'start':
      return onStart(state)
    case 'start-succeeded':
      return onStartEnded(state, { type: 'started' })
    case 'start-failed':
      return onStartFailed(state, event.error, event.handsBack === true)
    case 'link-wanted':
      return link.type === 'unlinked' ? findServer(state) : to(state)
    case 'progress':
      return to(link.type === 'linking' ? { ...state, link: { ...link, progress: event.progress } } : state)
    case 'linked':
      return onLinked(state, event.link)
    case 'link-failed':
      return onLinkFailed(state, event.error)
    case 'link-ended':
      return onLinkEnded(event.wasStable ? { ...state, failures: 0 } : state)
    case 'backoff-ended':
      return link.type === 'backoff' ? unlink(state) : to(state)
    case 'yield-requested':
      return onYieldRequested(state)
    case 'handover-requested':
      return to(link.type === 'linked' ? { ...state, asked: link.link } : state)
    case 'handover-drained':
      return onHandoverDrained(state)
    case 'use-changed':
      return to({ ...state, isInUse: event.isInUse })
    case 'idle':
      return holdsProcess(state) ? to(state) : onStop(state, false)
    case 'retired':
      return onRetired(state, event.error)
    case 'stop':
      return onStop(state, event.hasHandler)
    case 'await-handler':
      invariant(phase.type === 'stopping', 'handler-follows-stop', phase.type)
      return to(phase.handler === 'running' ? { ...state, phase: { ...phase, handler: 'awaited' } } : state)
    case 'drained':
      invariant(phase.type === 'stopping' && phase.handler === 'none', 'store-outlives-handler', phase.type)
      return closeLink(state, stoppedError())
    case 'stopped':
      invariant(phase.type === 'stopping', 'stops-once', phase.type)
      return to({ ...state, phase: { type: 'stopped' } })
    default:
      return event satisfies never
  }
}

const to = (state: State, ...effects: Effect[]): Step => ({ state, effects })

function onStart(before: State): Step {
  if (before.phase.type !== 'guest' && before.phase.type !== 'failed') return to(before)
  const starting: State = { ...before, phase: { type: 'starting' } }
  // An earlier request's error is not that of this start.
  const needsLink = before.link.type === 'unlinked' || before.link.type === 'backoff'
  const { state, effects } = needsLink ? findServer(starting) : to(starting)
  return to(state, ...effects, { type: 'run-start', isResumed: false })
}

function onStartEnded(state: State, phase: Phase): Step {
  if (hasBegunToStop(state)) return to(state)
  invariant(state.phase.type === 'starting', 'one-start-at-a-time', state.phase.type)
  return to({ ...state, phase })
}

function onStartFailed(before: State, error: unknown, handsBack: boolean): Step {
  const { state } = onStartEnded(before, { type: 'failed', error })
  return handsBack && state.phase.type === 'failed' ? giveWay(state) : to(state)
}

/** Stops the server, if this process runs it. */
function giveWay(state: State): Step {
  const { link } = state
  if (link.type !== 'linked' || link.link.server === undefined) return to(state)
  return to({ ...state, link: { type: 'yielding' } }, { type: 'close-link', link: link.link })
}

const isAskedLink = ({ link, asked }: State): boolean => link.type === 'linked' && link.link === asked

function answerRequest(step: Step): Step {
  const { state, effects } = step
  const { type } = state.phase
  if (state.asked === undefined || type === 'starting' || type === 'handing-over') return step
  if (type === 'started') return to({ ...state, phase: { type: 'handing-over' } }, ...effects, { type: 'run-handover' })
  // A stop drains, and ends the server itself. In any other phase there is nothing to drain.
  const answered = hasBegunToStop(state) || !isAskedLink(state) ? to(state) : giveWay(state)
  return to({ ...answered.state, asked: undefined }, ...effects, ...answered.effects)
}

function onHandoverDrained(before: State): Step {
  if (hasBegunToStop(before)) return to(before)
  invariant(before.phase.type === 'handing-over', 'one-handover-at-a-time', before.phase.type)
  const state: State = { ...before, phase: { type: 'superseded' } }
  if (state.link.type === 'unlinked') return unlink(state)
  if (isAskedLink(state)) return to(state)
  // The server has stopped by itself during the drain, and another may have started already.
  return state.link.type === 'linked' ? resumeStart(state) : to(state)
}

const resumeStart = (state: State): Step =>
  to({ ...state, phase: { type: 'starting' }, asked: undefined }, { type: 'run-start', isResumed: true })

function onStop(state: State, hasHandler: boolean): Step {
  const { phase } = state
  if (phase.type === 'stopped') return to(state)
  if (phase.type === 'stopping') return to(hasHandler ? state : { ...state, phase: { ...phase, handler: 'none' } })
  const stopping: Phase = {
    type: 'stopping',
    isGuest: phase.type === 'guest',
    handler: hasHandler ? 'running' : 'none',
  }
  // Requests that wait for a store on another machine would hold up the stop until the grace period ends.
  const isAway = phase.type === 'superseded' && state.link.type !== 'linked'
  const closing = isAway ? closeLink(state, stoppedError()) : to(state)
  return to({ ...closing.state, phase: stopping }, ...closing.effects, { type: 'run-stop' })
}

function onRetired(before: State, error: SkeinError): Step {
  const closing = closeLink(before, error)
  if (error.code !== 'handed-over') return closing
  // Another machine serves the application now, so this one's workers and hooks end too.
  const { state, effects } = onStop(closing.state, false)
  return to(state, ...closing.effects, ...effects)
}

function findServer(state: State): Step {
  const { phase } = state
  const isGuest = phase.type === 'guest' || (phase.type === 'stopping' && phase.isGuest)
  return to({ ...state, link: { type: 'linking', isGuest } }, { type: 'find-server', isGuest })
}

function onLinked(before: State, link: Link): Step {
  if (before.link.type === 'closing') return to(before, { type: 'close-link', link })
  invariant(before.link.type === 'linking', 'one-link-at-a-time', before.link.type)
  const state: State = { ...before, link: { type: 'linked', link } }
  if (state.phase.type === 'started' && link.server === undefined) return to(state, { type: 'request-server' })
  // A framework may only log a failed start. Its requests would then push jobs that no worker runs.
  return state.phase.type === 'failed' || state.phase.type === 'superseded' ? resumeStart(state) : to(state)
}

function onLinkFailed(state: State, error: SkeinError): Step {
  const { link, phase } = state
  if (link.type === 'closing') return to({ ...state, link: { type: 'closed', error: link.error } })
  invariant(link.type === 'linking', 'one-link-at-a-time', link.type)
  if (phase.type === 'superseded' && error.code === 'handed-over') {
    const retired = onRetired({ ...state, link: { type: 'unlinked' } }, error)
    return to(retired.state, { type: 'report-retirement', error }, ...retired.effects)
  }
  // A process that has called `start` may do what a guest is refused.
  if (link.isGuest && isStandby(state)) return findServer(state)
  const step = backOff(state, error)
  const isUnawaited = phase.type === 'started' || phase.type === 'superseded'
  return isUnawaited ? to(step.state, ...step.effects, { type: 'warn-of-retry', error }) : step
}

function onLinkEnded(state: State): Step {
  const { link } = state
  if (link.type === 'closing') return to({ ...state, link: { type: 'closed', error: link.error } })
  // Each pause is longer, until the instance before this one has taken the archive back.
  if (link.type === 'yielding' && state.phase.type === 'failed') return backOff(state, handedBack(state.phase.error))
  if (link.type === 'yielding') return unlink(state)
  invariant(link.type === 'linked', 'only-a-link-ends', link.type)
  if (link.link.server === undefined) return unlink(state)
  return backOff(state, new SkeinError(failure('unreachable', 'the server has stopped, and restarts')))
}

const handedBack = (error: unknown): SkeinError =>
  new SkeinError(failure('unreachable', `the server has stopped, because the start has failed: ${messageOf(error)}`))

/** The stop of a cluster's member could cost a quorum. */
function onYieldRequested(state: State): Step {
  const { phase, link } = state
  if (phase.type !== 'guest' || link.type !== 'linked' || !link.link.isSingleServer) return to(state)
  return to({ ...state, link: { type: 'yielding' } }, { type: 'close-link', link: link.link })
}

const unlink = (state: State): Step =>
  isStandby(state) ? findServer(state) : to({ ...state, link: { type: 'unlinked' } })

function backOff(state: State, error: SkeinError): Step {
  const { failures } = state
  return to({ ...state, link: { type: 'backoff', error }, failures: failures + 1 }, { type: 'back-off', failures })
}

function closeLink(state: State, error: SkeinError): Step {
  const { link } = state
  const closing: State = { ...state, link: { type: 'closing', error } }
  switch (link.type) {
    case 'unlinked':
    case 'backoff':
      return to({ ...state, link: { type: 'closed', error } })
    case 'linking':
      return to(closing, { type: 'cancel-search' })
    case 'linked':
      return to(closing, { type: 'close-link', link: link.link })
    case 'yielding':
      return to(closing)
    case 'closing':
    case 'closed':
      return to(state)
    default:
      return link satisfies never
  }
}
