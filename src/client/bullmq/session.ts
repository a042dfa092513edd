/** What the back ends on one client share: its clocks, the order of their calls, and their caches. */
import { refuse, throttleWarnings, type Warn } from '../../platform/base/index.ts'
import { internalsOf, type Client, type ClientInternals } from '../index.ts'
import { Wording, type LoadBullmq } from './errors.ts'
import type { QueueKeys } from './keys.ts'
import { Outages } from './outages.ts'
import type { Lock } from './record.ts'
import type { Start } from './start-marks.ts'

const SESSION: unique symbol = Symbol('bullmq')
/** The application's clock counts as the cluster's while they differ by less. */
const CLOCK_TOLERANCE_MS = 25
/** A machine's clock counts as wrong if it differs from the servers' by this much. */
const WRONG_CLOCK_MS = 1_000
const MAX_CACHED = 10_000

/** What the application's process supplies. */
export type Host = {
  /** `Date.now()` as BullMQ sees it, which a test may have faked. Job timestamps use it; locks and TTLs do not. */
  readonly applicationMs: () => number
  readonly loadBullmq: LoadBullmq
}

export type Stored = { readonly value: string; readonly modRevision: number; readonly version: number }
/** Keys as they were last seen; undefined if missing. */
export type Snapshot = ReadonlyMap<string, Stored | undefined>

export type BoundQueue = { readonly session: Session; readonly queue: QueueKeys }

/** A cache that drops its oldest entry when it is full. */
export class Cache<Value> extends Map<string, Value> {
  override set(key: string, value: Value): this {
    if (this.size >= MAX_CACHED && !this.has(key)) this.delete(this.keys().next().value as string)
    return super.set(key, value)
  }
}

export class Session {
  /** Its key calls wait out an outage, unless the application has set a `timeoutMs`. */
  readonly client: Client
  /** The application's own client, whose calls time out. */
  readonly givenClient: Client
  readonly outages: Outages
  readonly internals: ClientInternals
  readonly loadBullmq: LoadBullmq
  readonly wording: Wording
  readonly warn: Warn
  /** The last known keys of the jobs that this client has started, which saves a read before each write. */
  readonly activeJobs: Cache<Snapshot> = new Cache()
  /** The starts that this client has deferred, by job key. They are more exact than those in the claims' marks. */
  readonly deferredStarts: Map<string, Start> = new Map()
  /** The locks that a full store has not accepted, by job key. They override those in the records. */
  readonly unwrittenLocks: Cache<Lock> = new Cache()
  /** The last key of each page of children whose cursor is still open. */
  readonly pageEnds: Cache<string> = new Cache()
  /** By prefix, the last live key that `Transaction.hasAny` has found. */
  readonly witnesses: Cache<Uint8Array> = new Cache()
  /** Called with a queue's name and the due time when this client has delayed a job. */
  readonly delayListeners: Set<(queue: string, dueOn: number) => void> = new Set()
  readonly #applicationMs: () => number
  readonly #lastCalls = new Map<string, Promise<unknown>>()
  readonly #parts = new Map<unknown, unknown>()
  #turn: Promise<unknown> | undefined
  #correctionMs = 0
  #skewMs = 0
  #eventSlot = 0

  constructor(client: Client, internals: ClientInternals, { applicationMs, loadBullmq }: Host) {
    this.givenClient = client
    this.outages = new Outages(this, client)
    this.client =
      internals.timeoutMs === undefined ? { ...client, ...internals.keyCallsWith(this.outages.persist) } : client
    this.internals = internals
    this.#applicationMs = applicationMs
    this.loadBullmq = loadBullmq
    this.wording = new Wording(loadBullmq)
    this.warn = throttleWarnings(internals.world.warn)
  }

  /** Resolves once the servers' time is known. */
  async synced(): Promise<void> {
    const { time } = this.internals
    if (!time.isSynced()) await this.outages.persist(async (limits) => time.synced(limits), true)
  }

  clusterMs(): number {
    return Math.round(this.internals.time.wallMs())
  }

  /**
   * What to add to a time that BullMQ has read from a wrong clock. Only the machine's error counts: a test's fake timers
   * do not move the World's clock, so they still decide what is due.
   */
  correctionMs(): number {
    const { time, world } = this.internals
    const measuredMs = Math.round(time.wallMs() - world.clock.wallMs())
    if (Math.abs(measuredMs) < WRONG_CLOCK_MS) this.#correctionMs = 0
    else if (Math.abs(measuredMs - this.#correctionMs) >= CLOCK_TOLERANCE_MS) this.#correctionMs = measuredMs
    return this.#correctionMs
  }

  /** The application's time, corrected. All times in job records and schedulers are by this clock. */
  nowMs(): number {
    return this.#applicationMs() + this.correctionMs()
  }

  /** How far the cluster's clock is ahead of `nowMs`. It ignores jitter, which would reorder delayed jobs. */
  skewMs(): number {
    const measuredMs = Math.round(this.internals.time.clusterMs()) - this.nowMs()
    if (Math.abs(measuredMs) < CLOCK_TOLERANCE_MS) this.#skewMs = 0
    else if (Math.abs(measuredMs - this.#skewMs) >= CLOCK_TOLERANCE_MS) this.#skewMs = measuredMs
    return this.#skewMs
  }

  /** Transactions that write different keys can share a group commit. */
  nextEventSlot(): number {
    return (this.#eventSlot = (this.#eventSlot + 1) % 64)
  }

  /** The one result of `create` for this session. */
  part<T>(create: (session: Session) => T): T {
    if (!this.#parts.has(create)) this.#parts.set(create, create(this))
    return this.#parts.get(create) as T
  }

  /** Runs calls with the same key in their order, as one Redis connection does: handlers often omit an `await`. */
  inOrder<T>(key: string, call: () => Promise<T>): Promise<T> {
    const result = this.#lastCalls.get(key)?.then(call) ?? call()
    const forget = (): void => void (this.#lastCalls.get(key) === last && this.#lastCalls.delete(key))
    const last: Promise<void> = result.then(forget, forget)
    this.#lastCalls.set(key, last)
    return result
  }

  /** Resolves when the calls so far with this key have settled. */
  async settled(key: string): Promise<void> {
    await this.#lastCalls.get(key)
  }

  /**
   * The callers of one turn continue in the same tick, so that their writes can share a transaction. BullMQ runs the jobs
   * of one response a few microtasks apart.
   */
  endOfTurn(): Promise<unknown> {
    return (this.#turn ??= this.pause(0).then(() => (this.#turn = undefined)))
  }

  /** Resolves after `ms`, or as soon as the signal aborts. */
  async pause(ms: number, signal: AbortSignal = this.internals.closed): Promise<void> {
    const { clock, signals } = this.internals.world
    if (signal.aborted) return
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        timer.cancel()
        for (const unsubscribe of unsubscribes) unsubscribe()
        resolve()
      }
      const timer = clock.setTimer(ms, wake)
      const unsubscribes = [signals.on(signal, wake), signals.on(this.internals.closed, wake)]
    })
  }
}

export function sessionOf(client: Client, host: Host): Session {
  const internals = internalsOf(client)
  if (internals === undefined)
    refuse(
      'invalid-request',
      'connection.client is not a Skein client or a strong space',
      'Pass the result of Skein.connect or of client.space, from the same installation of Skein.',
    )
  if (!internals.shared.has(SESSION)) internals.shared.set(SESSION, new Session(client, internals, host))
  return internals.shared.get(SESSION) as Session
}
