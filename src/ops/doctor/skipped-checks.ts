/** Records the checks of `skein doctor` that got no evidence, so that they do not count as passed. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Finding } from '../health/index.ts'

/** Returns a handler for `catch`. `subject` is what the request would have examined. */
export type Skip = (subject: string) => (error: unknown) => undefined

/** There is nothing to examine: the server is etcd, or the space or bucket was deleted meanwhile. */
const ABSENT: ReadonlySet<string> = new Set(['unimplemented', 'space-unknown', 'not-found'])
const DENIED: ReadonlySet<string> = new Set(['permission-denied', 'authentication-failed'])
const MAX_EVIDENCE = 10

export class SkippedChecks {
  /** What this user may not examine. That is no fault of the cluster: a space may have users of its own. */
  readonly denied: Set<string> = new Set()
  /** What was too large to examine whole, or had no index. That is no fault either. */
  readonly unfinished: string[] = []
  readonly #failed = new Map<string, string>()

  readonly skip: Skip = (subject) => (error) => {
    if (!(error instanceof SkeinError)) throw error
    if (DENIED.has(error.code)) this.denied.add(subject)
    else if (!ABSENT.has(error.code)) this.#failed.set(subject, error.message)
    return undefined
  }

  findings(): readonly Finding[] {
    if (this.#failed.size === 0) return []
    return [
      {
        code: 'checks-skipped',
        severity: 'warning',
        what: 'Some checks got no response, so they may have missed a problem.',
        evidence: Array.from(this.#failed, ([subject, reason]) => `${subject}: ${reason}`).slice(0, MAX_EVIDENCE),
        fix: 'Retry. If it persists, remove the cause that the error names.',
      },
    ]
  }
}
