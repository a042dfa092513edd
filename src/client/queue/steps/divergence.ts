/**
 * Finds a replay that has diverged from its stored steps, before it has an effect. A call without a record may be new or
 * renamed, and the handler awaits it before it shows which. So where the job has been before, the code must say (STEP-65).
 */
import { failure, refuse, SkeinError } from '../../../platform/base/index.ts'
import { checkBoolean } from '../producer/push-options.ts'
import { pause } from '../session.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import { checkName } from './arguments.ts'
import { isDecision, type StepKind } from './format.ts'
import { Interruption, type Journal } from './journal.ts'

/** What a call says about the jobs that an earlier release has begun. */
export type CodeChange = { readonly was?: string | undefined; readonly ifPassed?: 'skip' | 'run' | undefined }

export const CHANGE_OPTIONS = ['was', 'ifPassed'] as const

/** How long the call of a stored step may be late, because a parallel branch awaits other I/O. */
const LATE_CALL_MS = 5_000
const POLL_MS = 20

export function checkChange({ was, ifPassed }: CodeChange, skipIfPassed: boolean = false): CodeChange {
  checkBoolean('skipIfPassed', skipIfPassed)
  if (was !== undefined) checkName(was)
  if (ifPassed !== undefined && ifPassed !== 'skip' && ifPassed !== 'run')
    refuse('invalid-request', "ifPassed is 'skip' or 'run'")
  return { was, ifPassed: ifPassed ?? (skipIfPassed ? 'skip' : undefined) }
}

/** Unlike a mistake, it is retried, so that a rollback or a corrected release heals the job. */
export function diverged(problem: string, remedy: string): SkeinError {
  return new SkeinError({ ...failure('precondition-failed', `${problem}. ${remedy}`), hint: remedy })
}

const isWait = (kind: StepKind): boolean => kind === 'sleep' || kind === 'waitFor'

export class Divergence {
  readonly #attempt: AttemptDriver
  readonly #journal: Journal
  /** The unfinished steps of earlier attempts that the handler has not called. */
  readonly #uncalled = new Map<string, StepKind>()

  constructor(attempt: AttemptDriver, journal: Journal) {
    this.#attempt = attempt
    this.#journal = journal
    for (const name of journal.names()) {
      const record = journal.get(name)
      const isUnfinished = record !== undefined && record.order === undefined && record.isReset !== true
      if (isUnfinished && !isDecision(record)) this.#uncalled.set(name, record.kind)
    }
  }

  onCalled(name: string): void {
    this.#uncalled.delete(name)
  }

  /** The uncalled step in whose place a new call stands: one with an outcome, or an unfinished one of its sort. */
  displacedBy(kind: StepKind): string | undefined {
    const next = this.#journal.replay.expectedName()
    return next ?? this.#unfinished().find(([, other]) => isWait(other) === isWait(kind))?.[0]
  }

  /** Resolves once a new call displaces no stored step. */
  async check(name: string, kind: StepKind, signal: AbortSignal): Promise<void> {
    const attempt = this.#attempt
    attempt.pauseTimeLimit()
    for (let waitedMs = 0; waitedMs < LATE_CALL_MS && this.displacedBy(kind) !== undefined; waitedMs += POLL_MS) {
      await pause(attempt.session.world, POLL_MS, signal)
      if (signal.aborted || attempt.owner?.stopping.aborted === true) throw new Interruption()
    }
    attempt.resumeTimeLimit()
    const stored = this.displacedBy(kind)
    if (stored === undefined) return
    const choices = kind === 'map' ? "'run'" : "'skip' or 'run'"
    throw diverged(
      `the handler calls the unknown step ${name} where its job has stored ${stored}, so it was not run`,
      `If it was renamed, pass { was: '${stored}' }. If it is new, or follows a removed step, pass ifPassed: ${choices}.`,
    )
  }

  /** The unfinished steps that count as removed once this new call is stored. One with effects needs the code's word. */
  overtakenBy({ ifPassed }: CodeChange): readonly string[] {
    if (this.#journal.replay.expected() !== undefined) return []
    return this.#unfinished().flatMap(([name, kind]) => (ifPassed !== undefined || isWait(kind) ? name : []))
  }

  #unfinished(): readonly (readonly [name: string, kind: StepKind])[] {
    if (this.#uncalled.size === 0) return []
    for (const { record } of this.#journal.written())
      for (const name of [...(record.interrupted ?? []), ...(record.overtaken ?? [])]) this.#uncalled.delete(name)
    return [...this.#uncalled]
  }
}
