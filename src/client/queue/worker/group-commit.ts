/**
 * Group commit for jobs that cannot be prefetched. Each would cost a transaction of its own, so the jobs that one worker
 * finishes at about the same time share one, which also claims their successors.
 */
import type { Clock, Timer } from '../../../platform/world/index.ts'
import type { FinishedJob } from './claimed-job.ts'
import type { ClaimedJob, Session } from './session.ts'

/** Completes jobs, and resolves with at most as many newly claimed ones. */
type Commit = (session: Session, jobs: readonly FinishedJob[]) => Promise<readonly ClaimedJob[]>

/** Completes a job, and resolves with its successor if one was claimed. */
export type GroupCommit = (session: Session, job: FinishedJob) => Promise<ClaimedJob | undefined>

type Pending = {
  readonly job: FinishedJob
  readonly resolve: (next: ClaimedJob | undefined) => void
  readonly reject: (error: unknown) => void
}

/** How long a finished job waits for others. */
const LINGER_MS = 1

/** Commits at once when `maxJobs` have finished, so a worker with a concurrency of 1 never waits. */
export function createGroupCommit(clock: Pick<Clock, 'setTimer'>, maxJobs: number, commit: Commit): GroupCommit {
  let open: { readonly session: Session; readonly pending: Pending[]; readonly timer: Timer } | undefined

  const flush = (): void => {
    if (open === undefined) return
    const { session, pending, timer } = open
    open = undefined
    timer.cancel()
    const jobs = pending.map(({ job }) => job)
    commit(session, jobs).then(
      (claimed) => pending.forEach(({ resolve }, i) => resolve(claimed[i])),
      (error: unknown) => pending.forEach(({ reject }) => reject(error)),
    )
  }

  return async (session, job) =>
    new Promise((resolve, reject) => {
      if (open?.session !== session) flush()
      open ??= { session, pending: [], timer: clock.setTimer(LINGER_MS, flush) }
      if (open.pending.push({ job, resolve, reject }) >= maxJobs) flush()
    })
}
