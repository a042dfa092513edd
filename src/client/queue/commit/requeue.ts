/** Returns a claimed job to its queue without counting an attempt. */
import type { Operation } from '../../keys/transaction.ts'
import { metadataOf, pushTimeField, type Claim } from '../claims.ts'
import { delayOperations } from '../delayed-jobs.ts'
import { delayedUntil, isKeyTooLong, type JobMetadata, type Records } from '../key-layout.ts'
import { commitFenced, hasCode, type Session } from '../session.ts'
import type { Requeue } from '../worker/attempt.ts'

/** Attempts are counted by the metadata key's version, which the claim and this write each bump. */
export function releaseClaim(
  { claims, about }: Records,
  id: string,
  known: JobMetadata | undefined,
): readonly Operation<unknown>[] {
  const uncounted = known && about.op.put(id, { ...known, writes: known.writes + 2 })
  return [claims.op.delete(id), ...(uncounted === undefined ? [] : [uncounted])]
}

/** Does nothing if the claim is lost. */
export async function writeRequeue(session: Session, claim: Claim, { atMs, interruptions }: Requeue): Promise<void> {
  const { records, world } = session
  const { key: id, bytes } = claim.job
  // If the job has no metadata key, its claim has bumped no version.
  const known = claim.about?.value ?? { ...metadataOf(claim), writes: -1 }
  const changed = {
    ...(atMs === undefined ? known : delayedUntil(known, atMs)),
    ...pushTimeField(claim),
    ...(interruptions !== undefined && { interruptions }),
  }
  const staysPlain = (claim.about ?? atMs ?? interruptions) === undefined
  const release = releaseClaim(records, id, staysPlain ? undefined : changed)
  const operations =
    atMs === undefined
      ? release
      : [records.jobs.op.delete(id), ...release, ...delayOperations(records, id, bytes, atMs)]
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
