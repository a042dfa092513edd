/**
 * A distributed rate limiter, with one small expiring key per subject. Once a client sees the limit reached, it rejects
 * calls locally for a second.
 */
import { refuse, SkeinError, text } from '../../platform/base/index.ts'
import { toOwnBytes, type Bytes } from '../base/bytes.ts'
import { Displaced, type CasUpdater, type Change, type Changed } from './cas-updates.ts'
import { CONFLICT, retryConflicts } from '../keys/conflicts.ts'
import { Deadline, type DeadlineHost } from '../keys/deadline.ts'
import { checkOperations, type Operation, type ResultsOf } from '../keys/transaction.ts'
import type { ClusterTime } from './cluster-time.ts'
import { primaryKey, deleteUsage, resolveKey, type LimitKey } from './rate-limit-keys.ts'
import { unwrapCollision, type Names } from './name-collisions.ts'
import { networkOf } from './ip-network.ts'
import { checkTypes, type CallOptions } from '../rpc/index.ts'
import { ruleOf, type Allowance, type RateLimit, type Usage } from './rate-limit-algorithms.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import { encodeWritableName } from '../base/well-formed-names.ts'

/** The result of `takeWith`. `results` is present only if the call was allowed and the operations ran. */
export type AllowanceWith<Results> = Allowance &
  ({ readonly allowed: true; readonly results: Results } | { readonly allowed: false; readonly results?: undefined })

/** A rate limit per subject, shared by all clients that use the same name. */
export interface RateLimiter {
  /**
   * Requests `cost` calls (default 1), all or none, for `subject`: a user, address or API key. Windows follow the
   * servers' clocks, or the caller's on etcd. Rejects like `Counter.add`.
   */
  take(subject: string, cost?: number): Promise<Allowance>
  /**
   * Like `take`, but if allowed, commits up to 127 operations atomically with the count, saving a write. Also rejects
   * like `Transaction.commit`.
   *
   * ```ts
   * const { allowed } = await limiter.takeWith(user, [mails.op.push({ to: user })])
   * ```
   */
  takeWith<const Operations extends readonly Operation<unknown>[]>(
    subject: string,
    operations: Operations,
    cost?: number,
  ): Promise<AllowanceWith<ResultsOf<Operations>>>
  /** Resets a subject's usage. Other clients may keep rejecting it for up to a second. */
  reset(subject: string, options?: CallOptions): Promise<void>
}

export type LimiterDependencies = {
  readonly client: StoreCalls
  readonly casUpdater: CasUpdater
  readonly names: Names
  readonly time: ClusterTime
  readonly transactions: DeadlineHost
}

const KINDS = ['fixed', 'sliding', 'bucket'] as const
const MAX_MOVED = 1_000

export function createRateLimiter(
  { client, casUpdater, names, time, transactions }: LimiterDependencies,
  name: Bytes,
  rate: RateLimit,
): RateLimiter {
  checkTypes(rate)
  const { limit, windowMs, kind = 'sliding', by = 'name' } = rate
  if (!KINDS.includes(kind))
    refuse('invalid-request', `the kind of a rate limit must be one of ${KINDS.join(', ')}, not ${kind}`)
  if (!(Number.isSafeInteger(limit) && limit > 0 && windowMs > 0 && windowMs < 1e12))
    refuse(
      'invalid-request',
      `a rate limit needs an integer limit and a windowMs above 0, not ${limit} and ${windowMs}`,
    )
  if (by !== 'name' && by !== 'address')
    refuse('invalid-request', `the option by must be "name" or "address", not ${JSON.stringify(by)}`)
  const nameBytes = toOwnBytes('the name', name)
  const label = text(nameBytes)
  const callerOf = (subject: string): string => (by === 'address' ? networkOf(subject) : subject)
  const requested = (subject: string) => ({ name: label, nameBytes, subject: callerOf(subject) })
  /** The resolved key of each subject that had a collision. */
  const moved = new Map<string, LimitKey>()
  const count = async (subject: string, change: Change<Usage, Allowance>): Promise<Changed<Allowance>> => {
    const limitKey = moved.get(subject) ?? primaryKey(requested(subject))
    return unwrapCollision(casUpdater.change(limitKey.key, limitKey.codec, { ...change, onlyIf: limitKey.onlyIf }))
  }
  const move = async (subject: string): Promise<void> => {
    const limitKey = await resolveKey(client, requested(subject))
    if (moved.size >= MAX_MOVED) moved.clear()
    moved.set(subject, limitKey)
  }
  /** Another limit may take the key that was found for the subject first. */
  const countElsewhere = async (subject: string, change: Change<Usage, Allowance>): Promise<Changed<Allowance>> => {
    const deadline = new Deadline(transactions, undefined)
    return retryConflicts({ deadline, action: () => `find a key for the rate limit ${label}` }, async () => {
      await move(subject)
      return count(subject, change).catch((error: unknown) => (isDisplaced(error) ? CONFLICT : Promise.reject(error)))
    })
  }
  const decide = ruleOf({ ...rate, kind })
  const take = async (
    subject: string,
    cost: number,
    operations: readonly Operation<unknown>[],
  ): Promise<Changed<Allowance>> => {
    if (!(Number.isSafeInteger(cost) && cost > 0 && cost <= limit))
      refuse(
        'invalid-request',
        `cost must be from 1 to the limit of ${limit}, not ${typeof cost === 'object' ? JSON.stringify(cost) : String(cost)}`,
      )
    encodeWritableName('the subject', subject)
    names.useKey(`the rate limit ${label} for ${callerOf(subject)}`, `${label}/${callerOf(subject)}`)
    await time.synced()
    const change: Change<Usage, Allowance> = {
      // Keep the rate limit state for two windows, because calls in the previous window still count.
      ttlSeconds: Math.ceil((2 * windowMs) / 1_000),
      isRenewed: true,
      operations,
      step: (use) => decide(use, time.wallMs(), cost),
    }
    try {
      return await count(subject, change)
    } catch (error) {
      if (!isDisplaced(error)) throw error
      return countElsewhere(subject, change)
    }
  }
  return {
    take: async (subject, cost = 1) => (await take(subject, cost, [])).result,
    async takeWith(subject, operations, cost = 1) {
      checkOperations(operations)
      const { result, results } = await take(subject, cost, [...operations])
      return (result.allowed ? { ...result, results } : result) as never
    },
    async reset(subject, options) {
      await deleteUsage(client, requested(subject), options)
      // Invalidate the cached usage, or this client would keep rejecting the subject for a second after the reset.
      for (const limitKey of [primaryKey(requested(subject)), moved.get(subject)])
        if (limitKey !== undefined) casUpdater.forget(limitKey.key, limitKey.codec)
    },
  }
}

function isDisplaced(error: unknown): boolean {
  return error instanceof Displaced || (error instanceof SkeinError && error.cause instanceof Displaced)
}
