/** Returns a claimed job to its queue without counting an attempt. */
import { metadataOf, pushTimeField, type Claim } from '../claims.ts'
import { delayedUntil, requeued } from '../job-metadata.ts'
import { isKeyTooLong } from '../key-layout.ts'
import { commitFenced, hasCode, type Session } from '../session.ts'
import { releaseClaim, retryAt } from '../state/claimed.ts'
import type { Requeue } from '../worker/attempt.ts'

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
      : retryAt(records, claim, metadata, atMs, world.clock.wallMs())
  try {
    await commitFenced(session, claim, operations)
  } catch (error) {
    if (!hasCode(error, 'quota-exceeded') && !isKeyTooLong(error)) throw error
    // The claim stands in for a delay that cannot be stored. A full store accepts only its deletion afterwards, which
    // leaves the attempt counted.
    if (atMs !== undefined && atMs > world.clock.wallMs()) throw error
    await commitFenced(session, claim, releaseClaim(records, id))
  }
  session.onJobFreed()
}
