/** `job.transact`: a transaction function whose commit is the job's completion. */
import { refuse, unknownOption } from '../../../platform/base/index.ts'
import type { Proposal } from '../../keys/transact/store.ts'
import { isOverLimit, transact } from '../../keys/transact/transact.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { hasCode } from '../session.ts'
import { Withheld } from '../steps/journal.ts'
import { never } from '../steps/losers.ts'
import type { AttemptDriver } from './attempt-driver.ts'
import { misplacedOperationIn } from './handler-result.ts'

const OPTIONS: readonly (keyof CallOptions)[] = ['timeoutMs', 'signal']

export function transactJob<R>(
  attempt: AttemptDriver,
  body: TransactionFunction<R>,
  options: CallOptions | undefined,
): Promise<R> {
  const running = attempt.holding(run(attempt, body, options)).finally(() => {
    if (attempt.awaitTransaction === awaitEnd) attempt.awaitTransaction = undefined
  })
  const isWithheld = running.then(
    () => false,
    () => attempt.run?.callersLoss() !== undefined,
  )
  const outcome = isWithheld.then(async (stops) => (stops ? never() : running))
  const awaitEnd = async (): Promise<unknown> => (await isWithheld) || outcome
  attempt.awaitTransaction ??= awaitEnd
  return outcome
}

async function run<R>(
  attempt: AttemptDriver,
  body: TransactionFunction<R>,
  options: CallOptions | undefined,
): Promise<R> {
  const problem = unknownOption('job.transact', options ?? {}, OPTIONS)
  if (problem !== undefined) refuse('invalid-request', problem)
  try {
    return await transact(attempt.session.transactions, body, options, async (proposal) => commit(attempt, proposal))
  } catch (error) {
    if (isOverLimit(error)) attempt.malformed = error
    throw error
  }
}

/** A rejected call leaves the attempt as it was, so a conflict costs the job nothing. */
async function commit(
  attempt: AttemptDriver,
  { compares, operations, result, limits }: Proposal<unknown>,
): Promise<number | undefined> {
  // Its branch may have lost while the function ran.
  if (attempt.run?.callersLoss() !== undefined) throw new Withheld()
  const misplaced = misplacedOperationIn([result], () => attempt.notify({ type: 'operations-dropped' }))
  if (misplaced !== undefined) throw misplaced
  let revision = 0
  const condition = { compares, limits, onCommitted: (at: number) => void (revision = at) }
  try {
    await attempt.call({ type: 'complete', operations, result, condition })
    return revision
  } catch (error) {
    if (hasCode(error, 'contended')) return undefined
    throw error
  }
}
