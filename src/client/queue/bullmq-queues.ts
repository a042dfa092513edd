/**
 * Recognises the queues and jobs of the BullMQ back end (`../bullmq/keys.ts`), without loading it. Their parents,
 * schedulers and events are in keys that native calls would leave inconsistent, so those calls are refused.
 */
import { refuse, SkeinError } from '../../platform/base/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { boundedFailure, type JobFailure } from './job-failure.ts'
import type { Records } from './key-layout.ts'

/** Under the queue's prefix. It exists from the first job until `obliterate`. */
export const BULLMQ_MARKER = 'bullmq/last-id'

/** BullMQ's names are `PREFIX:NAME`, so other queues are spared the work of finding out. */
const mayBeBullmq = (queue: string): boolean => queue.includes(':')

/** `instead` is BullMQ's own way to do it. */
export async function refuseIfBullmq({ name, all }: Records, instead: string, options?: CallOptions): Promise<void> {
  if (!mayBeBullmq(name)) return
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

function recordIn(value: Uint8Array): Readonly<Record<string, unknown>> | undefined {
  const fields = jsonObjectIn(value)
  const { name, opts, timestamp } = fields ?? {}
  return typeof name === 'string' && typeof opts === 'object' && typeof timestamp === 'number' ? fields : undefined
}

/** The name and data of a BullMQ job, for a list. Undefined for other values. */
export function bullmqSummaryOf(value: Uint8Array): string | undefined {
  const record = recordIn(value)
  return record && `${String(record['name'])} ${JSON.stringify(record['data'] ?? null)}`
}

/** The last failed attempt of a BullMQ job, which is in its value and not in native metadata. */
export function bullmqFailureIn(
  queue: string,
  value: Uint8Array,
): { readonly error: string; readonly failure: JobFailure } | undefined {
  const record = mayBeBullmq(queue) ? recordIn(value) : undefined
  const { failedReason, stacktrace, attemptsMade, finishedOn, processedOn } = record ?? {}
  if (typeof failedReason !== 'string') return undefined
  // BullMQ keeps no time for a failure that it retries, so the attempt's start stands in.
  const failedMs = [finishedOn, processedOn].find((ms) => typeof ms === 'number') ?? 0
  const failure = {
    ...boundedFailure(failedReason, newestTrace(stacktrace)),
    failedMs,
    ...(typeof attemptsMade === 'number' && attemptsMade > 0 && { attempt: attemptsMade }),
  }
  return { error: failure.error, failure }
}

/** `stacktrace` is a JSON list, oldest first. */
function newestTrace(stacktrace: unknown): unknown {
  try {
    return (JSON.parse(String(stacktrace)) as readonly unknown[]).at(-1)
  } catch {
    return undefined
  }
}
