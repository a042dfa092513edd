/** The requests of dispatch. Servers assign free jobs in log order, so workers neither list jobs nor contend. */
import { EMPTY, equalBytes, failure, messageOf, SkeinError, text } from '../../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, type KeyValue, type TakeResponse } from '../../../protocol/etcd/index.ts'
import { batchName, MAX_PARKED_JOBS } from '../../../protocol/wire/index.ts'
import { codecs, decodeValue } from '../../base/codec.ts'
import { expected, type Comparison, type Operation } from '../../keys/transaction.ts'
import type { Lease } from '../../base/lease-types.ts'
import type { ClaimRequest, Taken } from '../claims.ts'
import { hasFirstKey, type JobMetadata } from '../job-metadata.ts'
import { keyIn, SETTINGS } from '../key-layout.ts'
import { explainLackOfQueues } from '../packed.ts'
import { hasCode, pause, type Session } from '../session.ts'
import { batchingIn, settingsOf, type QueueSettings } from '../settings.ts'
import { missing } from '../state/transition.ts'
import { isNested, nestedIn } from '../nested-queues.ts'

/** Jobs with their own keys claimed per transaction; their values share one size-limited response. */
export const MAX_JOBS_PER_TAKE = 16

/** The retry delay while the servers have no cluster time. */
const CLOCK_POLL_MS = 250
/** The servers of a new cluster exchange their clocks well within this time. */
const CLOCK_GRACE_MS = 5_000
/** Servers wake no worker for a queue that is at its limit, even if parked claims fill that. */
const PARKED_POLL_MS = 1_000
const METADATA = codecs.json<JobMetadata>()

export type Demand = {
  readonly lease: Lease
  /** Unique to this request, and written into its claims. */
  readonly mark: string
  readonly most: number
  /** How many more jobs may be prefetched, if they have no metadata. */
  readonly spare: number
}

export class ServerDispatch {
  /** Whether the last `take` has read the queue. It cannot until the servers have its index and a cluster time. */
  isReady = false
  /** How many more free jobs it reported, up to a limit. */
  backlog = 0
  readonly #session: Session
  #isEmpty = false
  /** The open long poll: what interrupts it, and how many jobs the server expects this client to prefetch. */
  #poll: { readonly signal: AbortSignal; readonly spare: number } | undefined
  /** The monotonic time since which the responses have had no cluster time. */
  #clocklessSinceMs: number | undefined
  /** The queue's settings as the last response had them. */
  #parsed:
    | {
        readonly written: Uint8Array
        readonly settings: QueueSettings
        readonly batching: ReturnType<typeof batchingIn>
      }
    | undefined

  constructor(session: Session) {
    this.#session = session
  }

  /** Whether the last claim has shown that no job is free. */
  isEmpty(): boolean {
    return this.isReady && this.#isEmpty
  }

  /** Forgets that the queue is empty, because this client has freed a job. */
  invalidate(): void {
    this.#isEmpty = false
  }

  request(demand: Demand): Omit<ClaimRequest<readonly Taken[]>, 'giveUp'> {
    const { records, batching, settings, options } = this.#session
    const { lease, mark, most } = demand
    const packs = batching.isOn
    const spare = packs ? demand.spare : Math.min(demand.spare, MAX_JOBS_PER_TAKE - most)
    const appliesDefaults = settings.defaults !== undefined
    // A batch would attach a key to the caller's own lease, and so show it as an idle worker.
    const autoPacks = options.lease === undefined
    const take = {
      queue: records.nameBytes,
      lease: lease.id,
      mark,
      most,
      spare,
      ttl: 0,
      packs,
      appliesDefaults,
      autoPacks,
    }
    const ids = this.#parkedIds()
    const operation: Operation<TakeResponse> = {
      space: records.space,
      request: { type: 'take', take: ids.length === 0 ? take : { ...take, parked: { ids } } },
      read: (response) => expected(response, 'take').take,
    }
    return {
      operations: [operation],
      settle: ([response]) => this.#settle(demand, response as TakeResponse),
    }
  }

