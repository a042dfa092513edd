/**
 * Limits calls for all instances of an application together. The store has one small value for each subject, which ends
 * by itself. Once a client knows that a limit is reached, it refuses further calls for a second without asking the
 * store.
 */
import { failure, SkeinError, text } from '../../base/index.ts'
import type { Bytes } from '../bytes.ts'
import { toBytes } from '../bytes.ts'
import type { Cells, Change, Changed } from './cell.ts'
import { Displaced } from './cell.ts'
import type { Operation, ResultsOf } from '../keys/transaction.ts'
import { checkOperations } from '../keys/transaction.ts'
import type { CommonTime } from './common-time.ts'
import type { Names } from './names.ts'
import type { LimitPlace } from './limit-places.ts'
import { firstPlace, forgetCalls, placeNow } from './limit-places.ts'
import { tellMeeting } from './names.ts'
import { networkOf } from './network-of.ts'
import { checkTypes } from '../option-types.ts'
import type { Allowance, RateLimit, Use } from './rate-rules.ts'
import { ruleOf } from './rate-rules.ts'
import type { StoreCalls } from '../store-calls.ts'
import type { CallOptions } from '../types.ts'
import { newName } from '../whole-names.ts'

/** The answer of `takeWith`. There are results only if the call was allowed, because nothing was done otherwise. */
export type AllowanceWith<Results> = Allowance &
  ({ readonly allowed: true; readonly results: Results } | { readonly allowed: false; readonly results?: undefined })

export interface RateLimiter {
  /**
   * Asks for `cost` calls at once, 1 if it is left out, for `subject`: a user, an address, or a key. Either all of them
   * are allowed or none. Windows follow the servers' clocks, and with etcd the clocks of the callers. Rejects as
   * `Counter.add` does.
   */
  take(subject: string, cost?: number): Promise<Allowance>
  /**
   * Does the same as `take`, and if the call is allowed, runs the operations in the transaction that counts it. This
   * saves a write, and no call is counted without its effect or has one without being counted. It also rejects as
   * `Transaction.commit` does. The count is one more operation, so there is room for 127.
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
  /** Forgets the calls of a subject. Other clients may refuse it for another second. */
  reset(subject: string, options?: CallOptions): Promise<void>
}

export type LimiterParts = {
  readonly client: StoreCalls
  readonly cells: Cells
  readonly names: Names
  readonly time: CommonTime
}

const KINDS = ['fixed', 'sliding', 'bucket'] as const
/** The most subjects of which a client remembers that another limit has their key. */
const MOST_MOVED = 1_000
const ATTEMPTS = 16

export function createRateLimiter(
  { client, cells, names, time }: LimiterParts,
  name: Bytes,
  rate: RateLimit,
): RateLimiter {
  checkTypes(rate)
  const { limit, windowMs, kind = 'sliding', by = 'name' } = rate
  if (!KINDS.includes(kind))
    throw new SkeinError(failure('invalid-request', `a rate limit is ${KINDS.join(', ')}, not ${kind}`))
  if (!(Number.isSafeInteger(limit) && limit > 0 && windowMs > 0 && windowMs < 1e12))
    throw new SkeinError(
      failure('invalid-request', `a rate limit has a whole limit and a windowMs above 0, not ${limit} and ${windowMs}`),
    )
  if (by !== 'name' && by !== 'address')
    throw new SkeinError(failure('invalid-request', `a rate limit is by name or address, not ${JSON.stringify(by)}`))
  const nameBytes = toBytes('the name', name)
  const label = text(nameBytes)
  const callerOf = (subject: string): string => (by === 'address' ? networkOf(subject) : subject)
  const asked = (subject: string) => ({ name: label, nameBytes, subject: callerOf(subject) })
  /** Subjects whose first key was taken, or is again theirs. */
  const moved = new Map<string, LimitPlace>()
  const count = async (subject: string, change: Change<Use, Allowance>): Promise<Changed<Allowance>> => {
    const place = moved.get(subject) ?? firstPlace(asked(subject))
    return tellMeeting(cells.change(place.key, place.codec, { ...change, onlyIf: place.onlyIf }))
  }
  const move = async (subject: string): Promise<void> => {
    const place = await placeNow(client, asked(subject))
    if (moved.size >= MOST_MOVED) moved.clear()
    moved.set(subject, place)
  }
  const judge = ruleOf({ ...rate, kind })
  const take = async (
    subject: string,
    cost: number,
    operations: readonly Operation<unknown>[],
  ): Promise<Changed<Allowance>> => {
    if (!(Number.isSafeInteger(cost) && cost > 0 && cost <= limit))
      throw new SkeinError(
        failure(
          'invalid-request',
          `cost is from 1 to the limit of ${limit}, not ${typeof cost === 'object' ? JSON.stringify(cost) : String(cost)}`,
        ),
      )
    newName('the subject', subject)
    names.useKey(`the rate limit ${label} for ${callerOf(subject)}`, `${label}/${callerOf(subject)}`)
    await time.heard()
    const change: Change<Use, Allowance> = {
      // The value has to last for two windows, because the previous one counts as well.
      ttlSeconds: Math.ceil((2 * windowMs) / 1_000),
      isRenewed: true,
      operations,
      step: (use) => judge(use, time.wallMs(), cost),
    }
    for (let attempt = 1; ; attempt++) {
      try {
        return await count(subject, change)
      } catch (error) {
        if (!isDisplaced(error) || attempt >= ATTEMPTS) throw error
        await move(subject)
      }
    }
  }
  return {
    take: async (subject, cost = 1) => (await take(subject, cost, [])).answer,
    async takeWith(subject, operations, cost = 1) {
      checkOperations(operations)
      const { answer, results } = await take(subject, cost, [...operations])
      return (answer.allowed ? { ...answer, results } : answer) as never
    },
    async reset(subject, options) {
      await forgetCalls(client, asked(subject), options)
      // Otherwise this client would go on refusing for a second as well, by what it remembers.
      for (const place of [firstPlace(asked(subject)), moved.get(subject)])
        if (place !== undefined) cells.forget(place.key, place.codec)
    },
  }
}

function isDisplaced(error: unknown): boolean {
  return error instanceof Displaced || (error instanceof SkeinError && error.cause instanceof Displaced)
}
