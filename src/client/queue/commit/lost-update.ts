/** Warns when a job completes although the optimistic check of its handler's transaction has failed. */
import { COMPARE_RESULT, COMPARE_TARGET } from '../../../protocol/etcd/index.ts'
import type { Compare, RequestOp, ResponseOp } from '../../../protocol/etcd/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { Session } from '../session.ts'

/** `sent` is what the completion has made of the handler's operation `given`. */
export function warningOfLostUpdate(
  { warnSparingly, records }: Session,
  given: Operation<unknown>,
  sent: Operation<unknown>,
): Operation<unknown> {
  if (given.request.type !== 'txn') return sent
  const read: typeof sent.read = (response) => {
    if (hasLostUpdate(given.request, response))
      warnSparingly(
        'operation-dropped',
        `a job of the queue ${records.name} completed without its writes, because a transaction with unchangedSince and no else failed: use job.transact, which retries after a conflict`,
      )
    return sent.read(response)
  }
  return { ...sent, read }
}

const isUnchangedSince = ({ target, result }: Compare): boolean =>
  target === COMPARE_TARGET.mod && result === COMPARE_RESULT.equal

function hasLostUpdate(request: RequestOp, response: ResponseOp | undefined): boolean {
  if (request.type !== 'txn' || response?.type !== 'txn') return false
  const { compare, success, failure } = request.txn
  const { succeeded, responses } = response.txn
  if (!succeeded && failure.length === 0) return compare.some(isUnchangedSince)
  return (succeeded ? success : failure).some((nested, i) => hasLostUpdate(nested, responses[i]))
}
