/**
 * Recognises the queues and jobs of the BullMQ back end (`../bullmq/keys.ts`), without loading it. Their parents,
 * schedulers and events are in keys that native calls would leave inconsistent, so those calls are refused.
 */
import { refuse, SkeinError } from '../../platform/base/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { boundedStack, type JobFailure } from './job-failure.ts'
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

/** Whether the job's value may know more than `failure`. A native worker records the attempt itself. */
export const mayHaveBullmqTrace = (queue: string, failure: JobFailure | undefined): failure is JobFailure =>
  mayBeBullmq(queue) && failure !== undefined && failure.attempt === undefined

/** Completes a job's `failure` with the stack and the attempt, which BullMQ keeps in the job's value. */
export function bullmqTraceIn(
  queue: string,
  failure: JobFailure | undefined,
  value: Uint8Array | undefined,
): { readonly failure?: JobFailure } {
  if (value === undefined || !mayHaveBullmqTrace(queue, failure)) return {}
  const { failedReason, stacktrace, attemptsMade, processedOn } = recordIn(value) ?? {}
  if (typeof failedReason !== 'string') return {}
  const trace = newestTrace(stacktrace)
  // BullMQ keeps no time for a failure that it retries, so the start of the latest attempt stands in.
  const isUndated = failure.failedMs === 0 && typeof processedOn === 'number'
  return {
    failure: {
      ...failure,
      ...(typeof trace === 'string' && { stack: boundedStack(trace) }),
      ...(typeof attemptsMade === 'number' && attemptsMade > 0 && { attempt: attemptsMade }),
      ...(isUndated && { failedMs: processedOn }),
    },
  }
}

/** `stacktrace` is a JSON list, oldest first. */
function newestTrace(stacktrace: unknown): unknown {
  try {
    return (JSON.parse(String(stacktrace)) as readonly unknown[]).at(-1)
  } catch {
    return undefined
  }
}
