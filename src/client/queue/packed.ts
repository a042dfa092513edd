/** Operations on the packed jobs of a queue, which share keys (protocol/wire/packed-jobs.ts). */
import { failure, SkeinError } from '../../platform/base/index.ts'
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
  /** Whether the user's role covers the whole queue, as `enqueue` requires. Undefined until a response tells. */
  mayEnqueue: boolean | undefined
}

export const unknownBatching = (): Batching => ({
  isOn: false,
  stored: undefined,
  isAutomatic: false,
  mayEnqueue: undefined,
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

/** Explains the `unimplemented` with which etcd answers a queue operation. Returns other errors as they are. */
export function explainLackOfQueues({ name }: Records, error: unknown): unknown {
  if (!(error instanceof SkeinError) || error.code !== 'unimplemented') return error
  const message = `the queue ${name} needs a Skein server, and does not work on etcd: ${error.message}`
  const hint = 'Connect to a current release of Skein. Keys, watches and locks also work on etcd.'
  return new SkeinError({ ...failure('unimplemented', message), hint }, { cause: error })
}
