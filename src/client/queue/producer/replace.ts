/**
 * Replaces a waiting or delayed job. A transaction cannot delete and recreate a key, and a put would keep the old job's
 * place. So the new job is always written as a delayed one, and promoted at once if it has no delay.
 */
import { refuse } from '../../../platform/base/index.ts'
import { createConflictBackoff } from '../../conflict-backoff.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { ClientEnvironment } from '../../wait-scope.ts'
import { replaced } from '../job-metadata.ts'
import { contended, MAX_CONFLICTS } from '../contention.ts'
import { dueKey, type Records } from '../key-layout.ts'
import { revisionOf } from '../reused-ids.ts'
import { promotionOf } from './promote.ts'
import { delay } from '../state/transition.ts'
import { beforeAdding, type NewJob } from '../state/unclaimed.ts'

type Replacement = NewJob & {
  readonly id: string
  readonly value: Uint8Array
  /** Adds the job unless its id is in use. */
  readonly addition: Operation<{ readonly isNew: boolean }>
}

type ReplaceHost = {
  readonly client: StoreCalls
  readonly records: Records
  readonly clock: ClientEnvironment['clock']
  readonly random: ClientEnvironment['random']
}

/** Resolves with true if there was no job to replace. */
export async function replaceJob(
  host: ReplaceHost,
  job: Replacement,
  { signal, timeoutMs }: CallOptions,
): Promise<boolean> {
  const { client, records, clock } = host
  const { jobs, claims, later, due, about } = records
  const { id, value, metadata } = job
  const options = { ...(signal && { signal }), ...(timeoutMs !== undefined && { timeoutMs }) }
  const reads = [revisionOf(claims, id), revisionOf(jobs, id), revisionOf(later, id), about.op.get(id)] as const
  for (let attempt = 1; attempt <= MAX_CONFLICTS; attempt++) {
    const { results } = await commitUnconditionally(client, [job.addition, ...reads], options)
    const [{ isNew }, claimedAt, readyAt, delayedAt, known] = results
    if (isNew) return true
    const nowMs = Math.floor(clock.wallMs())
    const atMs = metadata.atMs ?? nowMs
    if (claimedAt > 0) {
      const hint = 'Its handler has the old value. With afterActive: true, the new one runs afterwards.'
      if (metadata.afterActive !== true)
        refuse('already-exists', `the job ${id} was not replaced, because it is active`, hint)
      if (await queueBehindActive(host, job, atMs, options)) return false
      continue
    }
    const version = known?.version ?? 0
    const written = replaced(metadata, version, atMs)
    const oldDue = dueKey(known?.value.atMs ?? atMs, id)
    const removals = [jobs.op.delete(id), ...(oldDue === dueKey(atMs, id) ? [] : [due.op.delete(oldDue)])]
    const isUnchanged = [jobs.when(id).modRevision.equals(readyAt), later.when(id).modRevision.equals(delayedAt)]
    const { succeeded, revision } = await client
      .txn()
      .if(claims.when(id).missing(), about.when(id).unchangedSince(known), ...isUnchanged)
      .do(...beforeAdding(records, job), ...removals, about.op.put(id, written), ...delay(records, id, value, atMs))
      .commit(options)
    if (!succeeded) {
      await createConflictBackoff(host)(attempt)
      continue
    }
    if (atMs > nowMs) return false
    // If this fails, the next take promotes the job.
    await client
      .txn()
      .if(later.when(id).modRevision.equals(revision), jobs.when(id).missing())
      .do(...promotionOf(records, id, value, { value: written, version: version + 1 }))
      .commit(options)
      .catch(() => undefined)
    return false
  }
  throw contended(`the job ${id}`)
}

/** Stores the value where it waits for the active job (`state/claimed.ts`). False if that job has just ended. */
async function queueBehindActive(
  { client, records }: ReplaceHost,
  { id, value }: Replacement,
  atMs: number,
  options: CallOptions,
): Promise<boolean> {
  const { claims, later } = records
  // A value that waits already has an entry in `due/`, which servers move while the job is active.
  const store = client
    .txn()
    .if(later.when(id).exists())
    .do(later.op.put(id, value))
    .else(...delay(records, id, value, atMs))
  return (await client.txn().if(claims.when(id).exists()).do(store.nested()).commit(options)).succeeded
}
