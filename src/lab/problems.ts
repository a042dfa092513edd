/** Formats the problems found in a run. Each is one line: `<check name>: <description>`. */
import { InvariantViolation, messageOf, SkeinError } from '../platform/base/index.ts'
import type { Finding, Simulation } from './sim/simulation.ts'

const CHECK = /^([a-z]+(?:[ -][a-z0-9]+)*): /

/** Extracts the check's name from a problem. It groups failures. */
export function checkOf(problem: string): string {
  return CHECK.exec(problem)?.[1] ?? 'unnamed'
}

/** Names the workload or operator that found a problem, as in `sum: [bank] …`. */
export function inPart(part: string, problem: string): string {
  const check = CHECK.exec(problem)?.[0] ?? ''
  return `${check}[${part}] ${problem.slice(check.length)}`
}

/** The problem as a workload has worded it, before `inPart`. */
export const withoutPart = (problem: string): string => problem.replace(/\[[\w-]+\] /, '')

/** The check and, in `mixed`, the workload or operator that found a problem. A shrunk case must keep both. */
export function causeOf(problem: string): string {
  const part = /^[^:]*: (\[[a-z-]+\]) /.exec(problem)?.[1]
  return part === undefined ? checkOf(problem) : `${checkOf(problem)} ${part}`
}

/** Assertions that fail when the WAL or the engine's store cannot be written or read back. */
const DISK_FAILURE_INVARIANTS = /^(?:log-[a-z]+-failed|committed-entry-readable|log-follows-state|engine-commits)$/

/** Whether a server crashed because its disk failed. That is required fail-stop behaviour, not a bug. */
export function isOwed({ violation, hadDiskFailure }: Finding): boolean {
  return hadDiskFailure && DISK_FAILURE_INVARIANTS.test(violation.invariant)
}

/** Reports each process that crashed unexpectedly, with the assertion that failed. */
export function unexpectedCrashes({ findings }: Pick<Simulation, 'findings'>): readonly string[] {
  return findings
    .filter((finding) => !isOwed(finding))
    .map(
      ({ process, atMs, violation }) =>
        `invariant ${violation.invariant}: ${process} failed at ${atMs} ms: ${violation.message}`,
    )
}

/** Reports a scenario that threw or hung. */
export function describeAbortedRun(error: unknown): string {
  const why = error instanceof InvariantViolation ? error.detail : messageOf(error)
  // Any other error is a failed assertion or a checker's crash, which may hide a loss of data.
  const isStuck =
    error instanceof InvariantViolation ? error.invariant === 'scenario-stuck' : error instanceof SkeinError
  return `${isStuck ? 'completes' : 'throws'}: the scenario did not complete: ${why}`
}
