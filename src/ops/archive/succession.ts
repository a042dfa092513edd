/**
 * Which process writes a single server's archive, as a pure state machine. `takeover.ts` drives it until the claim, and
 * `writer.ts` afterwards. `succession.test.ts` runs three of them in every order.
 *
 * Only one writer can create each record, so the chain orders all requests, answers and claims. An owner reads a request
 * before it can write again, and so its next record is the answer.
 */
import { invariant } from '../../platform/base/index.ts'
import type { ArchiveRecord, ArchiveState } from '../../protocol/wire/index.ts'
import { canAnswerProbes, isProbe, probeIdOf } from './writer-id.ts'

/** No other server can claim the archive for this long after the owner has found the next number free. */
export const LEASE_MS = 5_000
export const REQUEST_WAIT_MS = 7_000
/** A standby probes a quiet owner after this time, or a fifth of its own age. A probe costs two PUTs. */
const MIN_PROBE_MS = 2_000
const PROBE_BACKOFF = 5
/** By then the platform has decided on the deploy. */
export const STANDBY_MS = 600_000

export type Candidate = {
  readonly id: string
  /**
   * A `successor` displaces an owner that hands over, and asks again if it loses a race. A `replacement` gives up then.
   * A `standby` displaces no live owner.
   */
  readonly role: { readonly type: 'successor' | 'replacement' } | { readonly type: 'standby'; readonly sinceMs: number }
  /** Without conditional writes, any foreign record shows a second server. */
  readonly isSingleWriter: boolean
}

type Waiting =
  /** `askedAtMs`: when another candidate last had the owner's word that it is next. `isGranted`: it has closed since. */
  | {
      readonly type: 'following'
      readonly quietSinceMs: number
      readonly askedAtMs?: number
      readonly isGranted?: boolean
    }
  | { readonly type: 'asking'; readonly owner: string; readonly silentSinceMs: number }

export type Succession =
  | Waiting
  /** `isAnswer`: the owner has closed the archive after this process asked for it. */
  | { readonly type: 'claiming'; readonly before: Waiting; readonly isAnswer: boolean }
  /** `isDeclining`: its next record tells a requester that it stays, even if it begins to stop before that. */
  | { readonly type: 'owning'; readonly isDeclining?: boolean }
  /** It still acknowledges. A requester takes silence for death, so one that `isAwaited` writes a record at each poll. */
  | { readonly type: 'draining'; readonly isAwaited: boolean; readonly isDeclining?: boolean }
  | { readonly type: 'displaced' | 'refused' | 'retired' | 'stopped' }

type Tenure = Pick<ArchiveState, 'owner' | 'isClosed'>
export type Link = Pick<ArchiveRecord, 'type' | 'writer'> & { readonly state: Tenure }

export type SuccessionEvent =
  /** The next record of the chain. An owner gets only those of others, and `mayYield` to a request. */
  | { readonly type: 'record'; readonly record: Link; readonly nowMs: number; readonly mayYield?: boolean }
  /** A candidate has applied all records that it has found, up to `head`. */
  | { readonly type: 'caught-up'; readonly head: Tenure; readonly nowMs: number }
  /** The owner's chain does not continue its last record. */
  | { readonly type: 'overtaken' }
  /** The owner has appended a record. */
  | { readonly type: 'wrote' }
  | { readonly type: 'stop' }
  /** The owner writes nothing more. */
  | { readonly type: 'closed' }

export type SuccessionEffect =
  /** Tries to append such a record. Whichever record gets that number is the next event. */
  | { readonly type: 'append'; readonly record: 'request' | 'claim'; readonly writer: string }
  /** The owner's server drains, and stops. */
  | { readonly type: 'yield' }
  | { readonly type: 'decline' }

export type SuccessionStep = { readonly state: Succession; readonly effect?: SuccessionEffect }

export const isOwner = ({ type }: Succession): boolean => type === 'owning' || type === 'draining'

/** The type of the owner's next record. `leaving` tells a requester to wait, and promises a record at each poll. */
export const recordTypeOf = (state: Succession): 'data' | 'leaving' =>
  state.type === 'draining' && state.isDeclining !== true ? 'leaving' : 'data'

export function step(self: Candidate, state: Succession, event: SuccessionEvent): SuccessionStep {
  switch (state.type) {
    case 'following':
    case 'asking':
    case 'claiming':
      return stepOfCandidate(self, state, event)
    case 'owning':
    case 'draining':
      return stepOfOwner(self, state, event)
    case 'displaced':
    case 'refused':
    case 'retired':
    case 'stopped':
      return { state }
    default:
      return state satisfies never
  }
}

