/** The transitions of dead jobs and retained records. `../reused-ids.ts` says how they relate to a later job. */
import { PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import type { Entry } from '../../keys/entry.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import { revived, type DeadJobMetadata } from '../job-metadata.ts'
import { keyIn, type Records } from '../key-layout.ts'
import { childPrefix } from '../steps/format.ts'
import { branch, missing, removeJob, type JobTransition, type Writes } from './transition.ts'

export const RETAINED = ['results', 'done'] as const

/** A dead job waits again, with fresh attempts. The guards fail if its id is in use. */
export function revive(
  { jobs, later, about, dead, why }: Records,
  job: Entry<Uint8Array>,
  reason: DeadJobMetadata | undefined,
  value: Uint8Array,
): JobTransition {
  const { key: id } = job
  return {
    guards: [dead.when(id).unchangedSince(job), missing(jobs, id), missing(later, id)],
    writes: [dead.op.delete(id), why.op.delete(id), jobs.op.put(id, value), about.op.put(id, revived(reason))],
  }
}

/** Its result is whether there was such a job. */
export function removeDead(records: Records, id: string, owned?: Writes): Operation<boolean> {
  return {
    ...branch(records, [], removeJob(records, id, ['dead', 'why'], owned)),
    read: (response) => expected(expected(response, 'txn').txn.responses[0], 'deleteRange').deleteRange.deleted > 0,
  }
}

/** The metadata moves as bytes: it may have fields of a newer client, or be damaged. */
export function renameDead(
  { all, dead, why }: Records,
  job: Entry<Uint8Array>,
  reason: Uint8Array | undefined,
  renamed: string,
): JobTransition {
  const { key: id } = job
  const moves = [dead.op.delete(id), why.op.delete(id), dead.op.put(renamed, job.bytes)]
  return {
    guards: [dead.when(id).unchangedSince(job), missing(dead, renamed)],
    writes: reason === undefined ? moves : [...moves, all.op.put(`why/${renamed}`, reason)],
  }
}

/** Marks a dead job, if it still has this mod revision, as not the latest with its id. */
export function supersedeDead({ space, dead }: Records, id: string, modRevision: number): JobTransition {
  const put = { ...PUT_DEFAULTS, key: keyIn(dead, id), ignoreValue: true }
  return {
    guards: [dead.when(id).modRevision.equals(modRevision)],
    writes: [{ space, request: { type: 'put', put }, read: () => undefined }],
  }
}

export function dropRetained(records: Records, section: (typeof RETAINED)[number], id: string): Operation<unknown> {
  return records[section].op.delete(id)
}

/** Deletes the results that a run's children have in this queue. */
export function dropChildResults({ results }: Records, run: string): Operation<unknown> {
  return results.op.deleteRange({ prefix: childPrefix(run) })
}

/** Spares the records of a job that has completed since `revision`. */
export function dropRetainedBefore(records: Records, id: string, revision: number): Operation<unknown> {
  const drops = RETAINED.map((section) =>
    branch(records, [records[section].when(id).modRevision.lessThan(revision)], [dropRetained(records, section, id)]),
  )
  return branch(records, [], drops)
}
