/**
 * This server's pending proposals. Each has a sequence number by which the server recognises its entry at apply time,
 * whoever was leader. A proposal is resent after a leader change or reconnect, and deduplicated by `dedup-window.ts`.
 *
 * Guarantees: (1) every proposal is answered exactly once; (2) a rejection is returned only if no other attempt can
 * still take effect, otherwise the proposal is retried until its deadline; (3) pending sequences span less than
 * `WINDOW_SIZE`; (4) a rejected proposal is retried only after a pause, so that servers that disagree about the leader
 * do not spin.
 */
import { err, failure, type Failure, type Result } from '../../../platform/base/index.ts'
import { isMemberCommand } from '../../../protocol/wire/index.ts'
import { WINDOW_SIZE } from './dedup-window.ts'
import type { Answer, DecodedBody } from '../types.ts'
import type { PendingRequests } from './pending-requests.ts'
import type { Flight, SendWindow } from './send-window.ts'

export type NewProposal = {
  readonly sequence: number
  readonly command: Uint8Array
  readonly decoded?: DecodedBody | undefined
  readonly deadlineMs: number
  readonly done: (result: Result<Answer>) => void
}

export type Pending = NewProposal & {
  /** Number of sends of this proposal not known to be rejected. While it is above 0, the proposal may take effect. */
  unresolvedSends: number
  /** Undefined until the proposal is sent to the current leader. */
  flight: Flight | undefined
  /** Why the proposal was last rejected, for the error returned at its deadline. */
  rejection: Failure | undefined
}

export interface Proposals extends PendingRequests {
  size(): number
  /** Number of failed proposals since start, excluding errors from the store itself. */
  failed(): number
  /**
   * All proposals with a lower sequence number have been answered. The result is wrong between `nextSequence` and
   * `add`.
   */
  completedBelow(): number
  /** Admission control: the error if a proposal of this size would exceed the limits, otherwise undefined. */
  admit(sizeBytes: number): Failure | undefined
  nextSequence(): number
  add(proposal: NewProposal): void
  decodedBody(sequence: number): DecodedBody | undefined
  /**
   * Takes the unsent proposals that fit the send window, oldest first. Paused ones are left out. With `floorRefusal`, all
   * but changes of membership are paused, and fail with it at their deadline.
   */
  waiting(floorRefusal?: Failure): readonly Pending[]
  /** Whether the send window has room again for proposals that it held back. */
  hasWindowOpened(): boolean
  /** Marks the proposal as sent to the current leader. */
  markSent(entry: Pending): void
  /** Marks the proposal as unsent, to be retried after a pause. */
  pause(entry: Pending): void
  /** Requeues all proposals after a leader change or reconnect. */
  rewind(): void
  /** Answers the proposal with this sequence number, once its log entry is applied. */
  complete(sequence: number, result: Result<Answer>): void
  /** Records that one send of a proposal was rejected. `lasting` means that a retry would be rejected too. */
  onRejected(sequence: number, error: Failure, isPermanent: boolean): void
  sequences(): readonly number[]
}

function unsentEntry({ sequence, command, decoded, deadlineMs, done }: NewProposal): Pending {
  return { sequence, command, decoded, deadlineMs, done, unresolvedSends: 0, flight: undefined, rejection: undefined }
}

