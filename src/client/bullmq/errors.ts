/**
 * The errors of BullMQ's contract. Applications match their messages, so the installed BullMQ words them. If it cannot
 * be loaded, they keep their codes and get Skein's wording.
 */
import { refuse } from '../../platform/base/index.ts'

const PROBLEMS = {
  noJob: [-1, 'does not exist'],
  noLock: [-2, 'has no lock'],
  wrongState: [-3, 'is in another state'],
  pendingChildren: [-4, 'still waits for children'],
  noParent: [-5, 'names a parent that does not exist'],
  foreignLock: [-6, 'is locked with another token'],
  otherParent: [-7, 'already has another parent'],
  scheduled: [-8, 'is the next job of a scheduler, so remove the scheduler'],
  failedChildren: [-9, 'has a child that failed'],
  tickTaken: [-10, 'exists already, so the scheduler cannot add it'],
  ticksTaken: [-11, "and the scheduler's following jobs exist already"],
} as const

export type JobError = Error & { readonly code: number }
type Details = {
  readonly command: string
  readonly jobId?: string
  readonly parentKey?: string
  readonly state?: string
}
type Exports = {
  readonly RedisQueueBackend?: {
    readonly prototype: { finishedErrors?(details: Details & { code: number }): JobError }
  }
}
type Scripts = Readonly<Record<string, { readonly content?: string } | undefined>>

export type LoadBullmq = (path: '' | '/dist/cjs/scripts') => unknown

export class Wording {
  readonly #load: LoadBullmq

  constructor(load: LoadBullmq) {
    this.#load = load
  }

  error(problem: keyof typeof PROBLEMS, details: Details): JobError {
    const [code, ownWords] = PROBLEMS[problem]
    const backend = (this.#load('') as Exports | undefined)?.RedisQueueBackend?.prototype
    const error = backend?.finishedErrors?.({ ...details, code })
    if (error !== undefined) return error
    // BullMQ's worker does not retry after an error with this name.
    const name = problem === 'failedChildren' ? 'UnrecoverableError' : 'Error'
    return Object.assign(new Error(`${details.command}: the job ${details.jobId ?? ''} ${ownWords}`), { code, name })
  }

  /** The `failedReason` of a job that has exceeded `maxStalledCount`. */
  stalledTooOften(): string {
    const [, reason] = /"([^"\n]* stalled [^"\n]*)"/.exec(this.#script('moveStalledJobsToWait')) ?? []
    return reason ?? 'the job stalled more often than maxStalledCount allows'
  }

  /** The `failedReason` of a parent that fails with its child. */
  childFailed(childKey: string): string {
    const [, before, after] = /"(child[^"\n]*)" \.\. \w+ \.\. "([^"\n]*)"/.exec(this.#script('moveToFinished')) ?? []
    return before === undefined ? `its child ${childKey} has failed` : `${before}${childKey}${after}`
  }

  /** BullMQ has the reasons above only as literals in its Redis scripts. */
  #script(name: string): string {
    return (this.#load('/dist/cjs/scripts') as Scripts | undefined)?.[name]?.content ?? ''
  }
}

export function unsupported(what: string, hint: string): never {
  refuse('unimplemented', `BullMQ on Skein does not support ${what}`, hint)
}
