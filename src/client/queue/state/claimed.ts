/**
 * The transitions of an active job, which only its worker makes. The committer fences each with `claim.held`.
 *
 * A producer may add a follow-up at any time, so the server decides whether there is one. It waits in `later/ID`, which
 * no version promotes as long as `jobs/ID` exists, and has no metadata until the active job has ended.
 */
import { isGeneratedId } from '../../../protocol/wire/index.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import type { Lease } from '../../base/lease-types.ts'
import { metadataOf, type Claim } from '../claims.ts'
import { inherited, replaced, type DeadJobMetadata, type JobMetadata } from '../job-metadata.ts'
import { followUpNonce, nextNonce } from '../job-nonce.ts'
import { dueKey, keyIn, type Records } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import { abortRequest } from './abort.ts'
import { removeRun } from './runs.ts'
import { branch, delay, exists, missing, removeJob, type JobTransition, type Writes } from './transition.ts'

/** Only a job with a custom id can be replaced. */
const mayHaveFollowUp = ({ job, batch }: Claim): boolean => batch === undefined && !isGeneratedId(job.key)

/** Runs `otherwise`, unless a follow-up waits, which then gets the job's options after `before`. */
function unlessFollowedUp(
  records: Records,
  claim: Claim,
  nowMs: number,
  otherwise: Writes,
  before: Writes = [],
): Writes {
  if (!mayHaveFollowUp(claim)) return otherwise
  const { key: id } = claim.job
  const metadata = inherited(
    metadataOf(claim),
    claim.about?.version ?? 0,
    Math.round(nowMs),
    followUpNonce(records, claim),
  )
  return [branch(records, [exists(records.later, id)], [...before, records.about.op.put(id, metadata)], otherwise)]
}

/** Deletes the metadata of a job that has ended, or passes it to the follow-up. */
export function releaseMetadata(records: Records, claim: Claim, nowMs: number): Writes {
  return unlessFollowedUp(records, claim, nowMs, [records.about.op.delete(claim.job.key)])
}

export type CompletedClaim = {
  readonly claim: Claim
  /** If true, the handler's operations replace or delete the job's metadata. */
  readonly hasSuccessor: boolean
  /** If false, the completion only compares that no follow-up waits, which is cheaper than providing for one. */
  readonly expectsFollowUp: boolean
}

/** Whether the completion's guards can fail although the claim is held. */
export function assumesNoFollowUp({ claim, hasSuccessor, expectsFollowUp }: CompletedClaim): boolean {
  return claim.about !== undefined && !hasSuccessor && !expectsFollowUp && mayHaveFollowUp(claim)
}

export function completionGuards(records: Records, completed: readonly CompletedClaim[]): readonly Comparison[] {
  const guards = completed.map(({ claim }) => claim.held)
  for (const one of completed) if (assumesNoFollowUp(one)) guards.push(missing(records.later, one.claim.job.key))
  return guards
}

function removeClaimed(records: Records, { job, about }: Claim, sections: readonly ('jobs' | 'claims')[]): Writes {
  const removal = removeJob(records, job.key, sections)
  if (about?.value.run === undefined) return removal
  // Nested, to leave a handler as much of the transaction's limit as without steps.
  return [...removal.slice(0, 1), branch(records, [], [...removal.slice(1), ...removeRun(records, about.value.run)])]
}

/** Completes a job with keys of its own. */
export function complete(records: Records, completed: CompletedClaim, nowMs: number): Writes {
  const { claim, hasSuccessor, expectsFollowUp } = completed
  // The job goes before its claim, or the servers would index it as free in between.
  const removal = removeClaimed(records, claim, ['jobs', 'claims'])
  if (claim.about === undefined || hasSuccessor) return removal
  if (!expectsFollowUp) return [...removal, records.about.op.delete(claim.job.key)]
  return [...removal, ...releaseMetadata(records, claim, nowMs)]
}

/** Keeps a record of a completed job until the lease expires. */
export function retain(
  records: Records,
  { section, id, value }: { readonly section: 'results' | 'done'; readonly id: string; readonly value: Uint8Array },
  lease: Lease,
): Operation<unknown> {
  return records[section].op.put(id, value, { lease })
}

