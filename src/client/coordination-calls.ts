/** The client's coordination API. It is built on leases and transactions, so it also works with etcd. */
import { createBarrier, createDoubleBarrier, type Barrier, type DoubleBarrier } from './locks/barrier.ts'
import { refuseMistake, text, type Warn } from '../platform/base/index.ts'
import { toBytes, type Bytes } from './base/bytes.ts'
import type { Codec } from './base/codec.ts'
import type { ClusterTime } from './primitives/cluster-time.ts'
import { createCounter, type Counter } from './primitives/counter.ts'
import { createNames } from './primitives/name-collisions.ts'
import type { RateLimit } from './primitives/rate-limit-algorithms.ts'
import { createRateLimiter, type RateLimiter } from './primitives/rate-limiter.ts'
import { createCasUpdater, type CasUpdater } from './primitives/cas-updates.ts'
import type { DeferredWrites } from './keys/deferred-writes.ts'
import type { TransactHost } from './keys/transact/transact.ts'
import type { TtlLeases } from './leases/ttl-leases.ts'
import { createElection, type Election } from './locks/election.ts'
import type { AwaitJob } from './queue/dispatch/await-job.ts'
import { createQueues, type Queues } from './queue/job-queue.ts'
import { SECTIONS } from './queue/key-layout.ts'
import type { ObservedRevision } from './queue/producer/push.ts'
import { listQueues, type QueuesOptions } from './queue/inspection/list-queues.ts'
import type { CoordinationHost } from './locks/wait-queue.ts'
import { createKeyCleanup } from './leases/key-cleanup.ts'
import { createLeasePool } from './leases/lease-pool.ts'
import type { JobQueue } from './queue/types.ts'
import { lock, tryLock, type Lock, type LockName, type LockOptions } from './locks/lock.ts'
import type { ClientEnvironment } from './base/wait-scope.ts'
import type { StoreCalls } from './store-calls/store-calls.ts'
import { encodeWritableName, rejectWritesIfMalformed } from './base/well-formed-names.ts'
import { inMilliseconds, type Duration } from './base/durations.ts'

/**
 * Locks, elections, queues and other primitives, shared by all clients that use the same name. Names become keys or key
 * prefixes, so do not use one name for two kinds of primitive.
 */
export interface CoordinationCalls {
  /**
   * Acquires an exclusive lock, waiting if needed. Compatible with `etcdctl lock NAME`.
   *
   * ```ts
   * await using lock = await client.lock('reports', { timeoutMs: 5_000 })
   * await client.txn().if(lock.held).do(reports.op.put('latest', report)).commit()
   * ```
   *
   * Besides the usual errors, rejects with `timed-out`, `cancelled`, or `lease-lost` if its lease expires while
   * waiting. The lock is not held then.
   */
  lock(name: Bytes, options?: LockOptions): Promise<Lock>
  /** Takes the lock if it is free, and resolves with undefined if it is not. */
  tryLock(name: Bytes, options?: LockOptions): Promise<Lock | undefined>
  /** Acquires a shared lock. It waits for any exclusive holder and for earlier exclusive waiters. */
  readLock(name: Bytes, options?: LockOptions): Promise<Lock>
  /** Acquires a shared lock if that needs no waiting, else resolves with undefined. */
  tryReadLock(name: Bytes, options?: LockOptions): Promise<Lock | undefined>
  /**
   * Returns a leader election, compatible with `etcdctl elect NAME`.
   *
   * ```ts
   * const leadership = await client.election('scheduler').campaign(hostname)
   * while (!leadership.signal.aborted) await schedule()
   * ```
   */
  election(name: Bytes): Election
  /** Returns a barrier, which blocks waiting clients until it is lifted. */
  barrier(name: Bytes): Barrier
  /** Returns a double barrier, which `parties` clients enter together and leave together. */
  doubleBarrier(name: Bytes, parties: number): DoubleBarrier
  /**
   * Returns an integer counter that many clients can update concurrently.
   *
   * ```ts
   * const visits = await client.counter('visits').add()
   * ```
   */
  counter(name: Bytes): Counter
  /**
   * Returns a per-subject rate limiter, shared by all instances of an application.
   *
   * ```ts
   * const logins = client.rateLimiter('logins', { limit: 5, window: '1m' })
   * const { allowed, retryAfterMs } = await logins.take(address)
   * ```
   */
  rateLimiter(
    name: Bytes,
    limit: RateLimit | (Omit<RateLimit, 'windowMs'> & { readonly window: Duration }),
  ): RateLimiter
  /**
   * Returns a job queue. A job is claimed by one worker at a time, runs at least once, and is completed once.
   * Values are JSON unless a codec is given. `T` is their type, and `R` that of the jobs' results.
   *
   * ```ts
   * const mails = client.queue<Mail>('mails')
   * await mails.push({ to: 'ada@example.org' })
   * const job = await mails.take()
   * await send(job.value)
   * await job.complete()
   * ```
   */
  queue<T = unknown, R = unknown>(name: Bytes, codec?: Codec<T>): JobQueue<T, R>
  /**
   * Lists the queues that have jobs or repeated jobs; a drained queue may have no keys. Scans all keys unless `prefix`
   * is given.
   */
  queues(options?: QueuesOptions): Promise<readonly string[]>
}

