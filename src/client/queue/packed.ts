/** Operations on the packed jobs of a queue, which share keys (protocol/wire/packed-jobs.ts). */
import { failure, SkeinError, PHRASE } from '../../platform/base/index.ts'
import { PACKED_ACTION, type PackedRequest, type PackedResponse } from '../../protocol/etcd/index.ts'
import { expected, type Operation } from '../keys/transaction.ts'
import type { Records } from './key-layout.ts'

/** What a client knows about whether a queue is packed. Its producer and its workers share this. */
export type Batching = {
  /** Whether a user has set `batched: true`, by the servers' last response. They accept `enqueue` even if this is stale. */
  isOn: boolean
  /** The field `batched` as it is stored, also if the servers have set it. Without it, no job is packed. */
  stored: boolean | undefined
  /** Whether the servers have set that field. */
  isAutomatic: boolean
  /** Whether this client may use the feature level `jobPacking` on the queue. Undefined until a response tells. */
  hasPacking: boolean | undefined
}

export const unknownBatching = (): Batching => ({
  isOn: false,
  stored: undefined,
  isAutomatic: false,
  hasPacking: undefined,
})

export function packedOperation(
  { space, nameBytes: queue }: Pick<Records, 'space' | 'nameBytes'>,
  action: keyof typeof PACKED_ACTION,
  { batch = '', ids = [], query }: Partial<Pick<PackedRequest, 'batch' | 'ids' | 'query'>> = {},
): Operation<PackedResponse> {
  return {
    space,
    request: { type: 'packed', packed: { queue, action: PACKED_ACTION[action], batch, ids, ...(query && { query }) } },
    read: (response) => expected(response, 'packed').packed,
  }
}

/** Whether the servers rejected a request because they do not know batched queues. Nothing was written then. */
export function lacksBatches(error: unknown): boolean {
  if (!(error instanceof SkeinError)) return false
  // Servers of 0.3.0 and 0.4.0 know the call, and reject its new fields.
  return error.code === 'unimplemented' || error.message.includes(PHRASE.unknownField)
}

/** The same for an action that came after batched queues. */
export function lacksAction(error: unknown): error is SkeinError {
  return lacksBatches(error) || (error instanceof SkeinError && error.message.includes(PHRASE.unknownAction))
}

/** A new cluster needs its other servers, and no upgrade. */
export const hintUnlessNew = (error: SkeinError, upgradeHint: string): string =>
  error.message.includes(PHRASE.newCluster) ? error.hint : upgradeHint

/** Explains a rejection of the action `index`, which guards `feature`. Returns other errors as they are. */
export function explainLackOfOrder({ name }: Records, feature: string, error: unknown): unknown {
  if (!lacksAction(error)) return error
  const message = `the queue ${name} cannot have ${feature}: ${error.message}`
  const hint = 'That needs Skein 0.7.0 or newer on every server, and a finished upgrade: skein upgrade finish.'
  return new SkeinError({ ...failure('unimplemented', message), hint: hintUnlessNew(error, hint) }, { cause: error })
}
