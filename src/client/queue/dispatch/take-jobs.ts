/** Hands jobs to a client's waiting workers. One transaction claims jobs for several of them at once. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { createScope, isTransient, type WaitOptions } from '../../wait-scope.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { recordFailure } from '../worker/record-failure.ts'
import { attempt, isListStale, readFreeJobs } from './client-dispatch.ts'
import { attemptOf, requeue, claimedJobOf, postpone } from '../worker/claimed-job.ts'
import { registerIdleWorker } from '../worker/idle-workers.ts'
import { freeStallsOf } from '../key-layout.ts'
import { awaitQueueChange } from './watch-queue.ts'
import { awaitJobAtServers, MAX_JOBS_PER_TAKE, PREPARING_MS, takeFromServers } from './server-dispatch.ts'
import { pause, backOff, type ClaimedJob, type Session, type Waiter } from '../worker/session.ts'
import { hasFlowSettings } from '../settings.ts'
import { releaseLeaseIfIdle, scheduleLeaseRelease } from '../worker/session-lease.ts'

const BACKOFF = { firstMs: 20, longestMs: 500 } as const
/** How long a stopping worker waits for an in-flight request for jobs, which in an outage gets no response. */
const PENDING_CLAIMS_MS = 2_000

/** Claims a job for a worker. Resolves with undefined only if `waits` is false and no job is free. Further jobs may be added to `prefetched`. */
export async function take(
  session: Session,
  options: WaitOptions,
  waits: boolean,
  prefetched?: ClaimedJob[],
): Promise<ClaimedJob | undefined> {
  const scope = createScope(session.world, `waiting for a job of ${session.records.name}`, options)
  if (session.options.lease !== undefined) scope.abortOnLeaseLoss(session.options.lease)
  let unsubscribe = (): void => undefined
  try {
    return await new Promise<ClaimedJob | undefined>((resolve, reject) => {
      const waiter: Waiter = { waits, scope, prefetched, wasQueueRead: false, resolve, reject }
      const giveUp = (): void => {
        session.waiters.delete(waiter)
        session.wake()
        reject(scope.signal.reason)
      }
      if (scope.signal.aborted) return giveUp()
      unsubscribe = session.world.signals.on(scope.signal, giveUp)
      session.lingerTimer?.cancel()
      session.waiters.add(waiter)
      session.wake()
      void serve(session)
    })
  } finally {
    unsubscribe()
    scope.end()
  }
}

async function serve(session: Session): Promise<void> {
  if (session.isServing) return
  session.isServing = true
  let failures = 0
  while (session.waiters.size > 0) {
    try {
      await serveOnce(session)
      failures = 0
    } catch (error) {
      rejectWaiters(session, error)
      if (session.waiters.size === 0) break
      await backOff(session.world, failures++, BACKOFF)
    }
  }
  session.isServing = false
  scheduleLeaseRelease(session)
}

/**
 * Passes an error to the workers waiting for a job. A transient error reaches only newly arrived ones, so that a leader
 * election does not cost the others their place in line.
 */
function rejectWaiters(session: Session, error: unknown): void {
  const isLost = error instanceof SkeinError && error.code === 'lease-not-found' && session.ground?.isOwn === true
  if (isLost) session.ground = undefined
  for (const waiter of session.waiters) {
    if (isLost || (waiter.wasQueueRead && isTransient(error))) continue
    session.waiters.delete(waiter)
    waiter.reject(error)
  }
}

async function serveOnce(session: Session): Promise<void> {
  const { waiters, served } = session
  const asking = [...waiters]
  // Wait without asking for a job first: the servers' last response already said that no job is free.
  if (served.isOn && served.isEmpty && asking.every(({ waits }) => waits)) return waitFor(session, awaitJobAtServers)
  const claiming = claimAtServers(session, asking)
  session.claiming = claiming
  const isServed = await claiming.finally(() => (session.claiming = undefined))
  if (!isServed) return claimOnce(session)
  if (served.isEmpty) await nothingFree(session, asking, awaitJobAtServers)
}

/** One round of server-side dispatch for the waiting workers. Resolves with false if it is unavailable. */
async function claimAtServers(session: Session, asking: readonly Waiter[]): Promise<boolean> {
  const { waiters } = session
  const answer = await takeFromServers(session, Math.min(waiters.size, MAX_JOBS_PER_TAKE))
  if (answer === undefined) return false
  for (const waiter of asking) waiter.wasQueueRead = true
  const holds = answer.taken.map((one) => claimedJobOf(session, one, answer.revision, answer.lease))
  for (let hold = holds.shift(); hold !== undefined; hold = holds.shift()) await handOut(session, hold, holds)
  return true
}

/**
 * Waits until the jobs of an in-flight request have a worker or are requeued. If the client closed before that, each
 * would lose an attempt without running, and block its group or a slot of the queue until the lease expires.
 */
