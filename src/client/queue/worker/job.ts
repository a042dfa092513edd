/** The `Job` that an application gets for an attempt. */
import { text, type OptionNames } from '../../../platform/base/index.ts'
import { checkedCodec, codecs, decodeValue, encodeValue, type Codec } from '../../codec.ts'
import { checkOperations, type Operation } from '../../keys/transaction.ts'
import { checkTypes } from '../../rpc/index.ts'
import { warnUnknownOptions } from '../../unknown-options.ts'
import { attemptOf } from '../claims.ts'
import { checkDelay } from '../producer/push.ts'
import type { Job } from '../types.ts'
import type { AttemptDriver } from './attempt-driver.ts'
import { misplacedOperationIn } from './handler-result.ts'

type RequeueOptions = NonNullable<Parameters<Job<unknown>['requeue']>[0]>
const REQUEUE: OptionNames<RequeueOptions> = { delayMs: true }

export function jobOf<T>(attempt: AttemptDriver, codec: Codec<T>): Job<T> {
  const { claim, session } = attempt
  const { job, held } = claim
  let decoded: { readonly value: T } | undefined
  return {
    id: job.key,
    token: claim.token,
    attempt: attemptOf(claim),
    group: claim.about?.value.group,
    held,
    complete: async (...operations) => complete(attempt, undefined, operations),
    completeWith: async (result, ...operations) => complete(attempt, result, operations),
    requeue: async (options = {}) => requeue(attempt, 'job.requeue', options),
    giveBack: async (options = {}) => requeue(attempt, 'job.giveBack', options),
    fail: async (error) => attempt.call({ type: 'fail', error }),
    async progress(progress) {
      const json = checkedCodec('progress', codecs.json(), session.warnSparingly)
      await attempt.reportProgress(
        progress === undefined ? undefined : text(encodeValue(json, held.compare.key, progress)),
      )
    },
    // Getters come last: V8 adds each property after one through a slow path.
    get value() {
      decoded ??= { value: decodeValue(codec, job.keyBytes, job.modRevision, job.bytes) }
      return decoded.value
    },
    get signal() {
      return attempt.signal()
    },
  }
}

async function complete(
  attempt: AttemptDriver,
  result: unknown,
  operations: readonly Operation<unknown>[],
): Promise<void> {
  checkOperations(operations)
  const misplaced = misplacedOperationIn([result], () => attempt.notify({ type: 'operations-dropped' }))
  if (misplaced !== undefined) throw misplaced
  await attempt.call({ type: 'complete', operations, result })
}

async function requeue(attempt: AttemptDriver, method: string, options: RequeueOptions): Promise<void> {
  const { warnSparingly, world } = attempt.session
  const { delayMs } = options
  warnUnknownOptions(warnSparingly, method, options, REQUEUE)
  checkTypes({ delayMs })
  checkDelay(delayMs)
  await attempt.call({ type: 'requeue', ...(delayMs !== undefined && { atMs: world.clock.wallMs() + delayMs }) })
}
