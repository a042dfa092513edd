/**
 * Exclusive and shared locks, compatible with etcd's lock recipe.
 *
 * A holder can be paused past its lease's expiry, so a lock alone protects nothing. The protected resource must reject
 * fencing tokens older than one it has seen. For data in the same store, add `lock.held` to the transaction's compares.
 */
import { concatBytes, DEFAULT_TTL_SECONDS, failure, refuse, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { toBytes, type Bytes } from '../base/bytes.ts'
import { waiterKey } from '../../protocol/wire/index.ts'
import type { Lease } from '../base/lease-types.ts'
import type { CoordinationHost, BlockingPrefixes, WaiterKey } from './wait-queue.ts'
import { createHandle, type Held } from './lock-handle.ts'
import { awaitTurn, enter, isTurn, deleteIfCreatedAfter, revisionNow } from './wait-queue.ts'
import { startHold, type HoldOptions, type WaitOptions } from '../base/wait-scope.ts'

/** The lease of a lock or candidacy, and how long to wait for it. */
export type LockOptions = HoldOptions & WaitOptions

/** An acquired lock. */
export type Lock = Held

/** A lock's name and mode. Shared holders exclude only exclusive holders. */
export type LockName = { readonly name: Bytes; readonly isShared: boolean }

/** Acquires the lock, waiting if necessary. */
export async function lock(host: CoordinationHost, request: LockName, options: LockOptions = {}): Promise<Lock> {
  const held = await acquire(host, { ...acquireRequestOf(host, request), options, waits: true })
  if (held === undefined) refuse('internal', 'a blocking acquire returned without the lock')
  return held
}

/** Acquires the lock if it is free, else resolves with undefined. */
export async function tryLock(
  host: CoordinationHost,
  request: LockName,
  options: LockOptions = {},
): Promise<Lock | undefined> {
  return acquire(host, { ...acquireRequestOf(host, request), options, waits: false })
}

const SHARED = 'read/'

/** Builds a lock request. Shared holders use their own key prefix, so that they wait for exclusive holders only. */
function acquireRequestOf(
  { world }: CoordinationHost,
  { name, isShared }: LockName,
): Pick<AcquireRequest, 'what' | 'prefix' | 'before' | 'value'> {
  const nameBytes = toBytes('the name', name)
  if (nameBytes.length === 0 && !isShared) refuse('invalid-request', 'the name of a lock must not be empty')
  // The lock key's value (request time and client name) is only informational, for listing locks.
  const since = String(Math.round(world.clock.wallMs()))
  const value = utf8(world.name === undefined ? since : `${since} ${world.name}`)
  const base = { what: `waiting for the lock ${text(nameBytes)}`, value }
  const all = concatBytes([nameBytes, utf8('/')])
  const shared = concatBytes([all, utf8(SHARED)])
  return isShared ? { ...base, prefix: shared, before: [all] } : { ...base, prefix: all, before: [all, shared] }
}

export type AcquireRequest = {
  /** Names what is waited for in error messages, for instance "waiting for the lock a". */
  readonly what: string
  /** The prefix under which the contender's key is created. */
  readonly prefix: Uint8Array
  /** The wait queues whose older keys must be gone before the lock is acquired. */
  readonly before: BlockingPrefixes
  readonly value: Uint8Array
  readonly options: LockOptions
  /** If false, `acquire` resolves with undefined instead of waiting. */
  readonly waits: boolean
  /**
   * Runs once the lock is acquired with a caller-supplied lease, whose key may be older. A rejection fails `acquire`.
   */
  readonly onTurn?: (waiter: WaiterKey, signal: AbortSignal) => Promise<void>
}

/** Acquires a lock: joins its wait queue and waits until no older key is left. Leaves the queue on failure. */
export async function acquire(host: CoordinationHost, request: AcquireRequest): Promise<Held | undefined> {
  const { lease, ttlSeconds = DEFAULT_TTL_SECONDS } = request.options
  const pooledLease = lease === undefined ? host.leasePool.take(ttlSeconds) : undefined
  try {
    return await acquireWith(host, request, pooledLease)
  } catch (error) {
    // The pooled lease was revoked or expired unnoticed: retry with a new one.
    const isLeaseGone = error instanceof SkeinError && error.code === 'lease-not-found'
    if (pooledLease === undefined || !isLeaseGone) throw error
    return acquireWith(host, request, undefined)
  }
}

async function acquireWith(
  host: CoordinationHost,
  request: AcquireRequest,
  pooledLease: Lease | undefined,
): Promise<Held | undefined> {
  const { world, client, keyCleanup } = host
  const { what, options } = request
  const { scope, holderLease } = await startHold(world, client, what, options, pooledLease)
  const key = waiterKey(request.prefix, holderLease.lease.id)
  /** With a caller-supplied lease: the revision when this call began. An older lock key belongs to another call. */
  let beganAt: number | undefined
  const giveUp = async (): Promise<void> => {
    const since = beganAt
    if (since !== undefined)
      await keyCleanup.leave(key, holderLease.lease, async () => deleteIfCreatedAfter(client, key, since))
    await holderLease.release()
  }
  try {
    await keyCleanup.awaitDeletion(key, scope.signal)
    if (options.lease !== undefined) beganAt = await scope.retry(() => revisionNow(client, key, scope.signal))
    const waiter = await enter(client, { key, value: request.value, before: request.before }, holderLease, scope.signal)
    // The caller may have aborted while its key in the lock's wait queue was being created.
    if (scope.signal.aborted) throw scope.signal.reason
    if (waiter.isFirst !== true) {
      if (request.waits) await awaitTurn(client, waiter, request.before, scope)
      else if (!(await isTurn(client, waiter, request.before, scope.signal))) {
        await giveUp()
        return undefined
      }
    }
    if (options.lease !== undefined) await request.onTurn?.(waiter, scope.signal)
    return createHandle(host, waiter, holderLease, options.ttlSeconds)
  } catch (error) {
    // Determine why acquiring failed before the cleanup, which revokes the lease and would mask the cause.
    const cause = withKeyInError(scope.explain(error), key)
    await giveUp()
    throw cause
  } finally {
    scope.end()
  }
}

/** Adds the lock's key to a `permission-denied` error. */
function withKeyInError(error: unknown, key: Uint8Array): unknown {
  if (!(error instanceof SkeinError) || error.code !== 'permission-denied') return error
  const { code, message, hint, details } = error
  const named = { ...failure(code, `${message}: the key is ${text(key)}`, { ...details, key: text(key) }), hint }
  return new SkeinError(named, { cause: error })
}