function stepOfCandidate(
  self: Candidate,
  state: Waiting | Extract<Succession, { type: 'claiming' }>,
  event: SuccessionEvent,
): SuccessionStep {
  if (event.type === 'stop') return { state: { type: 'stopped' } }
  if (event.type === 'caught-up') {
    invariant(state.type !== 'claiming', 'claim-has-outcome')
    return onCaughtUp(self, state, event.head, event.nowMs)
  }
  invariant(event.type === 'record', 'only-owner-closes', event.type)
  const { record, nowMs } = event
  if (record.type === 'claim' && record.writer === self.id) {
    invariant(state.type === 'claiming', 'claim-was-decided', state.type)
    return { state: { type: 'owning' } }
  }
  return { state: onRecord(self, state.type === 'claiming' ? state.before : state, record, nowMs) }
}

function onCaughtUp({ id, role }: Candidate, state: Waiting, head: Tenure, nowMs: number): SuccessionStep {
  const claim = (isAnswer: boolean): SuccessionStep => ({
    state: { type: 'claiming', before: state, isAnswer },
    effect: { type: 'append', record: 'claim', writer: id },
  })
  const request = (writer: string): SuccessionStep => ({ state, effect: { type: 'append', record: 'request', writer } })
  if (state.type === 'asking') {
    if (head.isClosed) return claim(true)
    return nowMs - state.silentSinceMs > REQUEST_WAIT_MS ? claim(false) : { state }
  }
  if (role.type !== 'standby') return head.isClosed ? claim(false) : request(id)
  const isOthersTurn = nowMs - (state.askedAtMs ?? -Infinity) <= REQUEST_WAIT_MS
  if (head.isClosed) return isOthersTurn ? { state } : claim(false)
  const ageMs = nowMs - role.sinceMs
  if (ageMs >= STANDBY_MS) return { state: { type: 'retired' } }
  const isQuiet = nowMs - state.quietSinceMs >= Math.max(MIN_PROBE_MS, ageMs / PROBE_BACKOFF)
  // The previous release would yield to a probe.
  return isQuiet && canAnswerProbes(head.owner) ? request(probeIdOf(id)) : { state }
}

function onRecord(self: Candidate, state: Waiting, record: Link, nowMs: number): Succession {
  const { id, role, isSingleWriter } = self
  const following = { type: 'following', quietSinceMs: nowMs } as const
  if (record.type === 'request') {
    const isOwn = record.writer === id || record.writer === probeIdOf(id)
    if (isOwn) return { type: 'asking', owner: record.state.owner, silentSinceMs: nowMs }
    const isRival = role.type === 'standby' && !isProbe(record.writer)
    // If the owner is dead, the rival claims by its silence.
    return isRival ? { ...following, askedAtMs: nowMs } : state
  }
  if (record.type === 'leaving') {
    if (state.type === 'asking') return { ...state, silentSinceMs: nowMs }
    if (state.askedAtMs === undefined) return following
    return { ...following, askedAtMs: nowMs, isGranted: record.state.isClosed }
  }
  if (role.type === 'standby') {
    // The owner that has yielded is the new one's standby.
    const hasSecondSuccessor = record.type === 'claim' && state.type === 'following' && state.isGranted === true
    return hasSecondSuccessor ? { type: 'retired' } : following
  }
  const isDeclined = state.type === 'asking' && record.writer === state.owner
  const hasLost = record.type === 'claim' || state.type === 'asking' || isSingleWriter
  return isDeclined || (hasLost && role.type === 'replacement') ? { type: 'refused' } : following
}

function stepOfOwner(
  { id }: Candidate,
  state: Extract<Succession, { type: 'owning' | 'draining' }>,
  event: SuccessionEvent,
): SuccessionStep {
  if (event.type === 'stop')
    return { state: state.type === 'owning' ? { ...state, type: 'draining', isAwaited: false } : state }
  if (event.type === 'wrote') return { state: { ...state, isDeclining: false } }
  if (event.type === 'closed') return { state: { type: 'stopped' } }
  if (event.type === 'overtaken') return { state: { type: 'displaced' } }
  invariant(event.type === 'record', 'owner-is-caught-up')
  const { record, mayYield = false } = event
  if (record.type !== 'request' || record.state.owner !== id) return { state: { type: 'displaced' } }
  const awaited = { type: 'draining', isAwaited: true } as const
  if (state.type === 'draining') return { state: awaited }
  const declining = { type: 'owning', isDeclining: true } as const
  if (isProbe(record.writer)) return { state: declining }
  return mayYield ? { state: awaited, effect: { type: 'yield' } } : { state: declining, effect: { type: 'decline' } }
}
