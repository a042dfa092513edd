/** `job.defer`: clean-ups for a stack that is abandoned, and so runs no `finally`. */
import { messageOf } from '../../../platform/base/index.ts'
import { bindContext } from '../../../platform/world/index.ts'
import type { Session } from '../session.ts'
import { checkFunction } from './arguments.ts'
import { isWithin, type Branch } from './scopes.ts'

type Cleanup = { readonly branch: Branch | undefined; readonly run: () => Promise<void> }

export class Deferred {
  readonly #session: Session
  readonly #cleanups = new Set<Cleanup>()
  #isOver = false

  constructor(session: Session) {
    this.#session = session
  }

  /** Returns the function that runs it early. */
  add(given: () => unknown, branch: Branch | undefined): () => Promise<void> {
    checkFunction('job.defer', given)
    const bound = bindContext(this.#session.world.asyncContext, given)
    const run = async (): Promise<void> => {
      if (this.#cleanups.delete(cleanup)) await bound()
    }
    const cleanup = { branch, run }
    this.#cleanups.add(cleanup)
    if (this.#isOver || isWithin(branch, 'ended')) void this.runDue()
    return run
  }

  async runAll(): Promise<void> {
    this.#isOver = true
    return this.runDue()
  }

  /** Runs those of ended branches, latest first. Never rejects. */
  async runDue(): Promise<void> {
    const { warnSparingly, records } = this.#session
    const due = [...this.#cleanups].filter(({ branch }) => this.#isOver || isWithin(branch, 'ended'))
    for (const { run } of due.toReversed())
      await run().catch((error: unknown) =>
        warnSparingly('callback-failed', `a clean-up in the queue ${records.name} has thrown: ${messageOf(error)}`),
      )
  }
}
