/** Distributed counters: integers that many clients can update concurrently without lost updates. */
import { assertNotPromise, failure, refuse, SkeinError, text } from '../../platform/base/index.ts'
import { toBytes, type Bytes } from '../base/bytes.ts'
import type { CasUpdater, Step } from './cas-updates.ts'
import { codecs, type Codec } from '../base/codec.ts'
import { collisionError, unwrapCollision } from './name-collisions.ts'
import { checkTypes, type CallOptions } from '../rpc/index.ts'
import { readUsage } from './rate-limit-codec.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import { createScope, type ClientEnvironment } from '../base/wait-scope.ts'

/** The options of a counter's `add`. */
export type AddOptions = CallOptions & {
  /**
   * The counter expires this many seconds after its creation, or up to 10% plus one second later. Further writes neither
   * extend nor remove that TTL, but a restart or failover can extend it: use a rate limiter for an exact window.
   */
  readonly ttlSeconds?: number
}

/** A linearizable integer that many clients can update concurrently. */
export interface Counter {
  /** Resolves with the counter's value, or 0 if it does not exist. */
  get(options?: CallOptions): Promise<number>
  /**
   * Adds an integer (default 1) and resolves with the new value. Concurrent additions are batched. Rejects with
   * `contended` if it conflicts until its timeout, and with `outcome-unknown`, without retrying, if it may have been
   * applied.
   */
  add(by?: number, options?: AddOptions): Promise<number>
  /** Sets the value to `next` if it equals `expected`, and resolves with whether it did. */
  compareAndSet(expected: number, next: number, options?: CallOptions): Promise<boolean>
}

/** Stores safe integers as decimal text, so that they are human-readable and editable. */
const INTEGER_CODEC: Codec<number> = Object.freeze({
  name: 'whole number',
  encode: (value: number) => codecs.text.encode(String(checked(value))),
  decode: (raw: Uint8Array) => checked(Number(codecs.text.decode(raw))),
})

/** A counter's codec. It reports a name collision if the key holds a rate limit's state. */
function countOf(name: string): Codec<number> {
  return {
    ...INTEGER_CODEC,
    decode(raw) {
      const use = readUsage(raw)
      if (use === undefined) return INTEGER_CODEC.decode(raw)
      const limit = typeof use.of === 'string' ? use.of : name.slice(0, name.indexOf('/'))
      throw collisionError(`the counter ${name}`, `the rate limit ${limit} for ${name.slice(limit.length + 1)}`)
    },
  }
}

function checked(value: number): number {
  if (!Number.isSafeInteger(value)) throw new RangeError(`${value} is not a whole number below 2^53`)
  return value
}

function checkInteger(value: number): number {
  assertNotPromise('the number', value)
  if (Number.isSafeInteger(value)) return value
  return refuse('invalid-request', `a counter’s amount must be an integer below 2^53, not ${String(value)}`)
}

type AddStep = (count?: number) => Step<number, number>

/** Lets one addition leave its batch. Once the batch has computed its step, the write may be under way. */
async function abortably(
  world: ClientEnvironment,
  options: CallOptions,
  step: AddStep,
  change: (step: AddStep) => Promise<number>,
): Promise<number> {
  const scope = createScope(world, 'adding to a counter', options)
  let mayBeSent = false
  const aborted = (): unknown =>
    mayBeSent
      ? new SkeinError(failure('outcome-unknown', 'the addition was aborted, but may have been applied'), {
          cause: scope.signal.reason,
        })
      : scope.signal.reason
  try {
    if (scope.signal.aborted) throw aborted()
    return await new Promise((resolve, reject) => {
      world.signals.on(scope.signal, () => reject(aborted()))
      change((count) => {
        if (scope.signal.aborted) throw aborted()
        mayBeSent = true
        return step(count)
      }).then(resolve, reject)
    })
  } finally {
    scope.end()
  }
}

export function createCounter(
  world: ClientEnvironment,
  client: StoreCalls,
  casUpdater: CasUpdater,
  name: Bytes,
): Counter {
  const codec = countOf(text(toBytes('the name', name)))
  const view = client.with({ codec })
  return {
    get: async (options) => unwrapCollision(view.get(name, options).then((found) => found?.value ?? 0)),
    async add(by = 1, options = {}) {
      checkInteger(by)
      checkTypes(options)
      const { ttlSeconds, signal, timeoutMs } = options
      if (ttlSeconds === undefined && (signal !== undefined || timeoutMs !== undefined)) {
        // Do not batch an `add` that has its own timeout or signal: other calls could delay it, or be cancelled with
        // it.
        const more = (count = 0): number => count + by
        const updated = view.update(name, more, { ...options, keepTtl: true })
        const { value = 0 } = await unwrapCollision(updated)
        return value
      }
      const step = (count = 0): Step<number, number> => {
        const sum = checkInteger(count + by)
        return { next: sum, result: sum }
      }
      const change = async (given: typeof step): Promise<number> =>
        (await unwrapCollision(casUpdater.change(toBytes('the name', name), codec, { ttlSeconds, step: given }))).result
      return signal === undefined && timeoutMs === undefined ? change(step) : abortably(world, options, step, change)
    },
    async compareAndSet(expected, next, options) {
      const is = view.when(name)
      const put = view.op.put(name, checkInteger(next))
      const outcome = await client
        .txn()
        .if(is.value.equals(checkInteger(expected)))
        .do(view.op.put(name, next, { ignoreLease: true }))
        .commit(options)
      if (outcome.succeeded || expected !== 0) return outcome.succeeded
      return (await client.txn().if(is.missing()).do(put).commit(options)).succeeded
    },
  }
}
