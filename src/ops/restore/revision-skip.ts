/**
 * Where the revisions of a restored space continue. A revision is also a fencing token, a job's id and a watch's
 * position, so none may repeat that the lost store, or an earlier restore of it, has issued since the backup.
 */
import type { Client } from '../../client/index.ts'
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'

/** Protects even if the clock is behind. */
export const MIN_SKIPPED_REVISIONS: number = 1_000_000_000

/** 2025-01-01. Revisions stay below 2^52 for over a century. */
const EPOCH_MS = 1_735_689_600_000
/** Far more than a space can issue. */
const REVISIONS_PER_MS = 1_000

/** Grows faster than any space, so a second restore of one backup begins beyond what the first has reached. */
export const clockRevision = (nowMs: number): number => Math.floor(nowMs - EPOCH_MS) * REVISIONS_PER_MS

/** How many revisions to skip after the backup's `revision`. A `minimum` of 0 keeps the revisions. */
export const revisionsToSkip = (revision: number, minimum: number, nowMs: number): number =>
  minimum === 0 ? 0 : Math.max(minimum, clockRevision(nowMs) - revision)

export const WITHOUT_SKIP = 'add --keep-revisions, and accept that fencing tokens can repeat.'

/** How etcd answers. */
const UNSUPPORTED: readonly string[] = ['unimplemented', 'protocol-error', 'invalid-request']

/** Lets a space that serves clients continue from `revision`, unless it has reached it. Resolves with why it cannot. */
export async function trySkip(space: Client, name: string, revision: number): Promise<Failure | undefined> {
  try {
    await space.maintenance.restore({ type: 'skip', revision })
    return undefined
  } catch (error) {
    if (!(error instanceof SkeinError) || !UNSUPPORTED.includes(error.code)) throw error
    return {
      ...failure('unimplemented', `cannot skip the revisions of ${name}: ${error.message}`),
      hint: `Restore into a new space, or ${WITHOUT_SKIP}`,
    }
  }
}
