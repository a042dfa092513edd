/** Makes a delayed job ready before its time. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { DEFAULT_METADATA, dueKey } from '../key-layout.ts'
import { revisionOf } from '../reused-ids.ts'
import type { Session } from '../session.ts'

const ATTEMPTS = 16

/** Resolves with false if the job is not delayed. */
export async function promoteJob(
  { client, records }: Pick<Session, 'client' | 'records'>,
  id: string,
  options?: CallOptions,
): Promise<boolean> {
  const { jobs, later, due, about } = records
  const reads = [later.op.get(id), about.op.get(id), revisionOf(jobs, id)] as const
  let [delayed, known, readyAt] = (await commitUnconditionally(client, reads, options)).results
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    if (delayed === undefined || readyAt > 0) return false
    // With its start time, the next claim would delay the job again.
    const { atMs, ...metadata } = known?.value ?? DEFAULT_METADATA
    // Attempts are counted by the metadata key's version, so exclude this write from the count.
    const undelayed = known === undefined ? [] : [about.op.put(id, { ...metadata, writes: metadata.writes + 1 })]
    const unindexed = atMs === undefined ? [] : [due.op.delete(dueKey(atMs, id))]
    const outcome = await client
      .txn()
      .if(later.when(id).unchangedSince(delayed), about.when(id).unchangedSince(known), jobs.when(id).missing())
      .do(...undelayed, jobs.op.put(id, delayed.bytes), later.op.delete(id), ...unindexed)
      .else(...reads)
      .commit(options)
    if (outcome.succeeded) return true
    ;[delayed, known, readyAt] = outcome.results
  }
  throw new SkeinError(failure('contended', `the job ${id} changed before each of ${ATTEMPTS} attempts`))
}
