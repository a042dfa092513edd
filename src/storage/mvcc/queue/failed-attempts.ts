/** Recognises the writes by which a worker records a failed attempt of a job or a step (client/queue/job-metadata.ts, steps/format.ts). */
import { latin1, utf8 } from '../../../platform/base/index.ts'
import { jsonObjectIn } from '../../../protocol/wire/index.ts'
import { isTombstone, storedValue } from '../version-encoding.ts'
import type { WrittenChange } from '../write.ts'

const STEPS = utf8('/steps/')
const STEP_KEY = /^(.+?)\/steps\/[0-9a-f]{32}\//s
/** A larger record is large by its result, and not worth parsing. */
const MAX_RECORD_BYTES = 65_536

function fieldsIn(stored: Uint8Array | undefined): Readonly<Record<string, unknown>> {
  if (stored === undefined || isTombstone(stored) || stored.length > MAX_RECORD_BYTES) return {}
  return jsonObjectIn(storedValue(stored)) ?? {}
}

/** Whether this change of `about/ID` records a new failure. A requeued job keeps its earlier one. */
export function recordsFailure({ stored, before }: WrittenChange): boolean {
  const { error, failedMs, writes } = fieldsIn(stored)
  if (typeof error !== 'string') return false
  const earlier = fieldsIn(before)
  if (failedMs !== undefined) return failedMs !== earlier['failedMs']
  // BullMQ's failures have no time. An attempt that does not count adds two to `writes`.
  return writes === Number(earlier['writes'] ?? -1) + 1
}

/** A quick test, which spares other puts the conversion of their key to text. */
export function mayBeStep({ key, stored }: WrittenChange): boolean {
  for (let at = 1; at + STEPS.length < key.length; at++) {
    let matched = 0
    while (matched < STEPS.length && key[at + matched] === STEPS[matched]) matched++
    if (matched === STEPS.length) return !isTombstone(stored)
  }
  return false
}

/** The Latin-1 name of the queue, if this change records a step's failed attempt. */
export function queueOfFailedStep({ key, stored, before }: WrittenChange): string | undefined {
  const [, queue] = STEP_KEY.exec(latin1(key)) ?? []
  return queue !== undefined && failedAttemptsIn(stored) > failedAttemptsIn(before) ? queue : undefined
}

function failedAttemptsIn(stored: Uint8Array | undefined): number {
  const { failedAttempts, state, order } = fieldsIn(stored)
  if (typeof failedAttempts !== 'number') return 0
  // Unless the handler catches a step's last failure, that counts as the job's.
  return state === 'failed' && order === undefined ? failedAttempts - 1 : failedAttempts
}
