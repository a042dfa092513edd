/**
 * `view.update`: a compare-and-swap loop. It takes turns on its key with the client's other updates and transaction
 * functions, and starts from the value that the last one has left.
 */
import { failure, handleRejection, isAwaitable, latin1, SkeinError } from '../../platform/base/index.ts'
import type { Bytes } from '../base/bytes.ts'
import { decodeValue, type Codec } from '../base/codec.ts'
import { CONFLICT, RETRY_NOW, retryConflicts } from '../keys/conflicts.ts'
import { Deadline } from '../keys/deadline.ts'
import type { ExpiringPut } from '../keys/expiring-puts.ts'
import type { PutOptions } from '../keys/operations.ts'
import { keyStateOf, LockHolder, type KeyState } from '../keys/transact/key-locks.ts'
import type { TransactHost } from '../keys/transact/transact.ts'
import { writeBackOf } from '../keys/transact/write-back.ts'
import type { Operation } from '../keys/transaction.ts'
import type { ViewScope } from './view-scope.ts'
import type { UpdateOptions, View } from './view-types.ts'

/** Another client's update may allow only a few attempts, within which it must find a gap. */
const COMMITS_PER_REST = 4

type UpdateCall<T> = {
  readonly transactions: TransactHost
  readonly view: Pick<View<T>, 'get' | 'when' | 'op' | 'txn'>
  readonly scope: ViewScope<T>
  readonly codec: Codec<T>
  readonly key: Bytes
  readonly change: (current: T | undefined) => T | undefined
  readonly options: UpdateOptions | undefined
}
type Updated<T> = Awaited<ReturnType<View<T>['update']>>
/** Without `put`, the value stays. */
type Decision<T> = { readonly value: T | undefined; readonly put?: Operation<unknown> }

export async function update<T>(call: UpdateCall<T>): Promise<Updated<T>> {
  const { transactions, scope, key, options } = call
  const deadline = new Deadline(transactions, options)
  const name = latin1(scope.naming.keyOf(key))
  const locks = new LockHolder(transactions.locks, transactions.world.clock)
  try {
    const acquired = locks.acquire([], new Set([name]))
    if (acquired === undefined && locks.drained() === undefined)
      return await compareAndSwap(call, deadline, locks, name, undefined)
    const commitsBefore = locks.commitsOf(name)
    const gaveUp = (): SkeinError =>
      locks.commitsOf(name) > commitsBefore
        ? contended(key, 'this client’s earlier writes to it took until the timeout')
        : stalled(key)
    // A function may have released the lock before its commit has ended.
    await deadline.race(
      Promise.resolve(acquired).then(async () => locks.drained()),
      gaveUp,
    )
    if (deadline.isNear()) throw gaveUp()
    return await compareAndSwap(call, deadline, locks, name, locks.latest(name))
  } finally {
    locks.close()
  }
}

