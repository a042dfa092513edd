/** The two retry policies, and the limits of a retry loop. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, SkeinError, type FailureCode } from '../../platform/base/index.ts'
import { retry, type RetryOptions } from './retry.ts'
import { CLOSED } from '../rpc/index.ts'

const errorOf = (code: FailureCode): SkeinError => new SkeinError(failure(code, code))

/** Throws `errors` in turn, and then resolves with the number of the attempt. */
async function outcomeOf(errors: readonly Error[], options: Omit<RetryOptions, 'pause'>): Promise<unknown> {
  const call = async (attempt: number): Promise<number> => {
    const error = errors[attempt - 1]
    if (error !== undefined) throw error
    return attempt
  }
  return retry(call, { ...options, pause: async () => undefined }).catch((error: unknown) => error)
}

test('only an idempotent call is retried after an unknown outcome', async () => {
  const errors = [errorOf('no-leader'), errorOf('outcome-unknown'), errorOf('timed-out')]
  assert.equal(await outcomeOf(errors, { policy: 'not-applied' }), errors[1])
  assert.equal(await outcomeOf(errors, { policy: 'idempotent' }), 4)
})

test('no policy retries a rejection, a closed client or a bug', async () => {
  for (const error of [errorOf('permission-denied'), new SkeinError(CLOSED), new TypeError('a bug')])
    assert.equal(await outcomeOf([error], { policy: 'idempotent' }), error)
})

test('a caller that gives up gets the last error', async () => {
  const errors = [errorOf('no-leader'), errorOf('unreachable'), errorOf('no-leader')]
  assert.equal(await outcomeOf(errors, { policy: 'not-applied', givesUp: (failures) => failures === 2 }), errors[1])
})
