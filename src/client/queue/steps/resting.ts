/**
 * A run stays active through a short backoff or sleep, but is between two steps like a suspended one. Its worker notes that
 * in the header, and takes the note back before it starts anything, so that `cancel` and `replace` can reach it (STEP-50).
 */
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { revisionOf } from '../reused-ids.ts'
import type { ObservedJob } from '../state/unclaimed.ts'
import { ignoreDenial, type RunHost } from './cleanup.ts'
import { runNamedBy } from './format.ts'

/** Adds the guards under which an active job is resting. Only an active run costs a read. */
export async function withRest(
  { client, records }: RunHost,
  job: ObservedJob,
  options?: CallOptions,
): Promise<ObservedJob> {
  const { workflows, claims } = records
  const run = runNamedBy(job.about?.bytes)
  if (job.state.type !== 'active' || run === undefined) return job
  const reads = [workflows.op.get(run), revisionOf(claims, job.id)] as const
  const [header, claimedAt = 0] =
    (await commitUnconditionally(client, reads, options).catch(ignoreDenial))?.results ?? []
  // A note that is older than the claim is that of a lost worker.
  if (header?.value.isResting !== true || header.modRevision < claimedAt) return job
  const resting = [workflows.when(run).unchangedSince(header), claims.when(job.id).modRevision.equals(claimedAt)]
  return { ...job, resting }
}
