/** What snapshots, transactions and reads across shards share: calls to one shard, and retries within one deadline. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { ShardStep, StepResponse } from '../../protocol/wire/index.ts'
import { LOCK_GRACE_MS, SHARD_PATHS, SHARD_STEP, STEP_RESPONSE } from '../../protocol/wire/index.ts'
import { CONFLICT, contended, retryConflicts } from '../keys/conflicts.ts'
import { Deadline } from '../keys/deadline.ts'
import { cancelled, type CallOptions, type Calls } from '../rpc/index.ts'
import { isWrongShard, redirectIn } from './redirects.ts'
import type { Routing } from './routing.ts'
import type { Shard, ShardMap } from './shard-map.ts'

export type ShardedCalls = {
  readonly calls: Calls
  readonly map: ShardMap
  readonly routing: Routing
  readonly closed: AbortSignal
}

/** Returns the caller's options with the time that is left. */
export type TimeLeft = () => CallOptions

/** A healthy shard may need this long to respond, because it waits for locks. */
const FAIR_ATTEMPT_MS = 1_000
/** The errors of an attempt that ran out of time without effect. A write in doubt has `outcome-unknown`. */
const OUT_OF_TIME: readonly string[] = ['unreachable', 'timed-out']

/** Repeats `attempt` while it resolves with undefined. `action` completes "cannot …". */
export async function retryAcrossShards<T>(
  { calls, closed }: ShardedCalls,
  action: string,
  options: CallOptions | undefined,
  attempt: (left: TimeLeft) => Promise<T | undefined>,
): Promise<T> {
  const { world, signals, deadlineOf } = calls
  const deadline = new Deadline({ world, signals, deadlineOf, closed }, options)
  const policy = { deadline, action: () => action }
  const left: TimeLeft = () => ({ ...options, timeoutMs: Math.max(1, deadline.leftMs()) })
  let conflicts = 0
  return retryConflicts<T>(policy, async () => {
    const isCutShort = conflicts > 0 && deadline.leftMs() < FAIR_ATTEMPT_MS
    try {
      const result = await attempt(left)
      if (result !== undefined) return result
    } catch (error) {
      // The conflicts have used up the time, so this says nothing about the shard.
      const isOutOfTime = error instanceof SkeinError && OUT_OF_TIME.includes(error.code)
      throw isCutShort && isOutOfTime ? contended(policy, conflicts) : error
    }
    conflicts++
    return CONFLICT
  })
}

/** Resolves with undefined, after correcting the shard map, if the shard does not own the call's keys. */
export async function unlessMoved<T>({ map }: ShardedCalls, shard: Shard, call: Promise<T>): Promise<T | undefined> {
  try {
    return await call
  } catch (error) {
    if (!isWrongShard(error)) throw error
    const redirect = redirectIn(error)
    if (redirect === undefined) map.invalidate(shard)
    else map.learn(shard, redirect.child)
    return undefined
  }
}

/** Sends one step. Only a `commit` changes keys, so only its outcome can be unknown to the application. */
export async function sendStep(
  { routing }: ShardedCalls,
  shard: Shard,
  step: ShardStep,
  options: CallOptions,
  graceMs: number = 0,
): Promise<StepResponse> {
  const message = SHARD_STEP.encode(step)
  const rpc = { path: SHARD_PATHS.step, message, writes: true, graceMs, decode: STEP_RESPONSE.decode }
  try {
    return await routing.open(shard).calls.call(rpc, options)
  } catch (error) {
    const isUnknown = error instanceof SkeinError && (error.code === 'outcome-unknown' || error.code === 'timed-out')
    if (!isUnknown || step.type === 'commit') throw error
    throw noResponse(options.signal?.aborted === true ? 'cancelled' : 'unreachable', shard, error)
  }
}

const noResponse = (code: 'cancelled' | 'unreachable', { name }: Shard, cause?: unknown): SkeinError =>
  new SkeinError(failure(code, `the shard ${name} did not respond, and no key was changed`), { cause })

/** A call that is backing off fails at its deadline with the shard's own reason, which must come first. */
const AFTER_DEADLINE_MS = 5

/**
 * Sends a `begin` or `prepare`, and rejects at the caller's signal or deadline. The step itself continues a little longer,
 * because only its response names the lock to free. `onAbandoned` then gets that response, if one arrives.
 */
export async function sendLock(
  context: ShardedCalls,
  shard: Shard,
  step: ShardStep,
  options: CallOptions,
  onAbandoned: (late: Promise<StepResponse | undefined>) => void,
): Promise<StepResponse> {
  const { world, signals } = context.calls
  const { signal } = options
  if (signal?.aborted === true) throw cancelled('the transaction', signal)
  const deadlineMs = context.calls.deadlineOf(options)
  const leftMs = (): number => deadlineMs - world.clock.monotonicMs()
  const grace = new AbortController()
  const response = sendStep(context, shard, step, { ...options, signal: grace.signal }, LOCK_GRACE_MS)

  let stopWaiting = (): void => undefined
  const ending = await new Promise<'in-time' | 'deadline' | 'signal'>((resolve) => {
    const timer = world.clock.setTimer(leftMs() + AFTER_DEADLINE_MS, () => resolve('deadline'))
    const unsubscribe = signals.on(signal, () => resolve('signal'))
    stopWaiting = () => {
      timer.cancel()
      unsubscribe()
    }
    response.then(
      () => resolve(leftMs() > 0 ? 'in-time' : 'deadline'),
      () => resolve('in-time'),
    )
  })
  stopWaiting()
  if (ending === 'in-time') return response

  const graceTimer = world.clock.setTimer(LOCK_GRACE_MS, () => grace.abort())
  onAbandoned(response.catch(() => undefined).finally(() => graceTimer.cancel()))
  throw ending === 'signal' ? cancelled('the transaction', signal) : noResponse('unreachable', shard)
}

/** Steps that free something have their own time, because they also follow a timeout or a cancellation. */
const CLEANUP = { timeoutMs: 2_000 } as const

/** Sends a step that the servers take by themselves if it fails. Never rejects. */
export async function sendCleanup(context: ShardedCalls, shard: Shard, step: ShardStep): Promise<void> {
  await sendStep(context, shard, step, CLEANUP).catch(() => undefined)
}
