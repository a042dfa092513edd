/**
 * Linearizable reads via ReadIndex (Raft section 8; dissertation 6.4). All reads of a turn share one request, then wait
 * until the confirmed index is applied. A rejected request is retried with a new context. An unanswered one keeps its
 * context: with a distant leader, the response might always arrive after the next retry.
 *
 * Guarantees: (1) every read is answered exactly once, by its deadline; (2) a read is never released by a context older
 * than itself; (3) at most `maxReads` reads and two contexts are pending; (4) reads are released in batches, to keep
 * turns short.
 */
import { err, failure, ok, type LogIndex, type Result, type Failure } from '../../platform/base/index.ts'
import type { PendingRequests } from './proposals/pending-requests.ts'

type PendingRead = { readonly deadlineMs: number; readonly done: (result: Result<void>) => void }
/** An in-flight ReadIndex request. `askedMs` is undefined if it is due to be resent. */
type ReadIndexRound = { readonly sentMs: number | undefined; readonly reads: PendingRead[] }

/** Maximum concurrent ReadIndex rounds. More would not help: the next starts as soon as one completes. */
const MAX_CONTEXTS = 2

export interface Reads extends PendingRequests {
  size(): number
  /** Number of failed reads since the server started, for metrics. */
  failed(): number
  /** Queues a linearizable read. With `index` (a lease read) it skips the ReadIndex round. */
  add(read: PendingRead, index?: LogIndex): Failure | undefined
  /**
   * Whether a ReadIndex request should be sent: new reads are waiting and a round is free, or a response is overdue.
   */
  wantsContext(): boolean
  /** Whether reads are waiting with no ReadIndex round in flight, so that no response would trigger the next turn. */
  isStranded(): boolean
  /** Returns the ReadIndex context to send: an overdue one, or a new one covering all waiting reads. */
  takeContext(nowMs: number): number
  /** Records the confirmed read index of a context. Its reads complete once `index` is applied. */
  confirmed(context: number, index: LogIndex): void
  refused(context: number): void
  /** Records the applied index, so that reads whose read index it has reached can be answered. */
  applied(index: LogIndex): void
  /** Fails reads whose read index is beyond `last`, which a server with a full disk cannot reach. */
  rejectAfter(last: LogIndex, error: Failure): void
  /** Answers up to `most` reads whose read index is applied. Returns whether there are more. */
  release(limit: number): boolean
}

const OK: Result<void> = ok()