/** Gives a completing job's id to its successor. That is written as a delayed job, and so joins the back. */
export function addSuccessor(
  records: Records,
  claim: Claim,
  { value, metadata }: { readonly value: Uint8Array; readonly metadata: JobMetadata },
  nowMs: number,
): Writes {
  const { job, about, batch } = claim
  const atMs = metadata.atMs ?? nowMs
  const nonce = nextNonce(records, claim)
  const over = (version: number): Operation<unknown> =>
    records.about.op.put(job.key, replaced({ pushedMs: nowMs, ...metadata, nonce }, version, atMs))
  // A packed job's metadata has a key only if the job was unpacked, which servers may do unasked.
  const replacement =
    batch === undefined || about === undefined
      ? over(about?.version ?? 0)
      : branch(records, [missing(records.about, job.key)], [over(0)], [over(about.version)])
  const writes = [replacement, ...delay(records, job.key, value, atMs)]
  return unlessFollowedUp(records, claim, nowMs, writes)
}

/** A delayed job and its follow-up cannot share `later/ID`. A run must not just yield, so its worker dead-letters it. */
function abortIfBegun({ space, later }: Records, { job, about }: Claim): Writes {
  if (about?.value.run === undefined) return []
  return [{ space, request: abortRequest('followed-up', keyIn(later, job.key)), read: () => undefined }]
}

/** Delays the job for another attempt at `atMs`. A follow-up takes the place of that attempt, which ends the job. */
export function retryAt(records: Records, claim: Claim, metadata: JobMetadata, atMs: number, nowMs: number): Writes {
  const { key: id, bytes } = claim.job
  const retry = [records.about.op.put(id, metadata), ...delay(records, id, bytes, atMs)]
  const next = unlessFollowedUp(records, claim, nowMs, retry, abortIfBegun(records, claim))
  return [records.jobs.op.delete(id), records.claims.op.delete(id), ...next]
}

type DatedMetadata = JobMetadata & { readonly atMs: number }

/** Like `retryAt`, but with the `recheck` metadata unless the guards hold. The request has the job's value only once. */
export function suspend(
  records: Records,
  claim: Claim,
  { guards, asleep, recheck }: { readonly guards: readonly Comparison[] } & Record<'asleep' | 'recheck', DatedMetadata>,
  nowMs: number,
): Writes {
  const { jobs, claims, about, later, due } = records
  const { key: id, bytes } = claim.job
  const until = (metadata: DatedMetadata): Writes => [
    about.op.put(id, metadata),
    due.op.put(dueKey(metadata.atMs, id), ''),
  ]
  const delayed = [branch(records, guards, until(asleep), until(recheck)), later.op.put(id, bytes)]
  const next = unlessFollowedUp(records, claim, nowMs, delayed, abortIfBegun(records, claim))
  return [jobs.op.delete(id), claims.op.delete(id), ...next]
}

/** Gives the job a new value, and deletes its steps. */
export function continueAs(
  records: Records,
  claim: Claim,
  value: Uint8Array,
  metadata: JobMetadata,
  nowMs: number,
): Writes {
  const { key: id } = claim.job
  const next = [records.about.op.put(id, metadata), ...delay(records, id, value, metadata.atMs ?? nowMs)]
  return [...removeClaimed(records, claim, ['jobs', 'claims']), ...unlessFollowedUp(records, claim, nowMs, next)]
}

/** Moves the job to the dead-letter queue. The guard fails if an earlier dead job has its id. */
export function deadLetter(records: Records, claim: Claim, reason: DeadJobMetadata, nowMs: number): JobTransition {
  const { jobs, claims, dead, why } = records
  const { key: id, bytes } = claim.job
  const leaving = [jobs.op.delete(id), claims.op.delete(id), ...releaseMetadata(records, claim, nowMs)]
  return { guards: [missing(dead, id)], writes: [...leaving, dead.op.put(id, bytes), why.op.put(id, reason)] }
}

/** The job waits again, in its old place. Without `metadata`, the attempt stays counted. */
export function releaseClaim({ claims, about }: Records, id: string, metadata?: JobMetadata): Writes {
  return [claims.op.delete(id), ...(metadata === undefined ? [] : [about.op.put(id, metadata)])]
}

export function rewriteValue({ jobs }: Records, { job }: Claim, value: Uint8Array): Operation<unknown> {
  return jobs.op.put(job.key, value)
}

export function rewriteClaim({ claims }: Records, { job, lease }: Claim, text: string): Operation<unknown> {
  return claims.op.put(job.key, text, { lease })
}

/** Completes jobs of a batch, gives them keys of their own, or lets all of its jobs wait again. */
export function leaveBatch(
  records: Records,
  action: 'complete' | 'unpack' | 'release',
  batch: string,
  ids: readonly string[] = [],
): Operation<unknown> {
  return packedOperation(records, action, { batch, ids })
}
