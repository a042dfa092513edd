/**
 * Records a job's failure, retrying until the store accepts it (after an election or a full store, say). The claim's
 * lease is kept alive for other jobs, so without retries the job would stay claimed until the client exits.
 */
import type { Hold, Session } from './session.ts'
import { fail } from './hold.ts'
import { pauseAfter } from './session.ts'

export type Hearing = {
  /** Called once the failure is recorded. */
  readonly ended: (isDead: boolean) => void
  /** Called if the first attempt to record the failure fails, including when the claim was lost. */
  readonly refused?: (why: unknown) => void
}

/** Workers continue while at most this many failures are unrecorded, since completing jobs frees a full store. */
const MOST_UNWRITTEN = 100

/** Resolves once the worker may continue, which can be before the failure is recorded. */
export async function failSurely(session: Session, hold: Hold, error: unknown, hearing: Hearing): Promise<void> {
  try {
    return hearing.ended(await fail(session, hold, error))
  } catch (why) {
    hearing.refused?.(why)
  }
  session.unwritten++
  const written = tryAgain(session, hold, error, hearing).finally(() => session.unwritten--)
  if (session.unwritten > MOST_UNWRITTEN) await written
}

async function tryAgain(session: Session, hold: Hold, error: unknown, { ended }: Hearing): Promise<void> {
  for (let failures = 0; ; failures++) {
    if (hold.isOver()) return
    await pauseAfter(session.world, failures)
    if (hold.isOver()) return
    const isDead = await fail(session, hold, error).catch(() => undefined)
    if (isDead !== undefined) return ended(isDead)
  }
}