type CoordinationDependencies = {
  /** Emits rate-limited warnings about API misuse. */
  readonly warnSparingly: Warn
  readonly closed: AbortSignal
  readonly time: ClusterTime
  readonly ttlLeases: TtlLeases
  /** Returns the latest revision that this client has seen in a response, and when. */
  readonly lastObserved: () => ObservedRevision
  readonly awaitJob: AwaitJob
  readonly transactions: TransactHost
  readonly deferredWrites: DeferredWrites
}

export function createCoordination(
  world: ClientEnvironment,
  clientOf: () => StoreCalls,
  { ttlLeases, warnSparingly, closed, time, ...forQueues }: CoordinationDependencies,
): CoordinationCalls {
  const { transactions } = forQueues
  const keyCleanup = createKeyCleanup(world)
  const leasePool = createLeasePool(world)
  const host = (): CoordinationHost => ({ world, client: clientOf(), keyCleanup, leasePool })
  let queues: Queues | undefined
  let cached: CasUpdater | undefined
  const casUpdater = (): CasUpdater => {
    cached ??= createCasUpdater({ client: clientOf(), ttlLeases, transactions })
    return cached
  }
  const names = createNames(SECTIONS)
  /** Checks that a primitive's key (`at`) or key prefix (`below`) does not collide with another primitive's keys. */
  const at = (kind: string, name: Bytes): Bytes => {
    const key = text(toBytes('the name', name))
    names.useKey(`the ${kind} ${key}`, key)
    return name
  }
  const below = (kind: string, name: Bytes): Bytes => {
    const key = text(toBytes('the name', name))
    names.useKey(`the ${kind} ${key}`, `${key}/`)
    return name
  }
  const lockName = (name: Bytes, isShared: boolean): LockName => {
    encodeWritableName('the name', name)
    return { name: below('lock', name), isShared }
  }
  return {
    lock: async (name, options) => lock(host(), lockName(name, false), options),
    tryLock: async (name, options) => tryLock(host(), lockName(name, false), options),
    readLock: async (name, options) => lock(host(), lockName(name, true), options),
    tryReadLock: async (name, options) => tryLock(host(), lockName(name, true), options),
    election: (name) => rejectWritesIfMalformed([name], createElection(host(), below('election', name)), ['campaign']),
    barrier: (name) =>
      rejectWritesIfMalformed([name], createBarrier(world, clientOf(), at('barrier', name)), ['raise']),
    doubleBarrier: (name, parties) =>
      rejectWritesIfMalformed([name], createDoubleBarrier(host(), below('double barrier', name), parties), ['enter']),
    counter: (name) =>
      rejectWritesIfMalformed([name], createCounter(world, clientOf(), casUpdater(), at('counter', name)), [
        'add',
        'compareAndSet',
      ]),
    rateLimiter: (name, given) => {
      const limit = withWindowMs(given)
      const dependencies = { client: clientOf(), casUpdater: casUpdater(), names, time, transactions }
      const created = createRateLimiter(dependencies, name, limit)
      return rejectWritesIfMalformed([name], created, ['take'])
    },
    queue<T, R>(name: Bytes, codec?: Codec<T>): JobQueue<T, R> {
      const dependencies = { ttlLeases, warnSparingly, closed, time, ...forQueues }
      queues ??= createQueues({ ...dependencies, world, client: clientOf(), names })
      // A queue with a malformed name rejects writes, but its existing jobs can still be processed.
      const created = rejectWritesIfMalformed([name], queues<T, R>(name, codec), [
        'push',
        'pushMany',
        'configure',
        'pause',
        'resume',
      ])
      const push = (...given: Parameters<typeof created.op.push>): unknown => {
        encodeWritableName('the name', name)
        return created.op.push(...given)
      }
      return { ...created, op: { ...created.op, push: push as typeof created.op.push } }
    },
    queues: async (options) => listQueues(clientOf(), options),
  }
}

function withWindowMs(given: { readonly windowMs?: number; readonly window?: Duration }): RateLimit {
  if (typeof given?.windowMs === 'number' && typeof given.window === 'string')
    refuseMistake('option-ignored', 'rateLimiter has both window and windowMs: pass only one of them')
  return inMilliseconds(given, ['window']) as RateLimit
}
