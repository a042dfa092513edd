/**
 * Server-side job dispatch: servers assign free jobs in log order, so workers neither list jobs nor contend.
 *
 * etcd and clusters with an unfinished upgrade lack this. Clients then fall back to `client-dispatch.ts` and probe again
 * later.
 */
import { EMPTY, equalBytes, failure, SkeinError, text } from '../../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, type KeyValue, type TakeResponse } from '../../../protocol/etcd/index.ts'
import { batchName, MAX_PARKED_JOBS } from '../../../protocol/wire/index.ts'
import { codecs, decodeValue } from '../../codec.ts'
import { expected, type Comparison, type Operation } from '../../keys/transaction.ts'
import type { ClaimRequest, Taken } from '../claims.ts'
import { hasFirstKey, type JobMetadata } from '../job-metadata.ts'
import { keyIn, SETTINGS } from '../key-layout.ts'
import { lacksBatches } from '../packed.ts'
import { hasCode, pause, type Session } from '../session.ts'
import { batchingIn, changeSettings, hasFlowSettings, settingsOf, type QueueSettings } from '../settings.ts'
import { missing } from '../state/transition.ts'
import { hasPackedKeys, unpackOnClient } from '../unpack.ts'
import { MAX_JOBS_PER_TAKE, type ClaimSource, type Demand } from './claim-source.ts'
import { isNested, nestedIn } from '../nested-queues.ts'

/** How long to do without a feature that the servers have rejected. */
const RETRY_UNSUPPORTED_MS = 60_000
/** Retry delay while the servers are building the queue's index or have no cluster time yet. */
const PREPARING_MS = 250
/** Servers wake no worker for a queue that is at its limit, even if parked claims fill that. */
const PARKED_POLL_MS = 1_000
const METADATA = codecs.json<JobMetadata>()

export class ServerDispatch implements ClaimSource {
  /** Whether the last response showed that the servers can dispatch jobs. */
  isOn = false
  /** How many more free jobs it reported, up to a limit. */
  backlog = 0
  readonly #session: Session
  #isEmpty = false
  #missesPacked = false
  /** The open long poll: what interrupts it, and how many jobs the server expects this client to prefetch. */
  #poll: { readonly signal: AbortSignal; readonly spare: number } | undefined
  /** Whether the servers apply the queue's defaults and limits. */
  #isControlled = false
  /** The reason for the last fallback to client-side dispatch, and its end in monotonic time. */
  #refusal: SkeinError | undefined
  #notBeforeMs = 0
  /** The same for doing without parked claims. */
  #parkedRefusal: { readonly error: unknown; readonly untilMs: number } | undefined
  /** The error with which the servers have rejected `autoPacks`. */
  #packingRefusal: unknown
  /** Whether `insist` has had the servers asked once more. */
  #hasAskedAgain = false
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

  isWorthAsking(): boolean {
    return this.#nowMs() >= this.#notBeforeMs
  }

  /** Only a claim can tell. */
  async findJobs(): Promise<boolean> {
    return true
  }

  isEmpty(): boolean {
    return this.isOn && this.#isEmpty
  }

  invalidate(): void {
    this.#isEmpty = false
  }

