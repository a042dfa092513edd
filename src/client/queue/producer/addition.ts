/** Adds a job with keys of its own. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { ClientEnvironment } from '../../wait-scope.ts'
import { delayOperations } from '../delayed-jobs.ts'
import { checkGroupedId, explainRefusal } from '../groups.ts'
import { isUnclaimable, isWidePlace, type Records } from '../key-layout.ts'
import { explainLackOfOrder, packedOperation, type Batching } from '../packed.ts'
import {
  metadataOfPush,
  needsMetadata,
  startOf,
  type PushOptions,
  type PushOutcome,
  type PushTimes,
} from './push-options.ts'
import type { NewJob } from './replace.ts'

export type PushHost = Pick<ClientEnvironment, 'clock' | 'random'> & {
  readonly client: StoreCalls
  readonly records: Records
  readonly batching: Batching
}

/** The operation that adds a job. It is a no-op if a caller-chosen id is in use. */
export function addition(host: PushHost, id: string, value: Uint8Array, options: PushTimes): Operation<PushOutcome> {
  const { client, records, clock } = host
  const { jobs, later, about } = records
  const nowMs = clock.wallMs()
  const atMs = startOf(options, nowMs)
  const isUsual = !needsMetadata(options)
  if (isUsual && options.id === undefined) return { ...jobs.op.put(id, value), read: () => ({ id, isNew: true }) }
  const { metadata, before } = newJobOf(records, id, options, nowMs)
  const added =
    atMs !== undefined && atMs > nowMs ? delayOperations(records, id, value, atMs) : [jobs.op.put(id, value)]
  // Servers with automatic packing do not count a packed job as missing.
  const isNew = options.id === undefined ? [] : [jobs.when(id).missing(), later.when(id).missing()]
  const { read, ...nested } = client
    .txn()
    .if(...isNew)
    // The metadata goes first, so that the servers index the job once, in its final place.
    .do(...before, ...(isUsual ? [] : [about.op.put(id, metadata)]), ...added)
    .nested()
  return { ...nested, read: (response) => ({ id, isNew: read(response).succeeded }) }
}

export function newJobOf(records: Records, id: string, options: PushTimes, nowMs: number): NewJob {
  const { group, keepResult } = options
  if (options.id !== undefined) checkClaimable(records, id)
  if (group !== undefined) checkGroupedId(records, id, group)
  const metadata = metadataOfPush(id, options, nowMs)
  const { priority } = metadata
  // Older servers would ignore the group or the priority. They reject this operation instead.
  const guard =
    (group ?? priority) === undefined ? [] : [packedOperation(records, group === undefined ? 'check' : 'control')]
  if (isWidePlace(options)) guard.push(packedOperation(records, 'index'))
  const stale = keepResult === undefined || options.id === undefined ? [] : [records.results.op.delete(id)]
  return { metadata, before: [...guard, ...stale] }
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

/** Names the option for which the servers have rejected a push. Returns other errors as they are. */
export function explainRejection(records: Records, options: readonly PushOptions[], error: unknown): unknown {
  if (options.some(isWidePlace))
    return explainLackOfOrder(records, 'a priority beyond ±9, or a push to the front', error)
  return options.some(({ group }) => group !== undefined) ? explainRefusal(records, error) : error
}
