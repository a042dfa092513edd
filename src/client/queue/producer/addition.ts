/** Adds a job with keys of its own. */
import { failure, SkeinError, type Warn } from '../../../platform/base/index.ts'
import type { DeadlineHost } from '../../keys/deadline.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import type { ClientEnvironment } from '../../base/wait-scope.ts'
import { checkGroupedId } from '../groups.ts'
import { isUnclaimable, type Records } from '../key-layout.ts'
import { packedOperation, type Batching } from '../packed.ts'
import { branch } from '../state/transition.ts'
import { add, addPlain, type NewJob } from '../state/unclaimed.ts'
import type { PushOutcome, PushTimes } from './push-options.ts'
import { metadataOfPush, needsMetadata, NONCE } from './push-options.ts'

export type PushHost = Pick<ClientEnvironment, 'clock' | 'random'> & {
  readonly client: StoreCalls
  readonly transactions: DeadlineHost
  readonly records: Records
  readonly batching: Batching
  readonly warnSparingly: Warn
}

/** The operation that adds a job. It is a no-op if a caller-chosen id is in use. */
export function addition(host: PushHost, id: string, value: Uint8Array, options: PushTimes): Operation<PushOutcome> {
  const { records, clock } = host
  if (options.id === undefined && !needsMetadata(options))
    return { ...addPlain(records, id, value), read: () => ({ id, isNew: true }) }
  const nowMs = clock.wallMs()
  const { guards, writes } = add(records, newJobOf(host, id, value, options, nowMs), nowMs)
  const { space, request, read } = branch(records, guards, writes)
  return { space, request, read: (response) => ({ id, isNew: read(response) }) }
}

export function newJobOf(
  { records, random }: Pick<PushHost, 'records' | 'random'>,
  id: string,
  value: Uint8Array,
  options: PushTimes,
  nowMs: number,
): NewJob {
  const { group } = options
  if (options.id !== undefined) checkClaimable(records, id)
  if (group !== undefined) checkGroupedId(records, id, group)
  const metadata = metadataOfPush(id, options, nowMs, random)
  const control = group === undefined ? [] : [packedOperation(records, 'control')]
  const hasCustomId = options.id !== undefined
  const hasNonce = hasCustomId && options[NONCE] !== false
  const metadataKey = needsMetadata(options) ? 'required' : hasNonce ? 'optional' : 'none'
  return { id, value, metadata, control, metadataKey, hasCustomId }
}

/** A job that no worker can claim would wait for ever, although its push has succeeded. */
export function checkClaimable(records: Records, id: string): void {
  if (!isUnclaimable(records, id)) return
  const message = 'the id of the job is too long: the key of a worker’s claim on it would exceed the size limit'
  throw new SkeinError({
    ...failure('invalid-request', message),
    hint: 'Use a shorter id, such as a hash of this one.',
  })
}
