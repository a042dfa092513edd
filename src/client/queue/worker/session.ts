/**
 * A client's consumer state for one queue: waiting workers, claimed jobs and their shared lease. The dispatch state is
 * in `dispatch-state.ts`.
 */
import { jitteredBackoffMs, type BackoffLimits, type Warn } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { JobDefaults } from '../../../protocol/wire/index.ts'
import type { KeyCleanup } from '../../leases/key-cleanup.ts'
import type { TtlLeases } from '../../leases/ttl-leases.ts'
import type { HolderLease, HoldOptions, Scope, ClientEnvironment } from '../../wait-scope.ts'
import { createErrorReporter, type ErrorReporter } from '../../background-errors.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { StoredJob } from '../claims.ts'
import type { Entry } from '../../keys/entry.ts'
import type { Comparison } from '../../keys/transaction.ts'
import type { Lease } from '../../lease-types.ts'
import type { WaiterKey } from '../../locks/wait-queue.ts'
import {
  createFreeList,
  createServerDispatchState,
  type FreeList,
  type ServerDispatchState,
} from '../dispatch/dispatch-state.ts'
import type { AwaitJob } from '../dispatch/await-job.ts'
import type { JobMetadata, Records } from '../key-layout.ts'
import type { Batching } from '../packed.ts'
import { settingsOf, type QueueSettings } from '../settings.ts'

const DEFAULT_BACKOFF: BackoffLimits = { firstMs: 100, longestMs: 5_000 }

/** A job claimed by one of this client's workers. */
export type ClaimedJob = {
  readonly job: StoredJob
  readonly about: Entry<JobMetadata> | undefined
  /** The queue's default options at the claim. They apply if the job has no metadata. */
  readonly defaults: JobDefaults | undefined
  readonly place: WaiterKey
  readonly held: Comparison
  /** The name of the job's batch, if it was packed when claimed. The servers may have unpacked it since. */
  readonly batch: string | undefined
  /** Whether the job is known to have its own keys. */
  isUnpacked: boolean
  readonly lease: Lease
  /** Returns a signal that aborts once this worker no longer owns the job. */
  readonly signal: () => AbortSignal
  readonly isOver: () => boolean
  /**
   * Whether the claim's lease was lost before the job was completed, failed or requeued; another worker may have it.
   */
  readonly isLost: () => boolean
  readonly sinceMs: number
  readonly end: (why: string) => void
  /** Aborts `job.signal` without releasing the job's claim. */
  readonly abort: (reason: unknown) => void
  /** Set when the job exceeds its time limit. Resolves once the timeout has been handled as a failed attempt. */
  overtime: Promise<void> | undefined
}

/** A worker's pending request for a job. */
export type Waiter = {
  /** Whether the worker waits for a job. If false, its request resolves with undefined when no job is free. */
  readonly waits: boolean
  readonly scope: Scope
  /** Receives the jobs that were prefetched with the worker's next one. Undefined if it takes only one. */
  readonly prefetched: ClaimedJob[] | undefined
  /** Whether the queue has been read since the worker asked for a job. */
  wasQueueRead: boolean
  readonly resolve: (hold: ClaimedJob | undefined) => void
  readonly reject: (error: unknown) => void
}

export type Session = {
  readonly world: ClientEnvironment
  readonly client: StoreCalls
  readonly leaving: KeyCleanup
  /** The TTL leases that expire the records of completed jobs. */
  readonly ttlLeases: TtlLeases
  readonly warnSparingly: Warn
  readonly records: Records
  readonly batching: Batching
  readonly options: HoldOptions
  /** The unique marker written into the job claims of these workers, to tell them from other clients' claims. */
  readonly mark: string
  readonly waiters: Set<Waiter>
  /** Abort reasons cached by message: creating an `Error` is slow, and there are few distinct reasons. */
  readonly endings: Map<string, Error>
  /** Claimed jobs, by id. */
  readonly inHand: Map<string, ClaimedJob>
  /** The number of claimed jobs whose failure is not recorded yet. */
  pendingFailures: number
  /** The number of requeued jobs that stay claimed, because a full store cannot record their delay. */
  keptClaims: number
  /** The lease to which job claims are attached; undefined while none is needed. */
  ground: HolderLease | undefined
  granting: Promise<HolderLease> | undefined
  /** Whether this client has tried to register its idle workers (the `workers/` key) under the current lease. */
  isIdleShown: boolean
  readonly awaitJob: AwaitJob
  readonly served: ServerDispatchState
  /** The cached list of free jobs, used only for client-side dispatch. */
  readonly list: FreeList
  settings: QueueSettings
  isServing: boolean
  /** The in-flight request for jobs. It settles once each claimed job was handed to a worker or requeued. */
  claiming: Promise<unknown> | undefined
  /** Interrupts the wait for a queue change. */
  wake: () => void
  lingerTimer: Timer | undefined
  readonly forget: () => void
  /** Warns of dead-lettered jobs if no worker has an `onError`. */
  readonly deadJobReporter: ErrorReporter
}

export function createSession(
  parts: Pick<
    Session,
    | 'world'
    | 'client'
    | 'leaving'
    | 'ttlLeases'
    | 'warnSparingly'
    | 'records'
    | 'batching'
    | 'options'
    | 'mark'
    | 'forget'
    | 'awaitJob'
  >,
): Session {
  return {
    ...parts,
    deadJobReporter: createErrorReporter(
      parts.world,
      `the queue ${parts.records.name} has a dead-lettered job`,
      undefined,
    ),
    served: createServerDispatchState(),
    list: createFreeList(),
    waiters: new Set(),
    inHand: new Map(),
    endings: new Map(),
    ground: undefined,
    granting: undefined,
    isIdleShown: false,
    pendingFailures: 0,
    keptClaims: 0,
    settings: settingsOf(undefined),
    isServing: false,
    claiming: undefined,
    wake: () => undefined,
    lingerTimer: undefined,
  }
}

/** Sleeps for a jittered, growing backoff. `failures` counts consecutive failures from 0. */
export async function backOff(
  world: Pick<World, 'clock' | 'random'>,
  failures: number,
  pauses: BackoffLimits = DEFAULT_BACKOFF,
): Promise<void> {
  await pause(world, jitteredBackoffMs(pauses, failures, world.random.fraction()))
}

export async function pause({ clock }: Pick<World, 'clock'>, ms: number): Promise<void> {
  await new Promise<void>((resolve) => void clock.setTimer(ms, resolve))
}
