/**
 * Transaction functions, by optimistic concurrency control. A run reads one revision (`read-set.ts`) and buffers its
 * writes (`write-buffer.ts`). It then waits for this client's other commits on its keys (`key-locks.ts`). If those have
 * changed what it read, the function runs again on their values, without a round trip.
 *
 * Guarantees: (1) a commit compares everything that its run has read; (2) a result or an error without a commit reaches
 * the caller only if its reads held at one instant during the call; (3) the function runs again only if no commit can
 * have taken effect; (4) every run, even one that does not commit, sees a consistent state (opacity): a revision, and
 * perhaps whole transactions of this client on top of it. Source: Kung and Robinson (TODS 1981); FoundationDB's retry loop.
 */
import {
  excerpt,
  failure,
  jitteredBackoffMs,
  latin1,
  PHRASE,
  refuse,
  SkeinError,
  text,
} from '../../../platform/base/index.ts'
import type { WarnOnce } from '../../base/pitfalls.ts'
import type { CallOptions, Calls } from '../../rpc/index.ts'
import { CONFLICT, RETRY_NOW, retryConflicts, type Attempted } from '../conflicts.ts'
import { Deadline, type DeadlineHost } from '../deadline.ts'
import type { DirectCalls } from './direct-calls.ts'
import { KeyLocks, LockHolder, UNCOMMITTED, type KeyState, type Lineage } from './key-locks.ts'
import { isReadRetryable, NO_HINT, ReadSet, type Hint } from './read-set.ts'
import { Run, type RunOutcome } from './run.ts'
import { MAX_LARGE_TXN_ITEMS, MAX_TXN_ITEMS, type Commit, type Proposal, type Store } from './store.ts'
import type { TransactionFunction } from './types.ts'
import type { KeyWrite } from './write-buffer.ts'

/** What the transaction functions of one client and space share. */
export type TransactHost = DeadlineHost &
  HostContext & {
    readonly locks: KeyLocks
    readonly store: Store
  }

type HostContext = { readonly space: string; readonly warnOnce: WarnOnce; readonly directCalls: DirectCalls }

export function transactHostOf(calls: Calls, closed: AbortSignal, context: HostContext, store: Store): TransactHost {
  const { world, signals, deadlineOf } = calls
  return { ...context, world, signals, deadlineOf, closed, store, locks: new KeyLocks() }
}

/** How long a function may run while others wait for it. It doubles with each overrun, or a slow one would starve. */
const HOLD_MS = { first: 250, longest: 2_000 } as const
/** After this many conflicts with other clients, the next function of this client gets the locks. */
const CONFLICTS_PER_HOLD = 8
const COMMITS_PER_REST = 64
/** The next commit of a pipeline repeats these in its compares. */
const MAX_PIPELINED = { keys: 16, valueBytes: 16_384 } as const
const MAX_NAMED_KEYS = 3
const OUTAGE_BACKOFF = { firstMs: 20, longestMs: 500 } as const

type Verdict<R> =
  | RunOutcome<R>
  /** This client has changed what the run read. */
  | { readonly type: 'stale'; readonly hint: Hint }
  | { readonly type: 'conflict' }
  | { readonly type: 'outage'; readonly error: SkeinError }

/**
 * Runs `body` until one run commits. A caller that adds writes of its own, such as a job's completion, passes `commit`,
 * which is then called even if the function writes nothing.
 */
export async function transact<R>(
  host: TransactHost,
  body: TransactionFunction<R>,
  options: CallOptions | undefined,
  commit?: Commit<R>,
): Promise<R> {
  if (typeof body !== 'function') refuse('invalid-request', 'transact takes a function, such as async (tx) => { … }')
  const deadline = new Deadline(host, options)
  const call = new TransactCall(host, body, deadline, commit)
  try {
    return await retryConflicts({ deadline, action: () => call.action() }, call.runOnce)
  } finally {
    call.close()
  }
}

class TransactCall<R> {
  readonly #host: TransactHost
  readonly #body: TransactionFunction<R>
  readonly #deadline: Deadline
  readonly #customCommit: Commit<R> | undefined
  readonly #locks: LockHolder
  #holdMs: number = HOLD_MS.first
  #hint: Hint = NO_HINT
  #firstReads: ReadSet | undefined
  #lastReads: ReadSet | undefined
  #conflicts = 0
  #outages = 0
  /** Whether its runs may read and publish uncommitted values. */
  #mayPipeline: boolean
  /** What has last held the call up. */
  #obstacle: SkeinError | 'contention' | undefined

  constructor(host: TransactHost, body: TransactionFunction<R>, deadline: Deadline, commit: Commit<R> | undefined) {
    this.#host = host
    this.#body = body
    this.#deadline = deadline
    this.#customCommit = commit
    this.#mayPipeline = commit === undefined && host.store.hasRevisions
    this.#locks = new LockHolder(host.locks, host.world.clock)
  }