  request(demand: Demand): ClaimRequest<readonly Taken[]> {
    const { records, batching, settings, options } = this.#session
    const { lease, mark, most } = demand
    const packs = batching.isOn
    const spare = packs ? demand.spare : Math.min(demand.spare, MAX_JOBS_PER_TAKE - most)
    // Servers without flow control reject this field.
    const appliesDefaults = this.#isControlled && settings.defaults !== undefined
    // A batch would attach a key to the caller's own lease, and so show it as an idle worker.
    const autoPacks = batching.hasPacking !== false && options.lease === undefined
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
      giveUp: (error) => {
        if (autoPacks && lacksBatches(error)) {
          batching.hasPacking = false
          this.#packingRefusal = error
          return
        }
        if (ids.length > 0 && lacksBatches(error))
          this.#parkedRefusal = { error, untilMs: this.#nowMs() + RETRY_UNSUPPORTED_MS }
      },
    }
  }

  async awaitJob(signal: AbortSignal, spare: number): Promise<void> {
    const { awaitJob, records, world } = this.#session
    // Whatever interrupts the wait, the queue can no longer be assumed empty afterwards.
    this.#isEmpty = false
    if (this.#parkedIds().length > 0) return pause(world, PARKED_POLL_MS, signal)
    this.#poll = { signal, spare }
    try {
      await awaitJob(records.nameBytes, signal, spare)
    } catch (error) {
      if (!this.fallBackOn(error)) throw error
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

  /** Returns true if the error means that the servers lack a feature, which the next request will do without. */
  fallBackOn(error: unknown): boolean {
    if (error === this.#parkedRefusal?.error || error === this.#packingRefusal) return true
    if (!hasCode(error, 'unimplemented', 'permission-denied')) return false
    this.isOn = false
    this.#isControlled = false
    this.#refusal = error as SkeinError
    this.#notBeforeMs = this.#nowMs() + RETRY_UNSUPPORTED_MS
    return true
  }

  /** For a queue that needs the servers: waits while they prepare, or rejects with their reason to refuse. */
  async insist(): Promise<void> {
    const { world, records, settings, batching, closed } = this.#session
    if (this.#notBeforeMs - this.#nowMs() <= PREPARING_MS) return pause(world, PREPARING_MS, closed)
    this.#notBeforeMs = 0
    if (batching.isAutomatic && !hasFlowSettings(settings)) {
      // The refusal may be from before an upgrade, or before the servers have seen this user's role.
      this.#hasAskedAgain = !this.#hasAskedAgain
      if (this.#hasAskedAgain) return undefined
      if (this.#refusal?.code === 'unimplemented') return this.unpack()
    }
    const hintFor = (version: string): string =>
      `Workers need Skein ${version} on all servers, and permission to read and write ${records.name}/.`
    if (hasFlowSettings(settings)) {
      const { code = 'unimplemented', message: cause = 'they do not offer it' } = this.#refusal ?? {}
      const refusal = `the queue ${records.name} has defaults or limits, so only servers may hand out its jobs: ${cause}`
      throw new SkeinError({ ...failure(code, refusal), hint: hintFor('0.6.0') })
    }
    const message = `the queue ${records.name} is batched, and the servers do not hand out its jobs to this client`
    throw new SkeinError({ ...failure('unimplemented', message), hint: hintFor('0.5.0') })
  }

  /** Whether the servers hand out jobs, but cannot see those that a newer cluster has packed. */
  missesPackedJobs(): boolean {
    return this.isOn && this.#missesPacked
  }

  /** The same for servers that hand out no jobs, such as etcd. */
  mustUnpack(): boolean {
    const { isAutomatic, stored } = this.#session.batching
    return isAutomatic && stored === true && this.#refusal?.code === 'unimplemented'
  }

  /** Unpacks a queue that was packed automatically, on servers that cannot. */
  async unpack(): Promise<void> {
    await unpackOnClient(this.#session)
    await changeSettings(this.#session.records, { batched: undefined })
    this.#missesPacked = false
    this.#session.onJobFreed()
  }

  /** If a user may not take, each attempt makes the servers unpack more of the backlog. Resolves with whether any is left. */
  async awaitsUnpacking(): Promise<boolean> {
    const { batching, records } = this.#session
    if (
      !batching.isAutomatic ||
      this.#refusal?.code !== 'permission-denied' ||
      !(await hasPackedKeys(records, ['segments']))
    )
      return false
    this.#notBeforeMs = 0
    return true
  }

  #settle({ lease, mark, most }: Demand, response: TakeResponse): readonly Taken[] {
    const session = this.#session
    const { jobs, isPreparing, waiting, settings, isBatched = false, isControlled = false } = response
    this.isOn = !isPreparing
    this.backlog = waiting
    this.#isControlled = isControlled
    this.#isEmpty = waiting === 0 && jobs.length < most
    if (isPreparing) this.#notBeforeMs = this.#nowMs() + PREPARING_MS
    else this.#learn(settings, isBatched, response.knowsPacking === true)
    if (!isPreparing) session.time.observe(response.timeMs)
    session.batching.hasPacking = response.knowsPacking === true
    this.#hasAskedAgain = false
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

  #learn(written: Uint8Array, isBatched: boolean, knowsPacking: boolean): void {
    const session = this.#session
    if (this.#parsed === undefined || !equalBytes(written, this.#parsed.written))
      this.#parsed = { written: written.slice(), settings: settingsOf(written), batching: batchingIn(written) }
    const { settings, batching } = this.#parsed
    session.settings = settings
    Object.assign(session.batching, batching, { isOn: isBatched && !batching.isAutomatic })
    this.#missesPacked = batching.isAutomatic && batching.stored === true && !isBatched && !knowsPacking
  }

  /** The jobs that would stop a limited queue from draining a full store, although no slot runs them. */
  #parkedIds(): readonly string[] {
    const { parked, settings } = this.#session
    if (settings.concurrency === undefined || this.#nowMs() < (this.#parkedRefusal?.untilMs ?? 0)) return []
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
