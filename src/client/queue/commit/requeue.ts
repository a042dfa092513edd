/** Returns a claimed job to its queue without counting an attempt. */
import type { Operation } from '../../keys/transaction.ts'
import { metadataOf, pushTimeField, type Claim } from '../claims.ts'
import { delayedUntil, requeued, type JobMetadata } from '../job-metadata.ts'
import { isKeyTooLong, type Records } from '../key-layout.ts'
import { commitFenced, hasCode, type Session } from '../session.ts'
import type { Requeue } from '../worker/attempt.ts'
import { delayUnlessSuperseded } from './superseded.ts'

/** Deletes a claim. `metadata` is what to write, so that the attempt does not count. */
export function releaseClaim(
  { claims, about }: Records,
  id: string,
  metadata: JobMetadata | undefined,
): readonly Operation<unknown>[] {
  return [claims.op.delete(id), ...(metadata === undefined ? [] : [about.op.put(id, metadata)])]
}

/** Does nothing if the claim is lost. */
export async function writeRequeue(session: Session, claim: Claim, { atMs, interruptions }: Requeue): Promise<void> {
  const { records, world } = session
  const { key: id } = claim.job
  const known = metadataOf(claim)
  const changed = {
    ...(atMs === undefined ? known : delayedUntil(known, atMs)),
    ...pushTimeField(claim),
    ...(interruptions !== undefined && { interruptions }),
  }
  const staysPlain = (claim.about ?? atMs ?? interruptions) === undefined
  const metadata = requeued(changed, claim.about)
  const operations =
    atMs === undefined
      ? releaseClaim(records, id, staysPlain ? undefined : metadata)
      : [
          records.jobs.op.delete(id),
          records.claims.op.delete(id),
          ...delayUnlessSuperseded(session, claim, metadata, atMs),
        ]
  try {
    await commitFenced(session, claim, operations)
  } catch (error) {
    if (!hasCode(error, 'quota-exceeded') && !isKeyTooLong(error)) throw error
    // The claim stands in for a delay that cannot be stored. A full store accepts only its deletion afterwards, which
    // leaves the attempt counted.
    if (atMs !== undefined && atMs > world.clock.wallMs()) throw error
    await commitFenced(session, claim, [records.claims.op.delete(id)])
  }
  session.onJobFreed()
}
