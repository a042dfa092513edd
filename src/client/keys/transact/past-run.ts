/** Asks what a transaction function would have returned at an earlier revision. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { Deadline } from '../deadline.ts'
import { LockHolder } from './key-locks.ts'
import { NO_HINT, ReadSet } from './read-set.ts'
import { Run, type RunOutcome } from './run.ts'
import type { TransactHost } from './transact.ts'
import type { TransactionFunction } from './types.ts'

/** Discards the function's writes. Undefined if the revision cannot be read any more, or the function hangs. */
export async function runInPast<R>(
  host: TransactHost,
  body: TransactionFunction<R>,
  revision: number,
): Promise<RunOutcome<R> | undefined> {
  const deadline = new Deadline(host, undefined)
  const locks = new LockHolder(host.locks, host.world.clock)
  const run = new Run(host.space, new ReadSet(host.store, deadline, NO_HINT, revision), locks)
  const hung = new SkeinError(failure('timed-out', 'the transaction function did not finish before its timeout'))
  try {
    const outcome = await deadline.race(run.call(body), () => hung)
    if (run.reads.outage !== undefined) throw run.reads.outage
    return outcome
  } catch (error) {
    if (error === hung || (error instanceof SkeinError && ['compacted', 'future-revision'].includes(error.code)))
      return undefined
    throw error
  } finally {
    run.end()
    locks.close()
  }
}
