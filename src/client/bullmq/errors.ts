/**
 * The errors of BullMQ's contract. Applications match their messages, so the installed BullMQ words them. That relies on
 * its internals: if it cannot be loaded, or a version has changed them, the errors keep their codes and get Skein's wording.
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
  readonly RedisQueueBackend: {
    readonly prototype: { finishedErrors(details: Details & { code: number }): unknown; readonly obliterate?: unknown }
  }
}
type Scripts = Readonly<Record<string, { readonly content?: unknown } | undefined>>

export type LoadBullmq = (path: '' | '/dist/cjs/scripts') => unknown

export class Wording {
  readonly #load: LoadBullmq

  constructor(load: LoadBullmq) {
    this.#load = load
  }

  error(problem: keyof typeof PROBLEMS, details: Details): JobError {
    const [code, ownWords] = PROBLEMS[problem]
    try {
      const error = (this.#load('') as Exports).RedisQueueBackend.prototype.finishedErrors({ ...details, code })
      if (error instanceof Error && 'code' in error && error.code === code) return error as JobError
    } catch {
      // Skein's wording follows.
    }
    // BullMQ's worker does not retry after an error with this name.
    const name = problem === 'failedChildren' ? 'UnrecoverableError' : 'Error'
    return Object.assign(new Error(`${details.command}: the job ${details.jobId ?? ''} ${ownWords}`), { code, name })
  }

  /** The `failedReason` of a job that has exceeded `maxStalledCount`. */
  stalledTooOften(): string {
    const [, reason] = /= "([\w ]+ stalled [\w ]+)"$/m.exec(this.#script('moveStalledJobsToWait')) ?? []
    return reason ?? 'the job stalled more often than maxStalledCount allows'
  }

  /** The `failedReason` of a parent that fails with its child. */
  childFailed(childKey: string): string {
    const [, before, after] = /= "(child[\w ]*)" \.\. \w+ \.\. "([\w ]*)"$/m.exec(this.#script('moveToFinished')) ?? []
    return before === undefined ? `its child ${childKey} has failed` : `${before}${childKey}${after}`
  }

  /** Dashboards recognise the first of these, and offer to force. */
  cannotObliterate(cause: 'active' | 'paused'): string | undefined {
    const { RedisQueueBackend: backend } = (this.#load('') ?? {}) as Partial<Exports>
    const messages = [...String(backend?.prototype.obliterate).matchAll(/new Error\(['"]([\w -]+)['"]\)/g)]
    return messages.map(([, message]) => message).find((message) => message?.includes(cause))
  }

  /** BullMQ has the reasons of failed jobs only as literals in its Redis scripts. Only a whole assignment counts. */
  #script(name: string): string {
    const content = (this.#load('/dist/cjs/scripts') as Scripts | undefined)?.[name]?.content
    return typeof content === 'string' ? content : ''
  }
}

export function unsupported(what: string, hint: string): never {
  refuse('unimplemented', `BullMQ on Skein does not support ${what}`, hint)
}
