/**
 * Recognises the queues and jobs of the BullMQ back end (`../bullmq/keys.ts`), without loading it. Their parents,
 * schedulers and events are in keys that native calls would leave inconsistent, so those calls are refused.
 */
import { refuse, SkeinError } from '../../platform/base/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { Records } from './key-layout.ts'

/** Under the queue's prefix. It exists from the first job until `obliterate`. */
export const BULLMQ_MARKER = 'bullmq/last-id'

/** `instead` is BullMQ's own way to do it. */
export async function refuseIfBullmq({ name, all }: Records, instead: string, options?: CallOptions): Promise<void> {
  // BullMQ's names are `PREFIX:NAME`, so other queues are spared the read.
  if (!name.includes(':')) return
  const marker = await all.get(BULLMQ_MARKER, options).catch((error: unknown) => {
    // A role for a native queue need not cover that key.
    if (!(error instanceof SkeinError && error.code === 'permission-denied')) throw error
  })
  if (marker !== undefined) refuseBullmqChange(name, `Use BullMQ's ${instead}.`)
}

export function refuseBullmqChange(queue: string, hint: string): never {
  const cause = 'this would leave its flows, schedulers and events inconsistent'
  refuse('unimplemented', `nothing was changed: the queue ${queue} belongs to BullMQ, and ${cause}`, hint)
}

/** The name and data of a BullMQ job, for a list. Undefined for other values. */
export function bullmqSummaryOf(value: Uint8Array): string | undefined {
  const { name, data, opts, timestamp } = jsonObjectIn(value) ?? {}
  const isRecord = typeof name === 'string' && typeof opts === 'object' && typeof timestamp === 'number'
  return isRecord ? `${name} ${JSON.stringify(data ?? null)}` : undefined
}
