/** The transitions that producers and operators make. None changes a job that a worker has, only its follow-up. */
import type { Entry } from '../../keys/entry.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { JobMetadata } from '../job-metadata.ts'
import { dueKey, type Records } from '../key-layout.ts'
import { branch, delay, exists, missing, type JobTransition, type Writes } from './transition.ts'

/** Retry delay for promoting a value whose id is in use by another job. */
const ID_CONFLICT_RETRY_MS = 1_000

export type NewJob = {
  readonly id: string
  readonly value: Uint8Array
  readonly metadata: JobMetadata
  /** Whether it has no options, so that its metadata needs no key. */
  readonly isPlain: boolean
  readonly hasCustomId: boolean
  /** Operations that servers reject if they would ignore one of the options. */
  readonly featureChecks: Writes
}

/** Adds a job with a generated id and no options. */
export const addPlain = ({ jobs }: Records, id: string, value: Uint8Array): Operation<unknown> => jobs.op.put(id, value)

/** Adds a job. The guards fail if its id is in use. */
export function add(records: Records, job: NewJob, nowMs: number): JobTransition {
  const { jobs, later, about } = records
  const { id, value, metadata } = job
  const { atMs = nowMs } = metadata
  return {
    // Servers with automatic packing do not count a packed job as missing.
    guards: job.hasCustomId ? [missing(jobs, id), missing(later, id)] : [],
    writes: [
      ...beforeAdding(records, job),
      // The metadata goes first, so that the servers index the job once, in its final place.
      ...(job.isPlain ? [] : [about.op.put(id, metadata)]),
      ...(atMs > nowMs ? delay(records, id, value, atMs) : [jobs.op.put(id, value)]),
    ],
  }
}

export function beforeAdding({ results }: Records, { id, metadata, hasCustomId, featureChecks }: NewJob): Writes {
  const mayHaveStaleResult = hasCustomId && metadata.keepResult !== undefined
  return mayHaveStaleResult ? [...featureChecks, results.op.delete(id)] : featureChecks
}

/** Promotes the value that an entry of `due/` names, as a server's `take` would. */
export function promoteDue(
  records: Records,
  { atMs, id }: { readonly atMs: number; readonly id: string },
  delayed: Entry<Uint8Array> | undefined,
  nowMs: number,
): Operation<unknown> {
  const { jobs, later, due } = records
  const key = dueKey(atMs, id)
  if (delayed === undefined) return branch(records, [missing(later, id)], [due.op.delete(key)])
  // A follow-up waits on. If `replace` has changed the job since it was read, the entry stays for the next read, and
  // where `replace` expects it.
  const postponed = [due.op.delete(key), due.op.put(dueKey(nowMs + ID_CONFLICT_RETRY_MS, id), '')]
  return branch(
    records,
    [exists(due, key), later.when(id).unchangedSince(delayed), missing(jobs, id)],
    [due.op.delete(key), later.op.delete(id), jobs.op.put(id, delayed.bytes)],
    [branch(records, [exists(due, key), exists(jobs, id)], postponed)],
  )
}
