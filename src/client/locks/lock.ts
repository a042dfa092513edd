/**
 * Exclusive and shared locks, compatible with etcd's lock recipe.
 *
 * A holder can be paused past its lease's expiry, so a lock alone protects nothing. The protected resource must reject
 * fencing tokens older than one it has seen. For data in the same store, add `lock.held` to the transaction's compares.
 */
import { concatBytes, failure, SkeinError, text, utf8, DEFAULT_TTL_SECONDS } from '../../platform/base/index.ts'
import { toBytes, type Bytes } from '../bytes.ts'
import { waiterKey } from '../../protocol/wire/index.ts'
import type { Lease } from '../lease-types.ts'
import type { CoordinationHost, BlockingPrefixes, WaiterKey } from './wait-queue.ts'
import { heldOf, type Held } from './lock-handle.ts'
import { awaitTurn, enter, isTurn, deleteIfCreatedAfter, revisionNow } from './wait-queue.ts'
import { startHold, type HoldOptions, type WaitOptions } from '../wait-scope.ts'

/** The lease of a lock or candidacy, and how long to wait for it. */
export type LockOptions = HoldOptions & WaitOptions

/** An acquired lock. */
export type Lock = Held

/** A lock's name and mode. Shared holders exclude only exclusive holders. */
export type LockName = { readonly name: Bytes; readonly isShared: boolean }

/** Acquires the lock, waiting if necessary. */
export async function lock(host: CoordinationHost, wanted: LockName, options: LockOptions = {}): Promise<Lock> {
  const held = await acquire(host, { ...contestOf(host, wanted), options, waits: true })
  if (held === undefined) throw new SkeinError(failure('internal', 'a blocking acquire returned without the lock'))
  return held
}

/** Acquires the lock if it is free, else resolves with undefined. */
export async function tryLock(
  host: CoordinationHost,
  wanted: LockName,
  options: LockOptions = {},
): Promise<Lock | undefined> {
  return acquire(host, { ...contestOf(host, wanted), options, waits: false })
}

const SHARED = 'read/'

/** Builds a lock request. Shared holders use their own key prefix, so that they wait for exclusive holders only. */
function contestOf(
  { world }: CoordinationHost,
  { name, isShared }: LockName,
): Pick<AcquireRequest, 'what' | 'prefix' | 'before' | 'value'> {
  const nameBytes = toBytes('the name', name)
  if (nameBytes.length === 0 && !isShared) throw new SkeinError(failure('invalid-request', 'a lock needs a name'))
  // The lock key's value (request time and client name) is only informational, for listing locks.
  const since = String(Math.round(world.clock.wallMs()))
  const value = utf8(world.name === undefined ? since : `${since} ${world.name}`)
  const contest = { what: `waiting for the lock ${text(nameBytes)}`, value }
  const all = concatBytes([nameBytes, utf8('/')])
  const shared = concatBytes([all, utf8(SHARED)])
  return isShared ? { ...contest, prefix: shared, before: [all] } : { ...contest, prefix: all, before: [all, shared] }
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
  readonly onTurn?: (place: WaiterKey, signal: AbortSignal) => Promise<void>
}

/** Acquires a lock: joins its wait queue and waits until no older key is left. Leaves the queue on failure. */
export async function acquire(host: CoordinationHost, wanted: AcquireRequest): Promise<Held | undefined> {
  const { lease, ttlSeconds = DEFAULT_TTL_SECONDS } = wanted.options
  const spare = lease === undefined ? host.spares.take(ttlSeconds) : undefined
  try {
    return await acquireWith(host, wanted, spare)
  } catch (error) {
    // The pooled lease was revoked or expired unnoticed: retry with a new one.
    const isGone = error instanceof SkeinError && error.code === 'lease-not-found'
    if (spare === undefined || !isGone) throw error
    return acquireWith(host, wanted, undefined)
  }
}

async function acquireWith(
  host: CoordinationHost,
  wanted: AcquireRequest,
  spare: Lease | undefined,
): Promise<Held | undefined> {
  const { world, client, leaving } = host
  const { what, options } = wanted
  const { scope, ground } = await startHold(world, client, what, options, spare)
  const key = waiterKey(wanted.prefix, ground.lease.id)
  /** With a caller-supplied lease: the revision when this call began. An older lock key belongs to another call. */
  let beganAt: number | undefined
  const giveUp = async (): Promise<void> => {
    const since = beganAt
    if (since !== undefined)
      await leaving.leave(key, ground.lease, async () => deleteIfCreatedAfter(client, key, since))
    await ground.giveBack()
  }
  try {
    await leaving.awaitDeletion(key, scope.signal)
    if (options.lease !== undefined) beganAt = await scope.retry(() => revisionNow(client, key, scope.signal))
    const place = await enter(client, { key, value: wanted.value, before: wanted.before }, ground, scope.signal)
    // The caller may have aborted while its key in the lock's wait queue was being created.
    if (scope.signal.aborted) throw scope.signal.reason
    if (place.isFirst !== true) {
      if (wanted.waits) await awaitTurn(client, place, wanted.before, scope)
      else if (!(await isTurn(client, place, wanted.before, scope.signal))) {
        await giveUp()
        return undefined
      }
    }
    if (options.lease !== undefined) await wanted.onTurn?.(place, scope.signal)
    return heldOf(host, place, ground, options.ttlSeconds)
  } catch (error) {
    // Determine why acquiring failed before the cleanup, which revokes the lease and would mask the cause.
    const why = withKeyInError(scope.explain(error), key)
    await giveUp()
    throw why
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
