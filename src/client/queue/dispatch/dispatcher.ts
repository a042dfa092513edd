/**
 * Claims jobs for a client's slots and `take` calls, several in one transaction, and hands them out in the order of the
 * calls. A claim that no handler starts is requeued, and costs no attempt.
 */
import { allowsPrefetch, MAX_BATCH_JOBS } from '../../../protocol/wire/index.ts'
import { isTxnRejection } from '../../keys/coalescing.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { createWaitScope, isTransient, type WaitOptions } from '../../base/wait-scope.ts'
import { attemptOf, claimOf, mayPrefetch, type Claim, type ClaimRequest } from '../claims.ts'
import { freeStallsOf } from '../job-metadata.ts'
import { acquireSessionLease, backoffMs, hasCode, pause, release, releaseLeaseIfIdle, retain } from '../session.ts'
import type { Session } from '../session.ts'
import { AttemptDriver, type OutcomeListener } from '../worker/attempt-driver.ts'
import { isReleased, type FailedEnding, type Requeue } from '../worker/attempt.ts'
import { registerIdleWorker } from '../worker/idle-workers.ts'
import type { EagerTaker, EagerTakes } from './eager-takes.ts'
import { OrphanedClaims } from './orphaned-claims.ts'
import { MAX_JOBS_PER_TAKE, ServerDispatch, type Demand } from './server-dispatch.ts'

/** With fewer free jobs than this, workers do not prefetch, so each job goes to the first available worker. */
export const PREFETCH_THRESHOLD = 20
const BACKOFF = { firstMs: 20, longestMs: 500 } as const
/** How long a stopping worker waits for an in-flight request for jobs, which in an outage gets no response. */
const PENDING_CLAIMS_MS = 2_000

type Attempts = readonly AttemptDriver[]

/** A pending request for a job. */
type Waiter = {
  /** If false, it resolves with no job when none is free. */
  readonly waits: boolean
  /** How many packed jobs it would prefetch. Undefined if it takes only one. */
  readonly spare: (() => number) | undefined
  /** Whether the queue has been read since it asked. */
  wasQueueRead: boolean
  readonly resolve: (attempts: Attempts) => void
  readonly reject: (error: unknown) => void
}

export class Dispatcher implements EagerTaker {
  readonly session: Session
  /** Those of this client's workers of the queue. */
  readonly outcomeListeners: Set<OutcomeListener>
  readonly eagerTakes: EagerTakes
  readonly #servers: ServerDispatch
  readonly #orphans: OrphanedClaims
  readonly #waiters = new Set<Waiter>()
  #requests = 0
  #requestsInFlight = 0
  #isServing = false
  /** Settles once each job of the request in flight is handed out or requeued. */
  #claiming: Promise<void> | undefined
  /** The same for the take behind this client's own push. It never rejects. */
  #claimingEagerly: Promise<boolean> | undefined
  #draining: Promise<void> | undefined
  /** Interrupts the wait for a free job. */
  #sleep: AbortController | undefined

  constructor(session: Session, outcomeListeners: Set<OutcomeListener>, eagerTakes: EagerTakes) {
    this.session = session
    this.outcomeListeners = outcomeListeners
    this.eagerTakes = eagerTakes
    this.#servers = new ServerDispatch(session)
    this.#orphans = new OrphanedClaims(session)
    session.onJobFreed = () => {
      this.#servers.invalidate()
      if (session.parked.size > 0) this.#sleep?.abort()
    }
  }

  /** How many free jobs the servers have last reported, up to a limit. */
  backlog(): number {
    return this.#servers.isReady ? this.#servers.backlog : 0
  }

  /** How many jobs one request may claim. */
  takeLimit(): number {
    return this.session.batching.isOn ? MAX_BATCH_JOBS : MAX_JOBS_PER_TAKE
  }