export async function awaitPendingClaims({ claiming, world }: Session): Promise<void> {
  if (claiming === undefined) return
  await new Promise<void>((resolve) => {
    const timer = world.clock.setTimer(PENDING_CLAIMS_MS, resolve)
    const settled = (): void => {
      timer.cancel()
      resolve()
    }
    claiming.then(settled, settled)
  })
}

/** One round of client-side dispatch for the waiting workers. */
async function claimOnce(session: Session): Promise<void> {
  const { waiters, client, list } = session
  if (isListStale(session)) {
    const asking = [...waiters]
    await readFreeJobs(session)
    for (const waiter of asking) waiter.wasQueueRead = true
    const needsServers = session.settings.batched === true || hasFlowSettings(session.settings)
    if (list.free.size === 0 && needsServers) return awaitServerDispatch(session)
    if (list.free.size === 0) return nothingFree(session, asking, awaitQueueChange)
  }
  const trying = await attempt(session, Math.min(waiters.size, MAX_JOBS_PER_TAKE))
  try {
    if (trying.operations.length === 0) return await pause(session.world, 1)
    const { results, revision } = await commitUnconditionally(client, trying.operations)
    const taken = trying.settle(results)
    if (taken.length > 0) list.jitterMs = Math.floor(list.jitterMs / 4)
    for (const one of taken) await handOut(session, claimedJobOf(session, one, revision, trying.lease))
  } catch (error) {
    trying.giveUp()
    throw error
  }
}

/** Only servers hand out packed jobs and apply limits, so a client that found no other job must ask them again. */
async function awaitServerDispatch({ served, world, records, settings }: Session): Promise<void> {
  if (served.notBeforeMs - world.clock.monotonicMs() <= PREPARING_MS) return pause(world, PREPARING_MS)
  served.notBeforeMs = 0
  if (hasFlowSettings(settings)) {
    const { code = 'unimplemented', message: cause = 'they do not offer it' } = served.refusal ?? {}
    const refusal = `the queue ${records.name} has defaults or limits, so only servers may hand out its jobs: ${cause}`
    const remedy = `Workers need Skein 0.6.0 on all servers, and permission to read and write ${records.name}/.`
    throw new SkeinError({ ...failure(code, refusal), hint: remedy })
  }
  const message = `the queue ${records.name} is batched, and the servers do not hand out its jobs to this client`
  const hint = `Workers need Skein 0.5.0 on all servers, and permission to read and write ${records.name}/.`
  throw new SkeinError({ ...failure('unimplemented', message), hint })
}

/** Resolves when there may be a job. */
type WaitForJobs = (session: Session) => Promise<void>

async function nothingFree(session: Session, asking: readonly Waiter[], news: WaitForJobs): Promise<void> {
  const leaving = asking.filter((waiter) => !waiter.waits && session.waiters.delete(waiter))
  if (leaving.length > 0) await releaseLeaseIfIdle(session)
  for (const { resolve } of leaving) resolve(undefined)
  // If a worker asked for a job while the queue was being read, read it again instead of waiting.
  const isAnyNew = [...session.waiters].some(({ wasQueueRead: isHeard }) => !isHeard)
  if (session.waiters.size > 0 && !isAnyNew) await waitFor(session, news)
}

async function waitFor(session: Session, news: WaitForJobs): Promise<void> {
  registerIdleWorker(session)
  await news(session)
}

/** Gives a job to the worker that has waited longest. The last worker also gets the `rest`, if it prefetches. */
async function handOut(session: Session, hold: ClaimedJob, rest: ClaimedJob[] = []): Promise<void> {
  if (!(await mayBegin(session, hold))) return
  const [waiter] = session.waiters
  if (waiter === undefined) return requeue(session, hold)
  session.waiters.delete(waiter)
  if (session.waiters.size === 0 && rest.every(({ about }) => about === undefined))
    waiter.prefetched?.push(...rest.splice(0))
  waiter.resolve(hold)
}

/** Whether a claimed job may start. If not, re-delays it (not due) or dead-letters it (no attempts left). */
export async function mayBegin(session: Session, hold: ClaimedJob): Promise<boolean> {
  const about = hold.about?.value
  if (about === undefined) return true
  if (about.atMs !== undefined && about.atMs > session.world.clock.wallMs()) {
    // If delaying the job again fails, requeue it, or it would stay claimed with no worker.
    await postpone(session, hold, about, about.atMs).catch(async () => requeue(session, hold))
    return false
  }
  if (attemptOf(hold) <= about.attempts + freeStallsOf(about, attemptOf(hold))) return true
  const lost = new Error('each time the worker that had the job was lost')
  const ended = (): void => session.deadJobReporter.report(new Error(`${hold.job.key}: ${lost.message}`))
  await recordFailure(session, hold, lost, { ended })
  return false
}