  readonly runOnce = async (): Promise<Attempted<R>> => {
    const { space, store } = this.#host
    this.#checkTime()
    const run = new Run(space, new ReadSet(store, this.#deadline, this.#hint), this.#locks)
    this.#firstReads ??= run.reads
    const verdict = await this.#attempt(run)
    if (verdict.type === 'returned') return verdict.result
    if (verdict.type === 'threw') throw verdict.error
    this.#obstacle = verdict.type === 'outage' ? verdict.error : 'contention'
    this.#lastReads = run.reads
    this.#hint = verdict.type === 'stale' ? verdict.hint : { type: 'prefetch', keys: run.reads.keys }
    if (verdict.type === 'outage') await this.#afterOutage()
    if (verdict.type !== 'conflict') return RETRY_NOW
    this.#locks.forget()
    if (++this.#conflicts % CONFLICTS_PER_HOLD === 0) this.#locks.release()
    return CONFLICT
  }

  /** A conflict does not say which key has changed, but the keys that were read lead to the function. */
  action(): string {
    const { keys, ranges = [] } = this.#lastReads ?? {}
    const read = [...(keys?.values() ?? []), ...ranges.map(({ requested }) => requested)]
    if (read.length === 0) return 'commit the transaction'
    const named = read.slice(0, MAX_NAMED_KEYS).map(({ key }) => excerpt(text(key)))
    const more = read.length > named.length ? ` and ${read.length - named.length} more` : ''
    return `commit the transaction that read ${named.join(', ')}${more}`
  }

  close(): void {
    this.#locks.close()
  }

  async #attempt(run: Run): Promise<Verdict<R>> {
    const outcome = await this.#call(run)
    if (outcome.type === 'threw') return this.#conclude(run, outcome)
    const error = run.findMistake()
    if (error !== undefined) return this.#conclude(run, { type: 'threw', error })
    if (run.hasRepeatedWrite) this.#host.warnOnce('repeatedWrite')
    return this.#conclude(run, outcome)
  }

  /** A function that hangs, or awaits a transaction that is queued behind it, loses its locks. */
  async #call(run: Run): Promise<RunOutcome<R>> {
    const onOverrun = (): void => {
      this.#holdMs = Math.min(HOLD_MS.longest, 2 * this.#holdMs)
      this.#locks.release()
    }
    const timer = this.#locks.isHolding() ? this.#host.world.clock.setTimer(this.#holdMs, onOverrun) : undefined
    try {
      return await this.#wait(this.#host.directCalls.during(run.sideCalls, () => run.call(this.#body)))
    } finally {
      timer?.cancel()
      run.end()
    }
  }

  async #conclude(run: Run, outcome: RunOutcome<R>): Promise<Verdict<R>> {
    const { space, store } = this.#host
    const { reads, writes } = run
    if (reads.isVoid) return { type: 'conflict' }
    if (reads.outage !== undefined) return { type: 'outage', error: reads.outage }
    if (store.hasRevisions) for (const [name, state] of reads.keys) this.#locks.learn(name, state)
    const operations = writes.operations(space)
    const isReadOnly = operations.length === 0 && this.#customCommit === undefined
    if (outcome.type === 'threw' || isReadOnly) return this.#validated(run, outcome)

    const hint = this.#locks.isHolding() ? undefined : await this.#acquireLocks(run)
    if (hint !== undefined) return { type: 'stale', hint }
    this.#checkTime()
    const compares = reads.compares().map((compare) => ({ compare, space }))
    const limits = this.#deadline.limits()
    const proposal = { compares, operations, result: outcome.result, isSnapshot: reads.isSnapshot(), limits }
    return this.#commit(run, {
      ...proposal,
      newestQueried: reads.newestQueried,
      releaseLocks: () => this.#locks.release(),
    })
  }

  /** If the run is stale by then, resolves with a hint for the next. */
  async #acquireLocks({ reads, writes }: Run): Promise<Hint | undefined> {
    // Functions that insert different keys into the range that they have read meet at its start.
    const changedRanges = reads.ranges.filter(({ requested }) => writes.changes(requested))
    const rangeStarts = changedRanges.map(({ requested, lockName }) => lockName ?? latin1(requested.key))
    const exclusive = new Set([...writes.keys.keys(), ...writes.jobKeys, ...rangeStarts])
    const acquired = this.#locks.acquire(reads.keys.keys(), exclusive)
    if (acquired !== undefined) {
      this.#obstacle ??= 'contention'
      await this.#wait(acquired)
    }
    const mayAssume = this.#host.store.hasRevisions && reads.ranges.length === 0
    const draining = mayAssume && this.#mayPipeline ? undefined : this.#locks.drained()
    if (draining !== undefined) await this.#wait(draining)
    if (!mayAssume) return (acquired ?? draining) && { type: 'prefetch', keys: reads.keys }
    // A transaction ahead has had a conflict. This commit would fail too, and back off for as long as it has queued.
    const isForgotten = [...reads.keys.keys()].some((name) => this.#latest(name) === undefined)
    if (acquired !== undefined && isForgotten) return { type: 'prefetch', keys: reads.keys }
    const keys = new Map(Array.from(reads.keys, ([name, read]) => [name, this.#latest(name) ?? read]))
    const isStale = [...reads.keys].some(([name, read]) => keys.get(name)?.modRevision !== read.modRevision)
    if (!isStale) return undefined
    const drained = (): Promise<unknown> | undefined => this.#locks.drained()
    // A value that follows from another client's later commit would show the run a part of that commit.
    const fitsSnapshot = ([name, state]: readonly [string, KeyState]): boolean =>
      state.modRevision === reads.keys.get(name)?.modRevision ||
      this.#locks.baseRevisionOf(name, state) <= reads.revision
    const isConsistent = keys.size === 1 || [...keys].every(fitsSnapshot)
    if (isConsistent) return { type: 'assume', keys, drained }
    await this.#wait(drained() ?? Promise.resolve())
    return { type: 'prefetch', keys: reads.keys }
  }

  /** That of the run's writes. The call's first snapshot has all that was committed before the call began. */
  #lineageOf({ reads }: Run): Lineage {
    const first = this.#firstReads ?? reads
    let baseRevision = first.revision || Infinity
    for (const [name, state] of reads.keys) {
      const isAsAtFirst = state.modRevision === first.keys.get(name)?.modRevision
      if (!isAsAtFirst && !reads.isOnlyChecked(name))
        baseRevision = Math.max(baseRevision, this.#locks.baseRevisionOf(name, state))
    }
    return this.#locks.lineageFrom(reads.ranges.length > 0 ? Math.max(baseRevision, reads.revision) : baseRevision)
  }

  #latest(name: string): KeyState | undefined {
    return (this.#mayPipeline ? this.#locks.uncommitted(name) : undefined) ?? this.#locks.latest(name)
  }

  async #commit(run: Run, proposal: Proposal<R>): Promise<Verdict<R>> {
    const { store, world } = this.#host
    const maxItems = store.hasRevisions ? MAX_LARGE_TXN_ITEMS : MAX_TXN_ITEMS
    const itemCount = Math.max(proposal.compares.length, proposal.operations.length)
    if (itemCount > maxItems)
      return this.#validated(run, { type: 'threw', error: overLimit(proposal, maxItems, 'invalid-request') })
    const lineage = this.#lineageOf(run)
    const uncommitted = this.#pipelinedWrites(run, lineage)
    const isPipelined = uncommitted !== undefined || run.reads.hasUncommitted()
    const startMs = world.clock.monotonicMs()
    let revision: number | undefined
    try {
      const committing = (this.#customCommit ?? store.commit)({ ...proposal, isPipelined }).then((committed) => {
        if (committed !== undefined) this.#publish(run, committed, lineage, world.clock.monotonicMs() - startMs)
        return committed
      })
      if (uncommitted !== undefined) this.#locks.pipeline(uncommitted, this.#settled(committing))
      revision = await committing
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.retryable) return { type: 'outage', error }
      if (!REFUSALS.includes(error.code)) throw error
      // Servers that take large transactions refuse one of this many items only for its bytes.
      const limit = error.code === 'request-too-large' ? maxItems : MAX_TXN_ITEMS
      return this.#validated(run, {
        type: 'threw',
        error: isOversized(error) ? overLimit(proposal, limit, error.code, error) : error,
      })
    }
    if (revision === undefined) return { type: 'conflict' }
    return { type: 'returned', result: proposal.result }
  }

  async #settled(committing: Promise<number | undefined>): Promise<void> {
    const revision = await committing.catch(() => undefined)
    if (revision === undefined) this.#locks.endLineages()
  }

  /** Undefined unless the commit releases its locks early. Only small values without a lease can be compared exactly. */
  #pipelinedWrites({ reads, writes }: Run, lineage: Lineage): ReadonlyMap<string, KeyState> | undefined {
    const isPlain = this.#mayPipeline && reads.ranges.length === 0
    if (!isPlain || writes.keys.size > MAX_PIPELINED.keys || writes.jobKeys.length > 0) return undefined
    if (!this.#locks.shouldPipeline(writes.keys.keys(), COMMITS_PER_REST)) return undefined
    const states = new Map<string, KeyState>()
    for (const [name, write] of writes.keys) {
      const state = stateAfter(write, UNCOMMITTED, lineage)
      if (state.hasLease || (state.value?.length ?? 0) > MAX_PIPELINED.valueBytes) return undefined
      states.set(name, state)
    }
    return states
  }

  #publish({ writes }: Run, revision: number, { baseRevision, epoch }: Lineage, latencyMs: number): void {
    const lineage = { baseRevision: Math.min(baseRevision, revision), epoch }
    for (const [name, write] of writes.keys) {
      this.#locks.onCommitted(name, latencyMs, COMMITS_PER_REST)
      if (this.#host.store.hasRevisions) this.#locks.learn(name, stateAfter(write, revision, lineage))
    }
  }

  async #validated({ reads }: Run, outcome: RunOutcome<R>): Promise<Verdict<R>> {
    if (reads.hasUncommitted()) {
      // Only a commit can confirm such values.
      this.#mayPipeline = false
      await this.#wait(this.#locks.drained() ?? Promise.resolve())
      return { type: 'stale', hint: { type: 'prefetch', keys: reads.keys } }
    }
    this.#locks.release()
    try {
      return (await reads.validate()) ? outcome : { type: 'conflict' }
    } catch (error) {
      if (!isReadRetryable(error)) throw error
      return { type: 'outage', error }
    }
  }

  async #afterOutage(): Promise<void> {
    const { clock, random } = this.#host.world
    this.#locks.release()
    const delayMs = jitteredBackoffMs(OUTAGE_BACKOFF, this.#outages++, random.fraction())
    await this.#wait(new Promise<void>((resolve) => void clock.setTimer(delayMs, resolve)))
  }

  #wait<T>(waiting: Promise<T>): Promise<T> {
    return this.#deadline.race(waiting, () => this.#timeoutError())
  }

  #checkTime(): void {
    this.#deadline.throwIfAborted()
    if (this.#obstacle !== undefined && this.#deadline.isNear()) throw this.#timeoutError()
  }

  #timeoutError(): SkeinError {
    const obstacle = this.#obstacle
    if (obstacle === 'contention')
      return new SkeinError(
        failure('contended', `cannot ${this.action()}: it conflicted with others until its timeout, and wrote nothing`),
      )
    if (obstacle?.retryable === true) return obstacle
    const timedOut = failure(
      'timed-out',
      'the transaction function did not finish before its timeout, and wrote nothing',
    )
    const hint = 'Check that the cluster responds, and do slow work before the transaction, or raise timeoutMs.'
    return new SkeinError({ ...timedOut, retryable: true, hint }, { cause: obstacle })
  }
}