  /** Resolves when a job may be free, or the signal aborts. */
  async awaitJob(signal: AbortSignal, spare: number): Promise<void> {
    const { awaitJob, records, world } = this.#session
    // Whatever interrupts the wait, the queue can no longer be assumed empty afterwards.
    this.#isEmpty = false
    if (this.#parkedIds().length > 0) return pause(world, PARKED_POLL_MS, signal)
    this.#poll = { signal, spare }
    try {
      await awaitJob(records.nameBytes, signal, spare)
    } catch (error) {
      throw this.explain(error)
    } finally {
      this.#poll = undefined
      // What a take has found during the poll is older than the wake-up.
      this.#isEmpty = false
    }
  }

  isPolling(): boolean {
    return this.#poll?.signal.aborted === false
  }

  /** Holds as long as the queue's settings are those of the last response. A sleeping worker hears of no change. */
  hasSameSettings(): Comparison {
    const { all } = this.#session.records
    const value = this.#parsed?.written ?? EMPTY
    if (value.length === 0) return missing(all, SETTINGS)
    const operand = { type: 'value', value } as const
    const key = keyIn(all, SETTINGS)
    const compare = { key, rangeEnd: EMPTY, result: COMPARE_RESULT.equal, target: COMPARE_TARGET.value, operand }
    return { space: undefined, compare }
  }

  /**
   * Whether an open long poll also serves a slot that would prefetch `spare` jobs. Under flow control, the servers end
   * it when a completion lets another job start.
   */
  mayJoinPoll(spare: number): boolean {
    return this.#poll?.signal.aborted === false && spare >= this.#poll.spare
  }

  /** Says what a worker lacks, if the servers have refused its request. Returns other errors as they are. */
  explain(error: unknown): unknown {
    const { records } = this.#session
    if (!hasCode(error, 'permission-denied')) return explainLackOfQueues(records, error)
    this.isReady = false
    const need = `a worker needs permission to read and write all keys with the prefix ${records.name}/`
    const hint = `Let root extend the user's role: skein role allow ROLE readwrite ${records.name}/ --prefix.`
    const refusal = failure('permission-denied', `${need}: ${messageOf(error)}`)
    return new SkeinError({ ...refusal, hint }, { cause: error })
  }

  /**
   * Resolves when to repeat a `take` that was not ready: at once if it has built a part of the index, since the next one
   * continues that. Rejects whenever the servers have had no cluster time for a while.
   */
  async awaitReadiness(): Promise<void> {
    const { world, records, closed } = this.#session
    if (this.#clocklessSinceMs === undefined) return undefined
    if (this.#nowMs() - this.#clocklessSinceMs < CLOCK_GRACE_MS) return pause(world, CLOCK_POLL_MS, closed)
    this.#clocklessSinceMs = undefined
    const message = `the servers hand out no jobs of the queue ${records.name}, because they have no cluster time`
    throw new SkeinError(failure('no-cluster-time', message))
  }

  #settle({ lease, mark, most }: Demand, response: TakeResponse): readonly Taken[] {
    const session = this.#session
    const { jobs, isPreparing, waiting, settings, timeMs, isBatched = false } = response
    const hasTime = timeMs > 0
    this.isReady = hasTime && !isPreparing
    this.backlog = waiting
    this.#isEmpty = waiting === 0 && jobs.length < most
    this.#clocklessSinceMs = hasTime ? undefined : (this.#clocklessSinceMs ?? this.#nowMs())
    if (this.isReady) {
      this.#learn(settings, isBatched)
      session.time.observe(timeMs)
    }
    session.batching.mayEnqueue = true
    const batch = batchName(lease.id, mark)
    const prefixBytes = keyIn(session.records.jobs, '').length
    // The jobs of a batch tend to have equal options, which are then parsed once.
    let last: { readonly kv: KeyValue; readonly metadata: About } | undefined
    const parse = (kv: KeyValue): About => {
      if (last?.kv.version !== kv.version || !equalBytes(last.kv.value, kv.value))
        last = { kv, metadata: metadataIn(kv) }
      return last.metadata
    }
    return jobs.flatMap(({ job, about, isPacked, createdMs }) => {
      if (job === undefined) return []
      const id = text(job.key.subarray(prefixBytes))
      // The job belongs to another queue under this one's key prefix.
      if (isNested(id)) throw nestedIn(session.records, id)
      const stored = { key: id, keyBytes: job.key, bytes: job.value, modRevision: job.modRevision }
      const metadata = about && parse(about)
      const isDated = hasFirstKey(metadata?.value)
      return {
        job: stored,
        about: metadata && withoutDueTime(metadata),
        batch: isPacked === true ? batch : undefined,
        createdMs: isDated ? createdMs : undefined,
      }
    })
  }

  #learn(written: Uint8Array, isBatched: boolean): void {
    const session = this.#session
    if (this.#parsed === undefined || !equalBytes(written, this.#parsed.written))
      this.#parsed = { written: written.slice(), settings: settingsOf(written), batching: batchingIn(written) }
    const { settings, batching } = this.#parsed
    session.settings = settings
    Object.assign(session.batching, batching, { isOn: isBatched && !batching.isAutomatic })
  }

  /** The jobs that would stop a limited queue from draining a full store, although no slot runs them. */
  #parkedIds(): readonly string[] {
    const { parked, settings } = this.#session
    if (settings.concurrency === undefined) return []
    return [...parked].flatMap(([{ job }, { isStoreFull }]) => (isStoreFull ? job.key : [])).slice(0, MAX_PARKED_JOBS)
  }

  #nowMs(): number {
    return this.#session.world.clock.monotonicMs()
  }
}

type About = NonNullable<Taken['about']>

function metadataIn({ key, value, modRevision, version }: KeyValue): About {
  return { value: decodeValue(METADATA, key, modRevision, value), version }
}

/** The servers found the job due, and a skewed local clock must not delay it again. */
function withoutDueTime(about: About): About {
  if (about.value.atMs === undefined) return about
  const { atMs: _atMs, ...value } = about.value
  return { value, version: about.version }
}
