/** Returns a claimed job to its queue without counting an attempt. */
import { metadataOf, pushTimeField, type Claim } from '../claims.ts'
import { delayedUntil, requeued } from '../job-metadata.ts'
import { isKeyTooLong } from '../key-layout.ts'
import { commitFenced, hasCode, type Session } from '../session.ts'
import { releaseClaim, retryAt } from '../state/claimed.ts'
import { branch } from '../state/transition.ts'
import type { Requeue } from '../worker/attempt.ts'

/** Does nothing if the claim is lost. */
export async function writeRequeue(
  session: Session,
  claim: Claim,
  { atMs, interruptions, run, guards = [] }: Requeue,
): Promise<void> {
  const { records, world } = session
  const { key: id } = claim.job
  const known = metadataOf(claim)
  const changed = {
    ...(atMs === undefined ? known : delayedUntil(known, atMs)),
    ...pushTimeField(claim),
    ...(interruptions !== undefined && { interruptions }),
    ...run,
    // An ordered group waits for its suspended job. Any other limit counts work.
    ...(run?.suspension && known.slot === true && session.settings.groups?.concurrency !== 1 && { slot: false }),
  }
  const staysPlain = (claim.about ?? atMs ?? interruptions) === undefined
  const metadata = requeued(changed, claim.about)
  const operations =
    atMs === undefined
      ? releaseClaim(records, id, staysPlain ? undefined : metadata)
      : retryAt(records, claim, metadata, atMs, world.clock.wallMs())
  // No `op.wake` reaches an active job, so it stays ready if its event has come since it looked.
  const guarded =
    guards.length === 0
      ? operations
      : [branch(records, guards, operations, releaseClaim(records, id, requeued(known, claim.about)))]
  try {
    await commitFenced(session, claim, guarded)
  } catch (error) {
    if (!hasCode(error, 'quota-exceeded') && !isKeyTooLong(error)) throw error
    // The claim stands in for a delay that cannot be stored. A full store accepts only its deletion afterwards, which
    // leaves the attempt counted.
    if (atMs !== undefined && atMs > world.clock.wallMs()) throw error
    await commitFenced(session, claim, releaseClaim(records, id))
  }
  session.onJobFreed()
}
