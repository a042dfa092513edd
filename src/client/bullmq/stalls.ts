/** Locks of active jobs, and the stall check, which requeues the jobs whose lock has expired. */
import { isStoreFull } from '../../platform/base/index.ts'
import type { BackendOptions } from './connection.ts'
import { liveKeys } from './from-index.ts'
import { skipIfFull } from './full-store.ts'
import { recoverBulks } from './interrupted.ts'
import { changeJob, loadJob, lockOf, makeWaiting, prefetchJobs, updateJob, type StoredJob } from './job-store.ts'
import { idAfter } from './keys.ts'
import { parseRecord, type JobRecord, type Lock } from './record.ts'
import type { BoundQueue } from './session.ts'
import { isHolder } from './start-marks.ts'
import { transact, transactInChunks, type Transaction } from './transaction.ts'

/** The last check. */
type StallCheck = { readonly atMs: number; readonly validMs: number }

/** Workers share one check per interval. It counts as over a little early, because their timers are not exact. */
const SHARED_FRACTION = 0.9
const MIN_CHECK_TTL_SECONDS = 600

/** Resolves with whether the token still held the lock. */
export async function extendLock(bound: BoundQueue, id: string, token: string, durationMs: number): Promise<boolean> {
  const { session, queue } = bound
  const key = queue.native('jobs', id)
  let extended: Lock | undefined
  await changeJob(bound, id, async (tx) => {
    const job = await loadJob(tx, queue, id)
    const lock = job && lockOf(tx, job)
    extended = lock && isHolder(token, lock) ? { ...lock, token, untilMs: session.clusterMs() + durationMs } : undefined
    if (job === undefined || extended === undefined) return
    updateJob(tx, job, { lock: extended })
    tx.afterCommit(() => session.unwrittenLocks.delete(key))
  }).catch((error: unknown) => {
    if (!isStoreFull(error) || extended === undefined) throw error
    session.unwrittenLocks.set(key, extended)
  })
  return extended !== undefined
}

/** Returns the record after a stall. A job that has stalled too often is failed by the next worker. */
export async function countStall(
  tx: Transaction,
  { queue, id: jobId, record }: StoredJob,
  { maxStalledCount = 1 }: BackendOptions,
): Promise<JobRecord> {
  const stalledCounter = (record.stalledCounter ?? 0) + 1
  const scheduler = record.repeatJobKey && (await tx.get(queue.own('schedulers', record.repeatJobKey)))
  const isSpent = stalledCounter > maxStalledCount && scheduler === undefined
  tx.emit(queue, { event: 'waiting', jobId, prev: 'active' })
  tx.emit(queue, { event: 'stalled', jobId })
  return { ...record, stalledCounter, ...(isSpent && { deferredFailure: tx.session.wording.stalledTooOften() }) }
}

/** Appends the ids of stalled jobs to `stalled`. A job is spared until the second check after its claim. */
export async function checkStalls(bound: BoundQueue, options: BackendOptions, stalled: string[]): Promise<void> {
  const recovering = recoverBulks(bound).catch(
    skipIfFull(bound.session, 'leaves an interrupted addBulk or flow unfinished'),
  )
  // Concurrently, so that the worker reports a stall before the job has run again.
  await Promise.all([checkClaims(bound, options, stalled), recovering])
}

async function checkClaims(bound: BoundQueue, options: BackendOptions, stalled: string[]): Promise<void> {
  const { session, queue } = bound
  // A check is a write, which an idle queue is spared.
  if ((await liveKeys(bound, 'claims', { limit: 1 })).length === 0) return
  const lastCheck = await transact(session, async (tx) => {
    const key = queue.single('stall-check')
    const last = await tx.get<StallCheck>(key)
    // A check by a clock that was far ahead must not suspend all others.
    if (last !== undefined && Math.abs(session.clusterMs() - last.atMs) < last.validMs) return undefined
    const intervalMs = options.stalledInterval ?? 0
    // With a lease, an undo does not take this key for a change of the queue.
    const ttlSeconds = MIN_CHECK_TTL_SECONDS + Math.ceil((2 * intervalMs) / 1_000)
    tx.put(key, { atMs: session.clusterMs(), validMs: intervalMs * SHARED_FRACTION }, ttlSeconds)
    return tx.stored(key)?.modRevision ?? 0
  }).catch(skipIfFull(session, "frees a crashed worker's jobs only when its lease expires"))
  if (lastCheck === undefined) return
  const prefix = queue.native('claims')
  const claims = await liveKeys(bound, 'claims')
  const suspects = claims
    .filter(({ modRevision }) => modRevision < lastCheck)
    .map(({ key, modRevision: claim }) => ({ queue, id: idAfter(prefix, key), claim }))
  await transactInChunks(session, suspects, async (tx, chunk) => {
    await prefetchJobs(tx, chunk)
    for (const { id, claim } of chunk) {
      const claimKey = queue.native('claims', id)
      // Loading fences, and the renewal of a healthy job's lock must not make the check conflict.
      if (tx.stored(claimKey)?.modRevision !== claim || isLocked(tx, tx.peek(queue.native('jobs', id)), claim)) continue
      const job = await loadJob(tx, queue, id)
      if (job?.record.lock?.claim !== claim) {
        tx.fence(claimKey)
        tx.delete(claimKey)
        continue
      }
      if (lockOf(tx, job) !== undefined) continue
      await makeWaiting(tx, { ...job, record: await countStall(tx, job, options) }, { isFront: true })
      tx.afterCommit(() => stalled.push(id))
    }
    return []
  })
}

function isLocked(tx: Transaction, value: string | undefined, claim: number): boolean {
  const lock = value === undefined ? undefined : parseRecord(value).lock
  return lock?.claim === claim && lock.untilMs > tx.session.clusterMs()
}