async function compareAndSwap<T>(
  call: UpdateCall<T>,
  deadline: Deadline,
  locks: LockHolder,
  name: string,
  known: KeyState | undefined,
): Promise<Updated<T>> {
  const { view, key, options } = call
  const { clock } = call.transactions.world
  const read = async (): Promise<KeyState> => {
    const entry = await view.get(key, deadline.limit(options))
    const found = entry && { value: entry.bytes, modRevision: entry.modRevision, lease: entry.lease }
    return keyStateOf(call.scope.naming.keyOf(key), found, entry?.modRevision ?? 0)
  }
  const maxAttempts = options?.attempts
  // A caller that allows one attempt must not lose it to a stale value.
  const assumed = maxAttempts === undefined || maxAttempts > 1 ? known : undefined
  /** What the next attempt starts from, instead of a read. */
  let next = assumed
  /** Only a commit checks an assumed value. Any other outcome needs a read, for which the next update need not wait. */
  const wasStale = async (used: KeyState): Promise<boolean> => {
    if (used !== assumed) return false
    locks.release()
    next = await read()
    return next.modRevision !== assumed.modRevision
  }
  const action = (): string => `update ${quoted(key)}`
  return retryConflicts<Updated<T>>({ deadline, action, maxAttempts }, async () => {
    const current = next ?? (await read())
    next = undefined
    locks.learn(name, current)
    let decision: Decision<T>
    try {
      decision = decide(call, current)
    } catch (error) {
      if (await wasStale(current)) return RETRY_NOW
      throw error
    }
    const { value, put } = decision
    if (put === undefined && (await wasStale(current))) return RETRY_NOW
    if (put === undefined) return { value, revision: current.modRevision }
    const written = stateAfter(current, put)
    const startMs = clock.monotonicMs()
    const unchanged = view.when(key).modRevision.equals(current.modRevision)
    const outcome = await view.txn().if(unchanged).do(put).commit(deadline.limit(options))
    if (outcome.succeeded) {
      const { revision } = outcome
      locks.learn(name, { ...written, modRevision: revision, revision })
      locks.onCommitted(name, clock.monotonicMs() - startMs, COMMITS_PER_REST)
      return { value, revision }
    }
    locks.forget()
    // The caller has chosen how often to try, so the client's default timeout limits each attempt and not their sum.
    if (maxAttempts !== undefined && options?.timeoutMs === undefined) deadline.restart()
    return CONFLICT
  })
}

function decide<T>({ view, scope, codec, key, change, options }: UpdateCall<T>, current: KeyState): Decision<T> {
  const { key: keyBytes, value: bytes, modRevision } = current
  const before = bytes && decodeValue(codec, keyBytes, modRevision, bytes)
  const value = change(before)
  if (isAwaitable(value)) throw asyncChange(value)
  if (value === undefined) return { value: before }
  const put = view.op.put(key, value, putOptionsOf(current, options))
  const writeBack = writeBackOf(scope)
  if (bytes === undefined || writeBack === undefined || put.request.type !== 'put') return { value, put }
  const kept = { ...put.request.put, value: writeBack(keyBytes, bytes, put.request.put.value) }
  return { value, put: { ...put, request: { type: 'put', put: kept } } }
}

/** The key after the put, except for its revisions. */
function stateAfter(before: KeyState, { request }: Operation<unknown>): KeyState {
  const { value, lease, ignoreLease, ttlSeconds } = (request as { readonly put: ExpiringPut }).put
  const hasLease = ignoreLease ? before.hasLease : lease !== 0n || ttlSeconds !== undefined
  return { ...before, value: new Uint8Array(value), hasLease }
}

/** The compare-and-swap fixes whether the key exists, so `keepTtl` needs no condition of its own. */
function putOptionsOf({ value, hasLease }: KeyState, options: UpdateOptions | undefined): PutOptions {
  const namesTtl = (options?.ttlSeconds ?? options?.lease ?? undefined) !== undefined
  const keepsTtl = options?.keepTtl ?? (hasLease && !namesTtl)
  return keepsTtl && value !== undefined ? { ignoreLease: true } : { ...options, keepTtl: false }
}

const quoted = (key: Bytes): string => JSON.stringify(typeof key === 'string' ? key : Array.from(key))

function contended(key: Bytes, reason: string): SkeinError {
  return new SkeinError(failure('contended', `cannot update ${quoted(key)}: ${reason}`))
}

/** A queue that does not move points to an outage, not to contention. */
function stalled(key: Bytes): SkeinError {
  const message = `the update of ${quoted(key)} was not sent: this client’s earlier write to it did not commit in time`
  const hint = 'Check that the cluster responds, or raise timeoutMs.'
  return new SkeinError({ ...failure('timed-out', message), retryable: true, hint })
}

function asyncChange(value: unknown): SkeinError {
  handleRejection(value)
  const error = failure('invalid-request', 'the function given to update returned a promise, and must return the value')
  return new SkeinError({ ...error, hint: 'Await what the function needs before the update, not inside it.' })
}
