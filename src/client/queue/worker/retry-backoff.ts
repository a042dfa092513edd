/** Handles a failed attempt at a job: a retry with exponential backoff, or the dead-letter queue after the last one. */
import { messageOf } from '../../../platform/base/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import { delayOperations } from '../delayed-jobs.ts'
import { freeStallsOf, isKeyTooLong } from '../key-layout.ts'
import { renameDeadJob, withEarlierRecords } from '../reused-ids.ts'
import type { ClaimedJob, Session } from './session.ts'
import { attemptOf, lost, metadataOf, unpack } from './claimed-job.ts'

const MAX_BACKOFF_MS = 86_400_000
const MAX_ERROR_LENGTH = 1_000

/** Fails the current attempt: schedules a retry with backoff, or dead-letters the job and resolves with true. */
export async function fail(session: Session, hold: ClaimedJob, error: unknown): Promise<boolean> {
  const { client, world, records } = session
  const { jobs, claims, about, dead, why } = records
  const { key: id, bytes } = hold.job
  const known = metadataOf(hold)
  // A claim made after all attempts are used up only serves to dead-letter the job, and does not count.
  const attempt = attemptOf(hold)
  const tries = Math.min(attempt - freeStallsOf(known, attempt), known.attempts)
  const isDead = tries >= known.attempts
  const failedMs = world.clock.wallMs()
  const counted = known.maxStalls === undefined ? known : { ...known, failures: (known.failures ?? 0) + 1 }
  const withError = { ...counted, error: messageOf(error).slice(0, MAX_ERROR_LENGTH), failedMs }
  const atMs = failedMs + Math.min(MAX_BACKOFF_MS, known.backoffMs * known.backoffFactor ** (tries - 1))
  // Attempts are counted by the metadata key's version, so exclude this write of the retry time from the count.
  const again = { ...withError, atMs, writes: hold.about === undefined ? 0 : known.writes + 1 }
  const next = isDead
    ? [about.op.delete(id), dead.op.put(id, bytes), why.op.put(id, { ...withError, tries })]
    : [about.op.put(id, again), ...delayOperations(records, id, bytes, atMs)]
  await unpack(session, hold)
  const operations = [jobs.op.delete(id), claims.op.delete(id), ...next]
  const commit = async (writes: readonly Operation<unknown>[]): Promise<boolean> =>
    (
      await client
        .txn()
        .if(hold.held)
        .do(...writes)
        .commit()
    ).succeeded
  const withoutBackoff = async (refusal: unknown): Promise<boolean> => {
    if (!isKeyTooLong(refusal)) throw refusal
    return commit([claims.op.delete(id), about.op.put(id, { ...again, atMs: 0 })])
  }
  const succeeded = await (isDead ? deadLetter(session, hold, operations) : commit(operations).catch(withoutBackoff))
  hold.end(isDead ? 'the job has failed for the last time' : 'the job has failed, and will be retried')
  if (!succeeded) throw lost(hold.job.key)
  return isDead
}

/** Commits `written` without replacing an earlier dead job with the same id. Resolves with false if the claim is lost. */
async function deadLetter(
  session: Session,
  hold: ClaimedJob,
  written: readonly Operation<unknown>[],
): Promise<boolean> {
  const { client, records } = session
  const { key: id } = hold.job
  for (;;) {
    const outcome = await withEarlierRecords(session, { ids: [id], written }, async (removals) =>
      client
        .txn()
        .if(hold.held, records.dead.when(id).missing())
        .do(...written, ...removals)
        .else(records.dead.op.get(id))
        .commit(),
    )
    if (outcome.succeeded) return true
    const [earlier] = outcome.results
    if (earlier === undefined || !(await renameDeadJob(session, earlier, hold.held))) return false
  }
}
