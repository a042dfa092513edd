/**
 * The worker's half of `afterActive`. The latest value waits in `later/ID` while its predecessor is active, and no
 * version promotes it as long as `jobs/ID` exists. It has no metadata of its own until the predecessor has ended.
 */
import { isGeneratedId } from '../../../protocol/wire/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import { metadataOf, type Claim } from '../claims.ts'
import { delayOperations } from '../delayed-jobs.ts'
import { inherited, type JobMetadata } from '../job-metadata.ts'
import type { Session } from '../session.ts'

type Host = Pick<Session, 'client' | 'records' | 'world'>

/** Runs `otherwise`, unless a later value waits, which then gets the job's options. */
function unlessSuperseded(
  { client, records, world }: Host,
  claim: Claim,
  otherwise: readonly Operation<unknown>[],
): Operation<unknown> {
  const { key: id } = claim.job
  const metadata = inherited(metadataOf(claim), claim.about?.version ?? 0, Math.round(world.clock.wallMs()))
  return client
    .txn()
    .if(records.later.when(id).exists())
    .do(records.about.op.put(id, metadata))
    .else(...otherwise)
    .nested()
}

/** Delays a claimed job for another attempt. A later value takes the place of that attempt. */
export function delayUnlessSuperseded(
  host: Host,
  claim: Claim,
  metadata: JobMetadata,
  atMs: number,
): readonly Operation<unknown>[] {
  const { key: id, bytes } = claim.job
  const delay = [host.records.about.op.put(id, metadata), ...delayOperations(host.records, id, bytes, atMs)]
  return isGeneratedId(id) || claim.batch !== undefined ? delay : [unlessSuperseded(host, claim, delay)]
}

/** Runs `operations`, which reuse the id of a job that has ended, unless a later value of `afterActive` has it. */
export function unlessDebounced(
  host: Host,
  claim: Claim,
  operations: readonly Operation<unknown>[],
): readonly Operation<unknown>[] {
  return claim.about?.value.afterActive === true ? [unlessSuperseded(host, claim, operations)] : operations
}

/** Removes the metadata of a job that has ended. */
export function removeMetadata(host: Host, claim: Claim): Operation<unknown> {
  const removal = host.records.about.op.delete(claim.job.key)
  return unlessDebounced(host, claim, [removal])[0] ?? removal
}