export function createProposals(
  limits: { readonly maxPending: number; readonly maxBytes: number },
  window: SendWindow,
  space = 'default',
): Proposals {
  const pending = new Map<number, Pending>()
  let next = 1
  /** All proposals with a lower sequence number have been answered. */
  let lowest = 1
  let sizeBytes = 0
  let failed = 0
  let unsent: Pending[] = []
  let paused: Pending[] = []
  /** Lower bound on the deadlines of pending proposals: the earliest one may have been answered since. */
  let nextDeadline = Number.POSITIVE_INFINITY
  /** The newest proposal that has waited for the send window. */
  let lastThrottled = 0
  /** Why the last call of `waiting` has held proposals back. */
  let held: Failure | undefined

  const markUnsent = (entry: Pending): void => {
    if (entry.flight !== undefined) window.release(entry.flight)
    entry.flight = undefined
  }

  const remove = (entry: Pending): void => {
    markUnsent(entry)
    pending.delete(entry.sequence)
    sizeBytes -= entry.command.length
  }

  const resume = (): void => {
    if (paused.length === 0) return
    unsent = [...paused, ...unsent].sort((a, b) => a.sequence - b.sequence)
    paused = []
  }

  const oldest = (): number => {
    while (lowest < next && !pending.has(lowest)) lowest++
    return lowest
  }

  return {
    size: () => pending.size,
    needLeader: () => pending.size,
    failed: () => failed,
    completedBelow: () => oldest(),
    admit(commandBytes) {
      if (pending.size >= limits.maxPending || next - oldest() >= WINDOW_SIZE - 1)
        return overLimit(`${pending.size} writes of this server`, limits.maxPending)
      if (pending.size > 0 && sizeBytes + commandBytes > limits.maxBytes)
        return overLimit(`${sizeBytes} bytes of writes`, limits.maxBytes)
      return undefined
    },
    nextSequence() {
      return next++
    },
    decodedBody: (sequence) => pending.get(sequence)?.decoded,
    add(proposal) {
      const entry = unsentEntry(proposal)
      pending.set(entry.sequence, entry)
      sizeBytes += entry.command.length
      if (entry.deadlineMs < nextDeadline) nextDeadline = entry.deadlineMs
      unsent.push(entry)
    },
    waiting(floorRefusal) {
      // A later proposal must not overtake those that were held.
      if (held !== undefined && floorRefusal === undefined) resume()
      held = floorRefusal
      if (held !== undefined) {
        paused.push(...unsent.filter(({ command, sequence }) => !isMemberCommand(command) && pending.has(sequence)))
        unsent = unsent.filter(({ command }) => isMemberCommand(command))
      }
      if (unsent.length === 0) return unsent
      const sendable: Pending[] = []
      let freeBytes = window.freeBytes()
      let taken = 0
      for (const entry of unsent) {
        if (freeBytes <= 0) break
        taken++
        if (entry.flight !== undefined || !pending.has(entry.sequence)) continue
        if (entry.sequence <= lastThrottled && !window.isWorthSending(entry.command.length, entry.deadlineMs)) continue
        sendable.push(entry)
        freeBytes -= entry.command.length
      }
      unsent.splice(0, taken)
      lastThrottled = unsent.at(-1)?.sequence ?? lastThrottled
      return sendable
    },
    hasWindowOpened: () => (unsent[0]?.sequence ?? next) <= lastThrottled && window.freeBytes() > 0,
    markSent(entry) {
      entry.unresolvedSends++
      if (pending.has(entry.sequence)) entry.flight ??= window.onSent(entry.command.length)
    },
    pause(entry) {
      if (pending.has(entry.sequence)) paused.push(entry)
    },
    resume,
    hasPaused: () => paused.length > 0,
    rewind() {
      for (const entry of pending.values()) markUnsent(entry)
      unsent = [...pending.values()]
      paused = []
    },
    complete(sequence, result) {
      const entry = pending.get(sequence)
      if (entry === undefined) return
      if (entry.flight !== undefined) window.onCommitted(entry.flight)
      remove(entry)
      entry.done(result)
    },
    onRejected(sequence, error, isPermanent) {
      const entry = pending.get(sequence)
      if (entry === undefined || entry.unresolvedSends === 0) return
      entry.unresolvedSends--
      entry.rejection = error
      if (isPermanent && entry.unresolvedSends === 0) {
        remove(entry)
        failed++
        entry.done(err(error))
      } else if (entry.flight !== undefined) {
        markUnsent(entry)
        paused.push(entry)
      }
    },
    sequences: () => [...pending.keys()],
    nextDeadline: () => (pending.size === 0 ? Number.POSITIVE_INFINITY : nextDeadline),
    expire(nowMs) {
      if (nowMs < nextDeadline) return
      const overdue = [...pending.values()].filter(({ deadlineMs }) => deadlineMs <= nowMs)
      for (const entry of overdue) remove(entry)
      nextDeadline = earliestDeadline(pending.values())
      failed += overdue.length
      const lastOverloaded = window.isAdvancing() ? lastThrottled : 0
      for (const entry of overdue) {
        const floorRefusal = isMemberCommand(entry.command) ? undefined : held
        entry.done(err(floorRefusal ?? expired(entry, space, entry.sequence <= lastOverloaded)))
      }
    },
    failWithoutLeader(error) {
      // A proposal that was sent to a leader may still take effect, so it waits for its deadline.
      const all = [...pending.values()].filter((entry) => entry.unresolvedSends === 0)
      for (const entry of all) remove(entry)
      failed += all.length
      for (const entry of all) entry.done(err(error))
    },
    failAll(error) {
      const all = [...pending.values()]
      failed += all.length
      for (const entry of all) remove(entry)
      unsent = []
      paused = []
      for (const entry of all) entry.done(err(aborted(entry, error)))
    },
  }
}

function earliestDeadline(entries: Iterable<Pending>): number {
  let earliestMs = Number.POSITIVE_INFINITY
  for (const { deadlineMs } of entries) earliestMs = Math.min(earliestMs, deadlineMs)
  return earliestMs
}

const overLimit = (what: string, limit: number): Failure =>
  failure('too-many-requests', `${what} are waiting to be committed, the limit is ${limit}`)

function aborted(entry: Pending, error: Failure): Failure {
  if (entry.unresolvedSends === 0) return error
  return failure('outcome-unknown', `${error.message}; the write had been sent to a leader and may take effect`)
}

/** The error for a timed-out proposal: no effect if no leader accepted it, otherwise an unknown outcome. */
function expired(entry: Pending, space: string, wasThrottled: boolean): Failure {
  if (entry.unresolvedSends === 0) {
    if (entry.rejection?.code === 'config-change-refused') return entry.rejection
    if (wasThrottled)
      return failure(
        'too-many-requests',
        `the write waited behind others to the space ${space} until its deadline; it has no effect`,
      )
    return failure('no-leader', `no leader of the space ${space} took the write before the deadline; it has no effect`)
  }
  const overdue = `the space ${space} did not commit the write before the deadline`
  return failure('timed-out', `${overdue}; whether it takes effect is unknown`)
}

const TRANSIENT_CODES: ReadonlySet<Failure['code']> = new Set([
  'not-leader',
  'no-leader',
  'transfer-in-progress',
  'config-change-refused',
])

/** Whether a rejection is transient: another leader, or the same one later, may accept the proposal. */
export function isTransient(error: Failure): boolean {
  return TRANSIENT_CODES.has(error.code)
}