/** A ReadIndex request without a response after `retryAfterMs` is resent; the first response counts. */
export function createReads(maxReads: number, retryAfterMs: number, space = 'default'): Reads {
  let unsent: PendingRead[] = []
  const rounds = new Map<number, ReadIndexRound>()
  let confirmedReads: { index: LogIndex; reads: PendingRead[] }[] = []
  let due: PendingRead[] = []
  let size = 0
  let failed = 0
  let nextContext = 1
  /** Whether any ReadIndex request may be overdue. */
  let mayBeOverdue = false
  let appliedIndex = 0
  /** Lower bound on the deadlines of pending reads; `expire` recomputes it. */
  let nextDeadline = Number.POSITIVE_INFINITY

  const complete = (reads: readonly PendingRead[], result: Result<void>): void => {
    size -= reads.length
    if (!result.ok) failed += reads.length
    for (const read of reads) read.done(result)
  }

  const requeue = (context: number): void => {
    const round = rounds.get(context)
    if (round === undefined) return
    rounds.delete(context)
    unsent = round.reads.concat(unsent)
  }

  const overdueContext = (): number | undefined => {
    if (mayBeOverdue) for (const [context, { sentMs }] of rounds) if (sentMs === undefined) return context
    mayBeOverdue = false
    return undefined
  }

  const takeUnconfirmed = (): readonly PendingRead[] => {
    const all = [...unsent, ...[...rounds.values()].flatMap((round) => round.reads)]
    unsent = []
    rounds.clear()
    return all
  }

  const confirm = (reads: PendingRead[], index: LogIndex): void => {
    const last = confirmedReads.at(-1)
    if (index <= appliedIndex) for (const read of reads) due.push(read)
    else if (last?.index === index) for (const read of reads) last.reads.push(read)
    else confirmedReads.push({ index, reads })
  }

  return {
    size: () => size,
    needLeader: () => size,
    hasPaused: () => false,
    resume: () => undefined,
    failed: () => failed,
    add(read, index) {
      if (size >= maxReads)
        return failure('too-many-requests', `${size} reads wait at this server, the limit is ${maxReads}`)
      size++
      if (read.deadlineMs < nextDeadline) nextDeadline = read.deadlineMs
      if (index === undefined) unsent.push(read)
      else confirm([read], index)
      return undefined
    },
    wantsContext: () => (unsent.length > 0 && rounds.size < MAX_CONTEXTS) || overdueContext() !== undefined,
    isStranded: () => unsent.length > 0 && rounds.size === 0,
    takeContext(nowMs) {
      const overdue = overdueContext()
      if (overdue !== undefined) {
        rounds.set(overdue, { sentMs: nowMs, reads: rounds.get(overdue)?.reads ?? [] })
        return overdue
      }
      const context = nextContext++
      rounds.set(context, { sentMs: nowMs, reads: unsent })
      unsent = []
      return context
    },
    confirmed(context, index) {
      const round = rounds.get(context)
      if (round === undefined) return
      rounds.delete(context)
      confirm(round.reads, index)
    },
    refused: requeue,
    applied(index) {
      appliedIndex = index
      if (confirmedReads.length === 0) return
      const ready = confirmedReads.filter((round) => round.index <= index)
      if (ready.length === 0) return
      confirmedReads = confirmedReads.filter((round) => round.index > index)
      for (const { reads } of ready) for (const read of reads) due.push(read)
    },
    rejectAfter(last, error) {
      const beyond = confirmedReads.filter((round) => round.index > last)
      if (beyond.length === 0) return
      confirmedReads = confirmedReads.filter((round) => round.index <= last)
      for (const round of beyond) complete(round.reads, err(error))
    },
    release(limit) {
      if (due.length === 0) return false
      const batch = due.length <= limit ? due : due.slice(0, limit)
      due = due.length <= limit ? [] : due.slice(limit)
      complete(batch, OK)
      return due.length > 0
    },
    nextDeadline() {
      let next = size === 0 ? Number.POSITIVE_INFINITY : nextDeadline
      for (const { sentMs } of rounds.values()) if (sentMs !== undefined) next = Math.min(next, sentMs + retryAfterMs)
      return next
    },
    expire(nowMs) {
      for (const [context, { sentMs, reads }] of rounds) {
        if (sentMs === undefined || nowMs - sentMs < retryAfterMs) continue
        rounds.set(context, { sentMs: undefined, reads })
        mayBeOverdue = true
      }
      if (nowMs < nextDeadline) return
      nextDeadline = Number.POSITIVE_INFINITY
      const split = (reads: readonly PendingRead[], overdue: PendingRead[]): PendingRead[] =>
        reads.filter((read) => {
          if (read.deadlineMs > nowMs) nextDeadline = Math.min(nextDeadline, read.deadlineMs)
          else overdue.push(read)
          return read.deadlineMs > nowMs
        })
      const unconfirmed: PendingRead[] = []
      const unapplied: PendingRead[] = []
      unsent = split(unsent, unconfirmed)
      for (const [context, { sentMs, reads }] of rounds)
        rounds.set(context, { sentMs, reads: split(reads, unconfirmed) })
      confirmedReads = confirmedReads
        .map(({ index, reads }) => ({ index, reads: split(reads, unapplied) }))
        .filter(({ reads }) => reads.length > 0)
      complete(unconfirmed, err(failure('no-leader', notConfirmed(space))))
      complete(unapplied, err(failure('timed-out', NOT_APPLIED)))
    },
    failWithoutLeader(error) {
      // Fail only unconfirmed reads: those that have a read index need no leader, only for this server to apply up to
      // it.
      complete(takeUnconfirmed(), err(error))
    },
    failAll(error) {
      const all = [...due, ...takeUnconfirmed(), ...confirmedReads.flatMap((round) => round.reads)]
      due = []
      confirmedReads = []
      complete(all, err(error))
    },
  }
}

const notConfirmed = (space: string): string =>
  `the space ${space} has no leader that a quorum confirmed before the read's deadline`
const NOT_APPLIED =
  'the read is confirmed, but this server had not caught up with it before the deadline: ask another server'
