/** Operations on the packed jobs of a batched queue, which share keys (protocol/wire/packed-jobs.ts). */
import { SkeinError, PHRASE } from '../../platform/base/index.ts'
import { PACKED_ACTION, type PackedRequest, type PackedResponse } from '../../protocol/etcd/index.ts'
import { expected, type Operation } from '../keys/transaction.ts'
import type { Records } from './key-layout.ts'

/** What a client knows about whether a queue is batched. Its producer and its workers share this. */
export type Batching = {
  /** Whether the servers' last response said so. Servers accept `enqueue` even if this is out of date. */
  isOn: boolean
  /** The monotonic time from which a push reads the queue's settings again. */
  recheckMs: number
}

export function packedOperation(
  { nameBytes: queue }: Records,
  action: keyof typeof PACKED_ACTION,
  { batch = '', ids = [] }: Partial<Pick<PackedRequest, 'batch' | 'ids'>> = {},
): Operation<PackedResponse> {
  return {
    request: { type: 'packed', packed: { queue, action: PACKED_ACTION[action], batch, ids } },
    read: (response) => expected(response, 'packed').packed,
  }
}

/** Whether the servers rejected a request because they do not know batched queues. Nothing was written then. */
export function lacksBatches(error: unknown): boolean {
  if (!(error instanceof SkeinError)) return false
  // Servers of 0.3.0 and 0.4.0 know the call, and reject its new fields.
  return error.code === 'unimplemented' || error.message.includes(PHRASE.unknownField)
}
