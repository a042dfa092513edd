/** Tells the application what went wrong in an attempt: through `onError`, or else as rate-limited process warnings. */
import { failure, messageOf, SkeinError } from '../../../platform/base/index.ts'
import { attemptOf, lost, type Claim } from '../claims.ts'
import { describeThrown } from '../job-failure.ts'
import type { Session } from '../session.ts'
import type { AttemptNotice } from './attempt.ts'

/** The error that `onError` gets with the job's id, if any. It is boxed, because a handler may throw undefined. */
export function errorOf({ job }: Claim, notice: AttemptNotice): { readonly error: unknown } | undefined {
  switch (notice.type) {
    case 'failed':
    case 'step-retried':
    case 'threw-late':
      return notice
    case 'failure-unrecorded':
      return { error: notice.rejection }
    case 'lost':
      return { error: lost(job.key) }
    case 'operations-dropped': {
      const message = `the operations that the handler of ${job.key} returned were not committed: it had already called complete, fail, requeue or continue, or they were in a promise inside its result`
      const hint = 'Pass them to job.complete, or commit them first in a transaction with the condition job.held.'
      return { error: new SkeinError({ ...failure('invalid-request', message), hint }) }
    }
    case 'failure-recorded':
    case 'completion-delayed':
      return undefined
    default:
      return notice satisfies never
  }
}

export function warnOf({ warnings }: Session, claim: Claim, notice: AttemptNotice): void {
  if (notice.type === 'lost' || notice.type === 'operations-dropped')
    return warnings.dropped.report(new Error(messageOf(errorOf(claim, notice)?.error)))
  if (notice.type === 'step-retried') {
    const { error } = describeThrown(notice.error)
    return warnings.failed.report(new Error(`${claim.job.key}: ${error}. Its step ${notice.step} will be retried.`))
  }
  if (notice.type !== 'failure-recorded' && notice.type !== 'failure-unrecorded' && notice.type !== 'threw-late')
    return undefined
  const { error, cause } = describeThrown(notice.error)
  const summary = `${claim.job.key}: ${error}${cause === undefined ? '' : ` (${cause})`}`
  if (notice.type === 'threw-late')
    return warnings.failed.report(new Error(`${summary}. The attempt had already ended, so this is not recorded.`))
  if (notice.type === 'failure-recorded' && notice.isDead) return warnings.dead.report(new Error(summary))
  const next =
    notice.type === 'failure-recorded'
      ? 'It will be retried, and `skein queue show` has the stack.'
      : `That is not recorded yet: ${messageOf(notice.rejection)}`
  return warnings.failed.report(new Error(`${summary}. This was attempt ${attemptOf(claim)}. ${next}`))
}
