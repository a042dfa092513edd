/**
 * What a client's consumers of one queue share, above all the lease of their claims. It is granted for the first job, and
 * lingers briefly after the last.
 */
import { DEFAULT_TTL_SECONDS, isStoreFull, jitteredBackoffMs, SkeinError } from '../../platform/base/index.ts'
import type { BackoffLimits, FailureCode, Warn } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { MAX_PARKED_JOBS } from '../../protocol/wire/index.ts'
import type { ErrorReporter } from '../base/background-errors.ts'
import type { Operation } from '../keys/transaction.ts'
import type { DeferredWrites } from '../keys/deferred-writes.ts'
import type { TransactHost } from '../keys/transact/transact.ts'
import type { TtlLeases } from '../leases/ttl-leases.ts'
import type { ClusterTime } from '../primitives/cluster-time.ts'
import { CLAIMED, type CallOptions } from '../rpc/index.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import { holderLeaseOf, type ClientEnvironment, type HolderLease, type HoldOptions } from '../base/wait-scope.ts'
import type { Claim } from './claims.ts'
import type { AwaitJob } from './dispatch/await-job.ts'
import type { Records } from './key-layout.ts'
import type { Batching } from './packed.ts'
import { settingsOf, type QueueSettings } from './settings.ts'
import type { Pacer } from './worker/pacer.ts'

const DEFAULT_BACKOFF: BackoffLimits = { firstMs: 100, longestMs: 5_000 }
/** How long the lease is kept while nothing needs it. */
const LINGER_MS = 1_000
const MAX_PARKED_BYTES = 128 * 1024 * 1024

type SessionParts = {
  readonly world: ClientEnvironment
  readonly client: StoreCalls
  readonly closed: AbortSignal
  readonly time: ClusterTime
  /** The leases that expire the records of completed jobs. */
  readonly ttlLeases: TtlLeases
  readonly warnSparingly: Warn
  /** Each has its own rate limit, so that frequent failures hide no dead job. */
  readonly warnings: Readonly<Record<'failed' | 'dead' | 'dropped' | 'hung', ErrorReporter>>
  readonly records: Records
  readonly batching: Batching
  readonly options: HoldOptions
  readonly awaitJob: AwaitJob
  readonly transactions: TransactHost
  readonly deferredWrites: DeferredWrites
  readonly pacer: Pacer
  /** Tells this session's claims from others on the same lease. */
  readonly mark: string
  /** Called when nothing needs the session any more. */
  readonly forget: () => void
}

export type Session = SessionParts & {
  /** The attempts that have not ended, by job id. */
  readonly attempts: Map<
    string,
    { readonly claim: Claim; readonly state: { readonly type: string }; lose(reason: unknown): void }
  >
  /** Claims without a slot, whose failure or delay the store has not accepted yet. */
  readonly parked: Map<Claim, { readonly isStoreFull: boolean }>
  /** The waiters, requests and attempts that need the lease. */
  readonly leaseUsers: Set<object>
  holderLease: HolderLease | undefined
  granting: Promise<HolderLease> | undefined
  lingerTimer: Timer | undefined
  /** Whether the idle workers have been registered under the current lease. */
  isIdleShown: boolean
  /** As of the last claim. */
  settings: QueueSettings
  /** Tells the dispatcher that a job which it has not seen may be free to start. */
  onJobFreed: () => void
}

export function createSession(parts: SessionParts): Session {
  return {
    ...parts,
    attempts: new Map(),
    parked: new Map(),
    leaseUsers: new Set(),
    holderLease: undefined,
    granting: undefined,
    lingerTimer: undefined,
    isIdleShown: false,
    settings: settingsOf(undefined),
    onJobFreed: () => undefined,
  }
}

/** Parked jobs stay in memory, so beyond a limit each keeps its slot. */
export function mayParkMore({ parked }: Session): boolean {
  let sizeBytes = 0
  for (const { job } of parked.keys()) sizeBytes += job.bytes.length
  return parked.size < MAX_PARKED_JOBS && sizeBytes < MAX_PARKED_BYTES
}

