/**
 * A client's consumer state for one queue: waiting workers, claimed jobs and their shared lease. The dispatch state is
 * in `choosing.ts`.
 */
import type { PauseLimits } from '../../platform/base/index.ts'
import { growingPauseMs } from '../../platform/base/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import type { Leaving } from '../leases/leaving.ts'
import type { TtlLeases } from '../leases/ttl-leases.ts'
import type { Ground, HoldOptions, Scope, Surroundings } from '../scope.ts'
import type { Trouble } from '../trouble.ts'
import { createTrouble } from '../trouble.ts'
import type { StoreCalls } from '../store-calls.ts'
import type { Entry } from '../keys/entry.ts'
import type { Comparison } from '../keys/transaction.ts'
import type { Lease } from '../lease.ts'
import type { Place } from '../locks/line.ts'
import type { FreeList, Served } from './choosing.ts'
import { createFreeList, createServed } from './choosing.ts'
import type { AwaitJob } from './job-waits.ts'
import type { About, Records } from './records.ts'
import type { QueueSettings } from './settings.ts'
import { settingsOf } from './settings.ts'

/** The default retry backoff. */
const PAUSES: PauseLimits = { firstMs: 100, longestMs: 5_000 }

/** A job claimed by one of this client's workers. */
export type Hold = {
  readonly job: Entry<Uint8Array>
  readonly about: Entry<About> | undefined
  readonly place: Place
  readonly held: Comparison
  readonly lease: Lease
  /** Aborted once this worker no longer owns the job. */
  readonly signal: AbortSignal
  readonly isOver: () => boolean
  /** Whether the lease was lost before the job was settled, so that another worker may have it. */
  readonly isLost: () => boolean
  readonly sinceMs: number
  readonly end: (why: string) => void
  /** Aborts the signal without releasing the claim. */
  readonly abort: (reason: unknown) => void
  /** Set when the time limit is exceeded. Resolves once the timeout has been handled as a failure. */
  overtime: Promise<void> | undefined
}

/** A worker's pending request for a job. */
export type Waiter = {
  /** If false, resolve with undefined when no job is free. */
  readonly waits: boolean
  readonly scope: Scope
  /** Whether the queue has been read since this request was made. */
  isHeard: boolean
  readonly resolve: (hold: Hold | undefined) => void
  readonly reject: (error: unknown) => void
}

export type Session = {
  readonly world: Surroundings
  readonly client: StoreCalls
  readonly leaving: Leaving
  /** Leases for retained completed jobs. */
  readonly ttlLeases: TtlLeases
  readonly records: Records
  readonly options: HoldOptions
  /** The marker that identifies this session's claims. */
  readonly mark: string
  readonly waiters: Set<Waiter>
  /** Abort reasons cached by message: creating an `Error` is slow, and there are few distinct reasons. */
  readonly endings: Map<string, Error>
  /** Claimed jobs, by id. */
  readonly inHand: Map<string, Hold>
  /** The number of claimed jobs whose failure is not recorded yet. */
  unwritten: number
  /** The lease for claims; undefined while none is needed. */
  ground: Ground | undefined
  granting: Promise<Ground> | undefined
  /** Whether the `workers/` key has been written, or attempted, under the current lease. */
  isIdleShown: boolean
  readonly awaitJob: AwaitJob
  readonly served: Served
  /** Used only for client-side dispatch. */
  readonly list: FreeList
  /** The queue's settings as last read. */
  settings: QueueSettings
  isServing: boolean
  /** Interrupts the wait for a queue change. */
  wake: () => void
  rest: Timer | undefined
  readonly forget: () => void
  /** Warns of dead-lettered jobs if no worker has an `onError`. */
  readonly deaths: Trouble
}

export function createSession(
  parts: Pick<
    Session,
    'world' | 'client' | 'leaving' | 'ttlLeases' | 'records' | 'options' | 'mark' | 'forget' | 'awaitJob'
  >,
): Session {
  return {
    ...parts,
    deaths: createTrouble(parts.world, `the queue ${parts.records.name} has a dead job`, undefined),
    served: createServed(),
    list: createFreeList(),
    waiters: new Set(),
    inHand: new Map(),
    endings: new Map(),
    ground: undefined,
    granting: undefined,
    isIdleShown: false,
    unwritten: 0,
    settings: settingsOf(undefined),
    isServing: false,
    wake: () => undefined,
    rest: undefined,
  }
}

/** Sleeps for a jittered, growing backoff. `failures` counts consecutive failures from 0. */
export async function pauseAfter(
  world: Pick<World, 'clock' | 'random'>,
  failures: number,
  pauses: PauseLimits = PAUSES,
): Promise<void> {
  await pause(world, growingPauseMs(pauses, failures, world.random.fraction()))
}

export async function pause({ clock }: Pick<World, 'clock'>, ms: number): Promise<void> {
  await new Promise<void>((resolve) => void clock.setTimer(ms, resolve))
}
