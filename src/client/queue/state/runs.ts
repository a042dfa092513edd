/** The transitions of a job's steps (`../steps/format.ts`). */
import type { Operation } from '../../keys/transaction.ts'
import type { Claim } from '../claims.ts'
import type { JobMetadata } from '../job-metadata.ts'
import type { Records } from '../key-layout.ts'
import { isRunName, stepKey, type RunHeader, type StepRecord } from '../steps/format.ts'
import { exists, type JobTransition, type Writes } from './transition.ts'

/** Deletes a run's steps and header. A job without a run needs no writes. */
export function removeRun({ steps, workflows }: Records, run: string | undefined): Writes {
  return isRunName(run) ? [steps.op.deleteRange({ prefix: stepKey(run) }), workflows.op.delete(run)] : []
}

/** Deletes a run's steps, and leaves its header as the intent to cancel its descendants. */
export function markCancelled({ steps, workflows }: Records, run: string, header: RunHeader): Writes {
  return [steps.op.deleteRange({ prefix: stepKey(run) }), workflows.op.put(run, { ...header, isCancelled: true })]
}

/** Gives a claimed job its run. The metadata's version counts attempts, so a resend must not write it again. */
export function beginRun(
  { about, workflows }: Records,
  claim: Claim,
  { run, header, metadata }: { readonly run: string; readonly header: RunHeader; readonly metadata: JobMetadata },
): JobTransition {
  const { key: id } = claim.job
  return {
    guards: [claim.held, about.when(id).version.equals(claim.about?.version ?? 0)],
    writes: [about.op.put(id, metadata), workflows.op.put(run, header)],
  }
}

type Checkpoint = {
  readonly run: string
  readonly name: string
  /** The encoded record, and the revision of the one that it replaces. */
  readonly bytes: Uint8Array
  readonly modRevision: number
  /** These are written only if they change. */
  readonly metadata: JobMetadata | undefined
  readonly header: RunHeader | undefined
}

/** Writes a step's record. The guards fail for a resend, for a worker that has lost the job, and for a deleted run. */
export function checkpoint(
  { all, about, steps, workflows }: Records,
  { job, held }: Claim,
  { run, name, bytes, modRevision, metadata, header }: Checkpoint,
): JobTransition {
  const key = stepKey(run, name)
  return {
    guards: [held, exists(workflows, run), steps.when(key).modRevision.equals(modRevision)],
    writes: [
      all.op.put(`steps/${key}`, bytes),
      ...(metadata === undefined ? [] : [about.op.put(job.key, metadata)]),
      ...(header === undefined ? [] : [workflows.op.put(run, header)]),
    ],
  }
}

/** Changes a step of a dead job, which no worker has. */
export const rewriteStep = ({ steps }: Records, run: string, name: string, record: StepRecord): Operation<unknown> =>
  steps.op.put(stepKey(run, name), record)

/** Deletes the results that children with this id prefix have left for their parent. */
export const dropCollectedResults = ({ results }: Records, prefix: string): Operation<unknown> =>
  results.op.deleteRange({ prefix })