function stateAfter({ key, put, keepsTtl }: KeyWrite, revision: number, lineage: Lineage): KeyState {
  // The kept lease is unknown after a blind write, and the next writer must not remove it.
  const keepsLease = keepsTtl || put?.ignoreLease === true
  const hasLease = put !== undefined && (keepsLease || put.lease !== 0n || put.ttlSeconds !== undefined)
  return { key, value: put?.value, modRevision: put ? revision : 0, hasLease, revision, lineage }
}

/** Rejections without effect that depend on what the run has written, and so on what it has read. */
const REFUSALS: readonly string[] = [
  'invalid-request',
  'request-too-large',
  'folders-apart',
  'permission-denied',
  'lease-not-found',
  'unique-violation',
  'precondition-failed',
]

function isOversized({ code, message, cause }: SkeinError): boolean {
  const isTooMany = message.includes(PHRASE.tooManyOperations) || message.includes(PHRASE.operationListTooLong)
  return code === 'request-too-large' || isTooMany || (cause instanceof SkeinError && isOversized(cause))
}

function overLimit(
  { compares, operations }: Proposal<unknown>,
  maxItems: number,
  code: SkeinError['code'],
  cause?: SkeinError,
): SkeinError {
  const changesJobs = operations.some(({ guards }) => guards !== undefined)
  const message =
    `the function read ${compares.length} keys and ranges and has ${operations.length} operations, which exceed one transaction: ` +
    (maxItems > MAX_TXN_ITEMS
      ? 'it has room for 2,000 of each, for 1.5 MiB including the guards of unique fields, and for 16 MiB with their index entries'
      : `on etcd and across partition keys it has room for ${MAX_TXN_ITEMS} of each, a few less with jobs, and for 1.5 MiB, or 1 MiB across partition keys`) +
    (changesJobs ? '; a job’s cancellation counts as about 2 reads, and a promotion or replacement as up to 8' : '')
  const hint = 'Give ranges a limit, and split the work into several transactions.'
  return new SkeinError({ ...failure(code, message, { maxItems }), hint }, { cause })
}

/** Whether `transact` has rejected because the function exceeds the limits of a transaction. */
export const isOverLimit = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.details?.['maxItems'] !== undefined