/** Resolves with the lease for new claims, granting one if there is none or it was lost. */
export async function acquireSessionLease(session: Session): Promise<HolderLease> {
  const { holderLease } = session
  if (holderLease !== undefined && !(holderLease.isOwn && holderLease.lease.signal.aborted)) return holderLease
  session.granting ??= grant(session).finally(() => (session.granting = undefined))
  return session.granting
}

async function grant(session: Session): Promise<HolderLease> {
  const { world, client, options } = session
  const granted = await holderLeaseOf(world, client, options, new AbortController().signal).catch(
    async (error: unknown) => {
      if (!isStoreFull(error)) throw error
      return leaseInFullStore(session).catch(async () => Promise.reject(error))
    },
  )
  session.holderLease = granted
  // A timer would keep the process of a closed client from exiting.
  world.signals.on(granted.lease.signal, () => lingerIfIdle(session))
  lingerIfIdle(session)
  return granted
}

/**
 * Gets a lease through the job-claiming `take` operation when a full store rejects `grantLease`. Workers must
 * keep running, because completing jobs frees space.
 */
async function leaseInFullStore(session: Session): Promise<HolderLease> {
  const { client, records, world, mark, options } = session
  const { buffer, byteOffset } = world.random.bytes(8)
  const id = BigInt.asUintN(63, new DataView(buffer, byteOffset).getBigUint64(0)) | 1n
  const ttl = Math.max(options.ttlSeconds ?? 0, DEFAULT_TTL_SECONDS)
  const request = { type: 'take', take: { queue: records.nameBytes, lease: id, mark, most: 0, spare: 0, ttl } } as const
  await client
    .txn()
    .do({ space: records.space, request, read: () => undefined })
    .commit()
  const lease = await client.adoptLease(id)
  return { lease, isOwn: true, release: async () => lease.revoke().catch(() => undefined) }
}

/** Keeps the lease until `user` is released. */
export function retain(session: Session, user: object): void {
  session.lingerTimer?.cancel()
  session.lingerTimer = undefined
  session.leaseUsers.add(user)
}

export function release(session: Session, user: object): void {
  if (session.leaseUsers.delete(user)) lingerIfIdle(session)
}

function lingerIfIdle(session: Session): void {
  if (session.leaseUsers.size > 0) return
  session.lingerTimer?.cancel()
  if (session.holderLease === undefined || session.holderLease.lease.signal.aborted) session.forget()
  else session.lingerTimer = session.world.clock.setTimer(LINGER_MS, () => void releaseLeaseIfIdle(session))
}

export async function releaseLeaseIfIdle(session: Session): Promise<void> {
  if (session.leaseUsers.size > 0) return
  const { holderLease } = session
  session.lingerTimer?.cancel()
  session.forget()
  session.holderLease = undefined
  await holderLease?.release()
}

/** Commits the operations if the claim is still held, and resolves with whether it was. */
export async function commitFenced(
  { client }: Session,
  { held }: Pick<Claim, 'held'>,
  operations: readonly Operation<unknown>[],
  options: CallOptions = CLAIMED,
): Promise<boolean> {
  const { succeeded } = await client
    .txn()
    .if(held)
    .do(...operations)
    .commit(options)
  return succeeded
}

export const hasCode = (error: unknown, ...codes: readonly FailureCode[]): boolean =>
  error instanceof SkeinError && codes.includes(error.code)

/** A jittered, growing backoff. `failures` counts from 0. */
export function backoffMs(
  { random }: ClientEnvironment,
  failures: number,
  limits: BackoffLimits = DEFAULT_BACKOFF,
): number {
  return jitteredBackoffMs(limits, failures, random.fraction())
}

/** Resolves after `ms`, or as soon as the signal aborts. */
export async function pause({ clock, signals }: ClientEnvironment, ms: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return
  await new Promise<void>((resolve) => {
    const wake = (): void => {
      timer.cancel()
      unsubscribe()
      resolve()
    }
    const timer = clock.setTimer(ms, wake)
    const unsubscribe = signals.on(signal, wake)
  })
}
