/** Tells an operator why a queue's jobs wait, and what its limits are. The CLI and the console share the words. */
import { SkeinError } from '../../../platform/base/index.ts'
import type { QueueLimits } from '../../../protocol/wire/index.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { NO_FLOW, readFlowStatus, type FlowStatus } from '../groups.ts'
import type { JobCounts } from './inspect.ts'
import { recordsOf } from '../key-layout.ts'
import type { QueueSettings } from '../settings.ts'

export type WaitReason = 'paused' | 'no-worker' | 'concurrency' | 'rate' | 'group-limit' | 'group-retry'

export const WAIT_REASONS: Readonly<Record<WaitReason, string>> = {
  paused: 'the queue is paused',
  'no-worker': 'no worker is running',
  concurrency: 'the queue is at its concurrency limit',
  rate: 'the queue is at its rate limit',
  'group-limit': 'groups are at their limits',
  'group-retry': 'a job that waits for its retry blocks its group',
}

/** Reads a queue's largest groups, and whether its rate is used up at `nowMs`. */
export async function flowStatus(
  client: StoreCalls,
  queue: Bytes,
  nowMs: number,
  options?: CallOptions,
): Promise<FlowStatus> {
  return readFlowStatus(client, recordsOf(client, queue), () => nowMs, options).catch((error: unknown) => {
    // A role that covers only some of the queue's keys can still see its counts.
    if (error instanceof SkeinError && error.code === 'permission-denied') return NO_FLOW
    throw error
  })
}

/** Undefined if no job waits, or if the workers are merely busy. */
export function waitReason(
  { waiting, active }: JobCounts,
  { paused, concurrency = Infinity }: QueueSettings,
  { groups, isThrottled }: FlowStatus,
  idleWorkers: number,
): WaitReason | undefined {
  if (paused) return 'paused'
  if (waiting === 0) return undefined
  if (active >= concurrency) return 'concurrency'
  if (isThrottled) return 'rate'
  if (active + idleWorkers === 0) return 'no-worker'
  if (groups.some(({ blockedBy }) => blockedBy === 'retry')) return 'group-retry'
  return groups.some(({ blockedBy }) => blockedBy !== undefined) ? 'group-limit' : undefined
}

/** The defaults and limits in words, such as `each group: 1 at once, 5 per 1000 ms`. */
export function describeFlow(settings: QueueSettings): readonly string[] {
  const limitsOf = ({ concurrency, rate }: QueueLimits = {}): readonly string[] => [
    ...(concurrency === undefined ? [] : [`${concurrency} at once`]),
    ...(rate === undefined ? [] : [`${rate.limit} per ${rate.windowMs} ms`]),
  ]
  const parts = {
    limits: limitsOf(settings),
    'each group': limitsOf(settings.groups),
    defaults: Object.entries(settings.defaults ?? {}).map(([name, value]) => `${name} ${value}`),
  }
  return Object.entries(parts).flatMap(([title, items]) => (items.length === 0 ? [] : `${title}: ${items.join(', ')}`))
}