  /** Claims a job, and with `spare` perhaps more. Resolves with none only if `waits` is false. */
  async take(options: WaitOptions, waits: boolean, spare?: () => number): Promise<Attempts> {
    const { session } = this
    const scope = createWaitScope(session.world, `waiting for a job of ${session.records.name}`, options)
    if (session.options.lease !== undefined) scope.abortOnLeaseLoss(session.options.lease)
    let unsubscribe = (): void => undefined
    try {
      const attempts = await new Promise<Attempts>((resolve, reject) => {
        const waiter: Waiter = { waits: waits && scope.waits, spare, wasQueueRead: false, resolve, reject }
        const giveUp = (): void => {
          this.#remove(waiter)
          this.#sleep?.abort()
          reject(scope.signal.reason)
        }
        if (scope.signal.aborted) return giveUp()
        unsubscribe = session.world.signals.on(scope.signal, giveUp)
        retain(session, waiter)
        this.#waiters.add(waiter)
        // A slot joins the long poll: the server would have ended it if the queue had a job.
        waiter.wasQueueRead = spare !== undefined && this.#servers.mayJoinPoll(spare())
        if (!waiter.wasQueueRead) this.#sleep?.abort()
        void this.#serve()
      })
      if (waits && attempts.length === 0) scope.beforeWaiting()
      return attempts
    } finally {
      unsubscribe()
      scope.end()
    }
  }

