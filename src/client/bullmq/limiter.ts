/** BullMQ's rate limiter: a fixed window, which opens with its first job. The native queue's window slides. */
import type { QueueKeys } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { readSettings, type Rate, type Settings } from './settings.ts'
import { transact, type Transaction } from './transaction.ts'

/** `untilMs` is in cluster time. */
type RateWindow = { readonly count: number; readonly untilMs: number }

/** What BullMQ expects as the TTL when no window is open. */
const NO_WINDOW = -2

/** The queue's limit overrides the worker's. */
export function rateOf({ bullmq }: Settings, own: Rate | undefined): Rate | undefined {
  const max = bullmq?.max ?? own?.max
  return max === undefined ? undefined : { max, duration: bullmq?.duration ?? own?.duration ?? 0 }
}

async function openWindow(tx: Transaction, queue: QueueKeys): Promise<RateWindow | undefined> {
  const window = await tx.get<RateWindow>(queue.single('limiter'))
  return window !== undefined && window.untilMs > tx.session.clusterMs() ? window : undefined
}

/** How many jobs may start now, and for how long none may if that is zero. */
export async function allowance(
  tx: Transaction,
  queue: QueueKeys,
  max: number,
): Promise<{ readonly jobs: number; readonly waitMs: number }> {
  const window = await openWindow(tx, queue)
  if (window === undefined || window.count < max)
    return { jobs: Math.max(1, Math.ceil(max - (window?.count ?? 0))), waitMs: 0 }
  return { jobs: 0, waitMs: Math.max(1, window.untilMs - tx.session.clusterMs()) }
}

export async function countStart(tx: Transaction, queue: QueueKeys, { duration }: Rate): Promise<void> {
  const { count, untilMs } = (await openWindow(tx, queue)) ?? {
    count: 0,
    untilMs: tx.session.clusterMs() + Math.floor(Math.abs(duration)),
  }
  tx.put(queue.single('limiter'), { count: count + 1, untilMs })
}

/** Fills the window, so that workers with a limiter start no job for this long. */
export async function blockFor({ session, queue }: BoundQueue, durationMs: number): Promise<void> {
  await transact(session, (tx) =>
    tx.put(queue.single('limiter'), { count: Number.MAX_SAFE_INTEGER, untilMs: session.clusterMs() + durationMs }),
  )
}

/** Resolves with the number of removed windows. */
export async function removeWindow({ session, queue }: BoundQueue): Promise<number> {
  return transact(session, async (tx) => {
    if ((await openWindow(tx, queue)) === undefined) return 0
    tx.delete(queue.single('limiter'))
    return 1
  })
}

export async function windowTtlMs({ session, queue }: BoundQueue): Promise<number> {
  const window = await transact(session, async (tx) => openWindow(tx, queue))
  return window === undefined ? NO_WINDOW : Math.max(0, window.untilMs - session.clusterMs())
}

/** With a maximum, given or global, the TTL is zero unless the window is full. */
export async function rateLimitTtlMs(bound: BoundQueue, givenMax: number | undefined): Promise<number> {
  const { session, queue } = bound
  const max = givenMax || (await transact(session, async (tx) => readSettings(tx, queue))).bullmq?.max
  if (max === undefined) return windowTtlMs(bound)
  return (await transact(session, async (tx) => allowance(tx, queue, max))).waitMs
}
