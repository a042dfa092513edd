/** Runs a transaction function whose commit is a checkpoint, and tells the function's errors from the store's. */
import { invariant, SkeinError } from '../../../platform/base/index.ts'
import type { Proposal } from '../../keys/transact/store.ts'
import { transact } from '../../keys/transact/transact.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import { hasCode } from '../session.ts'
import type { Execution } from './execution.ts'
import { Withheld, type StepCommit } from './journal.ts'

/** After this many timeouts, between which the store has answered, the function itself is taken to hang. */
const MAX_TIMEOUTS = 3

export type Transacted<V> =
  | { readonly type: 'committed'; readonly written: StepCommit; readonly result: V }
  | { readonly type: 'declined'; readonly proposal: Proposal<unknown> }
  | { readonly type: 'threw'; readonly error: unknown }

/** Carries an outcome without a commit out of the retry loop. */
class Exit extends Error {
  readonly outcome: Transacted<never>

  constructor(outcome: Transacted<never>) {
    super()
    this.outcome = outcome
  }
}

/** `commit` resolves with undefined after a conflict. No contention fails the step, which would repeat its body. */
export async function transactStep<V>(
  { attempt, journal, signal }: Execution,
  body: TransactionFunction<V>,
  commit: (proposal: Proposal<V>) => Promise<StepCommit | 'declined' | undefined>,
): Promise<Transacted<V>> {
  let written: StepCommit | undefined
  let isCommitting = false
  const guarded: TransactionFunction<V> = async (tx) => {
    try {
      return await body(tx)
    } catch (error) {
      throw new Exit({ type: 'threw', error })
    }
  }
  const commitOrExit = async (proposal: Proposal<V>): Promise<number | undefined> => {
    if (signal.aborted) throw new Withheld()
    isCommitting = true
    const outcome = await commit(proposal)
    isCommitting = false
    if (outcome === 'declined') throw new Exit({ type: 'declined', proposal })
    written = outcome
    return outcome?.revision
  }
  for (let timeouts = 0; ;) {
    journal.checkHeld()
    if (signal.aborted) throw new Withheld()
    try {
      const result = await transact(attempt.session.transactions, guarded, undefined, commitOrExit)
      invariant(written !== undefined, 'step-transaction-has-a-checkpoint')
      return { type: 'committed', written, result }
    } catch (error) {
      if (error instanceof Exit) return error.outcome
      // Nothing was written, and the function may react, as to an error of its own.
      if (hasCode(error, 'unique-violation')) return { type: 'threw', error }
      const mayPass = error instanceof SkeinError && (error.retryable || error.code === 'contended')
      if (!mayPass || isCommitting) throw error
      if (hasCode(error, 'timed-out') && ++timeouts === MAX_TIMEOUTS) return { type: 'threw', error }
      await journal.awaitStore()
    }
  }
}