  /** The claims to add to a completing transaction. Undefined if the slots should get in line instead. */
  piggyback(most: number, spare: number): ClaimRequest<Promise<Attempts>> | undefined {
    const lease = this.session.holderLease?.lease
    if (lease === undefined || lease.signal.aborted || !this.#servers.isReady) return undefined
    // Waiters go first, unless there are jobs for all: quick slots would keep yielding, and never share a transaction.
    const yields = this.#waiters.size > 0 && this.backlog() < (spare > 0 ? PREFETCH_THRESHOLD : 1)
    const pushed = this.eagerTakes.followPush(this)
    if (yields && pushed === 0) return undefined
    const demand = yields ? { lease, most: Math.min(most, pushed), spare: 0 } : { lease, most, spare }
    const request = this.#request(demand)
    // The slots' next `take` meets the same error, and reports it.
    return { ...request, settle: async (results, revision) => request.settle(results, revision).catch(() => []) }
  }

  idleSlots(): number {
    // An orphan may be first in the queue.
    if (!this.#servers.isReady || this.#orphans.mayExist) return 0
    // A completing slot must not overtake a call of `take`.
    for (const { spare } of this.#waiters) if (spare === undefined) return 0
    return Math.min(this.#waiters.size, MAX_JOBS_PER_TAKE)
  }

  isBusy(): boolean {
    if (this.#waiters.size > 0 && !this.#servers.isPolling()) return true
    if (this.#requestsInFlight > 0 || this.#claimingEagerly !== undefined) return true
    for (const { state } of this.session.attempts.values()) if (state.type === 'held') return true
    return false
  }

  takeEagerly(most: number): Promise<boolean> {
    this.#claimingEagerly = this.#claimBesidePoll(most).then((claimed) => {
      this.#claimingEagerly = undefined
      this.#servers.invalidate()
      // An ordinary take learns the new settings, or meets the same error and reports it.
      if (claimed === undefined || !this.#servers.isReady) this.#sleep?.abort()
      // A poll without a waiter would swallow another worker's wake-up.
      if (this.#waiters.size === 0) this.#sleep?.abort()
      return (claimed ?? 0) > 0
    })
    return this.#claimingEagerly
  }

  /** Resolves with the number of claimed jobs, or with undefined if the take has failed. */
  async #claimBesidePoll(most: number): Promise<number | undefined> {
    const { client, holderLease } = this.session
    if (holderLease === undefined || holderLease.lease.signal.aborted) return undefined
    const request = this.#request({ lease: holderLease.lease, most, spare: 0 })
    const take = client
      .txn()
      .if(this.#servers.hasSameSettings())
      .do(...request.operations)
    const outcome = await take.commit().catch((error: unknown) => request.giveUp(error))
    if (outcome?.succeeded === false) request.giveUp()
    if (outcome?.succeeded !== true) return undefined
    const attempts = await request.settle(outcome.results, outcome.revision).catch(() => undefined)
    await this.#handOut(attempts ?? [])
    return attempts?.length
  }

  /**
   * Waits until the jobs of requests in flight, or with a lost response, are handed out or requeued. If the client closed
   * before that, each would lose an attempt without running, and stay claimed until the lease expires.
   */
  async awaitPendingClaims(): Promise<void> {
    if ((this.#claiming ?? this.#claimingEagerly) === undefined && !this.#orphans.mayExist) return
    this.#draining ??= this.#drain().finally(() => (this.#draining = undefined))
    await this.#draining
  }

  async #drain(): Promise<void> {
    const drained = new AbortController()
    const sweep = async (): Promise<void> => this.#orphans.sweep()
    const finish = (): void => drained.abort()
    Promise.allSettled([this.#claiming, this.#claimingEagerly]).then(sweep).then(finish, finish)
    await pause(this.session.world, PENDING_CLAIMS_MS, drained.signal)
  }

  #remove(waiter: Waiter): boolean {
    release(this.session, waiter)
    return this.#waiters.delete(waiter)
  }

  async #serve(): Promise<void> {
    const { world, closed } = this.session
    if (this.#isServing) return
    this.#isServing = true
    let failures = 0
    while (this.#waiters.size > 0) {
      try {
        await this.#serveOnce()
        failures = 0
      } catch (error) {
        this.#rejectWaiters(error)
        if (this.#waiters.size > 0) await pause(world, backoffMs(world, failures++, BACKOFF), closed)
      }
    }
    this.#isServing = false
  }

  /** A transient error reaches only new waiters, so that an election does not cost the others their place in line. */
  #rejectWaiters(error: unknown): void {
    const { session } = this
    if (hasCode(error, 'lease-not-found') && session.holderLease?.isOwn === true) {
      session.holderLease = undefined
      return
    }
    for (const waiter of this.#waiters) {
      if (waiter.wasQueueRead && isTransient(error) && !session.closed.aborted) continue
      this.#remove(waiter)
      waiter.reject(error)
    }
  }

  async #serveOnce(): Promise<void> {
    const { session } = this
    // Another take could claim more jobs than there are waiters.
    if (this.#claimingEagerly !== undefined) return void (await this.#claimingEagerly)
    const asking = [...this.#waiters]
    if (this.#servers.isEmpty() && asking.every(({ waits }) => waits)) return this.#awaitJob()
    if (this.eagerTakes.expectsPush()) await new Promise<void>((resolve) => this.eagerTakes.sendBehindPush(resolve))
    // The worker may have stopped meanwhile, and given up its lease.
    if (this.#waiters.size === 0) return undefined
    // This take serves that push too.
    this.eagerTakes.followPush(this)
    this.#claiming = this.#claim()
    await this.#claiming.finally(() => (this.#claiming = undefined))
    if (!this.#servers.isReady) return this.#servers.awaitReadiness()
    for (const waiter of asking) waiter.wasQueueRead = true
    if (!this.#servers.isEmpty()) return undefined
    const leaving = asking.filter((waiter) => !waiter.waits && this.#remove(waiter))
    if (leaving.length > 0) await releaseLeaseIfIdle(session)
    for (const { resolve } of leaving) resolve([])
    // A waiter that came during the read needs another.
    const isAnyNew = [...this.#waiters].some(({ wasQueueRead }) => !wasQueueRead)
    return this.#waiters.size > 0 && !isAnyNew ? this.#awaitJob() : undefined
  }

  async #awaitJob(): Promise<void> {
    registerIdleWorker(this.session, () => this.#waiters.size > 0)
    this.#sleep = new AbortController()
    await this.#servers.awaitJob(this.#sleep.signal, this.#spareBeside(1)).finally(() => (this.#sleep = undefined))
  }

  #spareBeside(most: number): number {
    const { batching, settings } = this.session
    if (!batching.isOn || !allowsPrefetch(settings)) return 0
    let least = MAX_BATCH_JOBS - most
    for (const { spare } of this.#waiters) least = Math.min(least, spare?.() ?? 0)
    return least
  }

  async #claim(): Promise<void> {
    const { session } = this
    // An orphan may be first in the queue.
    if (this.#orphans.mayExist) await this.#orphans.sweep()
    const { lease } = await acquireSessionLease(session)
    const most = Math.min(this.#waiters.size, MAX_JOBS_PER_TAKE)
    if (most === 0) return undefined
    const request = this.#request({ lease, most, spare: this.#spareBeside(most) })
    const response = await commitUnconditionally(session.client, request.operations).catch((error: unknown) => {
      request.giveUp(error)
      throw this.#servers.explain(error)
    })
    return this.#handOut(await request.settle(response.results, response.revision))
  }

  /** Gives each job to the oldest waiter. The last one also gets the prefetched jobs, and any others are requeued. */
  async #handOut(attempts: Attempts): Promise<void> {
    const left = [...attempts]
    for (const waiter of this.#waiters) {
      if (left.length === 0) break
      this.#remove(waiter)
      const takesAll =
        this.#waiters.size === 0 &&
        waiter.spare !== undefined &&
        left.slice(1).every(({ claim }) => mayPrefetch(this.session.batching, claim))
      waiter.resolve(left.splice(0, takesAll ? left.length : 1))
    }
    for (const attempt of left) attempt.dispatch({ type: 'declined', ending: { type: 'requeue' } })
    for (const attempt of left) await attempt.until(isReleased)
  }

  /** A request that resolves with the attempts that may start. */
  #request({ lease, most, spare }: Omit<Demand, 'mark'>): ClaimRequest<Promise<Attempts>> {
    const { session } = this
    const mark = `${session.mark}-${this.#requests++}`
    const request = this.#servers.request({ lease, mark, most, spare })
    retain(session, request)
    this.#requestsInFlight++
    const giveUp = (error?: unknown): void => {
      const hadNoEffect = error === undefined || isTxnRejection(error) || hasCode(error, 'unreachable')
      if (!hadNoEffect) this.#orphans.add(lease, mark)
      this.#requestsInFlight--
      release(session, request)
    }
    const settle = async (results: readonly unknown[], token: number): Promise<Attempts> => {
      const nowMs = session.world.clock.wallMs()
      try {
        const taken = request.settle(results, token)
        this.eagerTakes.onClaimed(taken.length)
        const terms = { lease, token, sinceMs: nowMs, defaults: session.settings.defaults }
        const claims = taken.map((one) => claimOf(session.records, one, terms))
        return admit(
          this,
          claims,
          claims.map((claim) => obstacleTo(claim, nowMs)),
        )
      } catch (error) {
        this.#orphans.add(lease, mark)
        throw error
      } finally {
        this.#requestsInFlight--
        release(session, request)
      }
    }
    return { operations: request.operations, settle, giveUp }
  }
}

/** Divides jobs among slots round-robin, so that they start in the queue's order and the prefetched ones come last. */
export function dealOut(attempts: Attempts, slots: number): readonly Attempts[] {
  const batches = Array.from({ length: slots }, (): AttemptDriver[] => [])
  for (const [i, attempt] of attempts.entries()) batches[i % slots]?.push(attempt)
  return batches
}

async function admit(
  { session, outcomeListeners }: Dispatcher,
  claims: readonly Claim[],
  obstacles: readonly (FailedEnding | Requeue | undefined)[],
): Promise<Attempts> {
  const attempts = claims.map((claim) => new AttemptDriver(session, claim, outcomeListeners))
  for (const [i, ending] of obstacles.entries())
    if (ending !== undefined) attempts[i]?.dispatch({ type: 'declined', ending })
  for (const attempt of attempts) if (attempt.state.type !== 'held') await attempt.until(isReleased)
  return attempts.filter((_, i) => obstacles[i] === undefined)
}

/** How to end a claim whose job must not start: a client with a fast clock made it ready, or it has no attempt left. */
function obstacleTo(claim: Claim, nowMs: number): FailedEnding | Requeue | undefined {
  const about = claim.about?.value
  if (about === undefined) return undefined
  // A suspended run checks its own deadlines, and may have missed an `op.wake` while it was ready.
  if (about.atMs !== undefined && about.atMs > nowMs && about.suspension === undefined)
    return { type: 'requeue', atMs: about.atMs }
  if (attemptOf(claim) <= about.attempts + freeStallsOf(about, attemptOf(claim))) return undefined
  return { type: 'fail', error: 'each time the worker that had the job was lost' }
}
