/** Pushes jobs to a queue: immediately, delayed, or as part of a transaction. */
import { failure, refuse, SkeinError } from '../../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET } from '../../../protocol/etcd/index.ts'
import { isGeneratedId, locateJob, MAX_PACKED_JOB_BYTES, MAX_SEGMENT_JOBS } from '../../../protocol/wire/index.ts'
import { createBatcher } from '../../keys/batcher.ts'
import { merged } from '../../keys/coalescing.ts'
import { type CallOptions } from '../../rpc/index.ts'
import type { ClientEnvironment } from '../../wait-scope.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { StoreCalls } from '../../store-calls.ts'
import { createLatestWins, type LatestWins } from '../contention.ts'
import { delayOperations } from '../delayed-jobs.ts'
import { enqueueOperation, splitIntoSegments } from './enqueue.ts'
import { checkGroupedId, explainRefusal } from '../groups.ts'
import type { Records } from '../key-layout.ts'
import { ascendingParts, isUnclaimable, isWidePlace, keyIn, makeId, orderOf, SETTINGS } from '../key-layout.ts'
import { explainLackOfOrder, lacksBatches, packedOperation, type Batching } from '../packed.ts'
import { isPacked } from '../inspection/packed-listing.ts'
import type { PushOptions, PushOutcome, PushTimes, SinglePushOptions } from './push-options.ts'
import { checkOptions, hasPlace, hasRetryOptions, metadataOfPush, needsMetadata, startOf } from './push-options.ts'
import { pushInOrder, type PushedInOrder } from './push-many.ts'
import { replaceJob, type NewJob } from './replace.ts'
import { settingsOf } from '../settings.ts'

type Host = Pick<ClientEnvironment, 'clock' | 'random'> & { readonly client: StoreCalls; readonly records: Records }

export type Pusher = {
  push(value: Uint8Array, options: SinglePushOptions): Promise<PushOutcome>
  pushMany(pushes: readonly Push[], options: CallOptions): Promise<readonly string[]>
  operation(value: Uint8Array, options: PushTimes): Operation<PushOutcome>
}

/** A store revision, and the monotonic time at which this client saw it. */
export type ObservedRevision = { readonly revision: number; readonly atMs: number }

export type Push = { readonly value: Uint8Array; readonly options: PushOptions }
type Pushed = PushOutcome | { readonly error: unknown }

/** Job ids embed a revision. One seen this recently probably includes the last push, so it is used without a read. */
const FRESH_MS = 100
/** After a conflict with another producer, read the current revision before each push for this long. */
const CONTENTION_MS = 1_000
/** Concurrent small pushes are batched, up to this many per transaction. */
const MAX_JOBS_PER_TXN = 64
/** The maximum number of batched pushes in flight; further ones wait. */
const MAX_JOBS_IN_FLIGHT = 10_000
const SMALL_BYTES = 4_096
/** How often a producer checks whether its queue has become batched, and how often once `enqueue` was refused. */
const RECHECK_MS = 5_000
const REFUSED_RECHECK_MS = 60_000

/**
 * Creates a queue's producer. `lastObserved` returns the latest revision that this client has seen, on which job ids are
 * based.
 */
export function createPusher(
  world: ClientEnvironment,
  client: StoreCalls,
  { records, batching }: { readonly records: Records; readonly batching: Batching },
  observed: () => ObservedRevision,
): Pusher {
  const { clock } = world
  const host = { client, records, clock, random: world.random }
  const replacements = createLatestWins<boolean>(world)
  let contendedUntilMs = 0

  /** Resolves with whether to use `enqueue`, and with the current revision if finding that out has read it. */
  const readKind = async (
    options?: CallOptions,
  ): Promise<{ readonly isBatched: boolean; readonly revision?: number }> => {
    if (batching.isOn || clock.monotonicMs() < batching.recheckMs) return { isBatched: batching.isOn }
    try {
      const { kvs, header } = await client.range({ key: keyIn(records.all, SETTINGS) }, options)
      const isBatched = settingsOf(kvs[0]?.value).batched === true
      if (!isBatched) batching.recheckMs = clock.monotonicMs() + RECHECK_MS
      return { isBatched, revision: header?.revision ?? 0 }
    } catch (error) {
      return { isBatched: refused(error) }
    }
  }
  /** Falls back to ordinary pushes if the servers or the user's permissions rule out `enqueue`. Rethrows otherwise. */
  const refused = (error: unknown): false => {
    if (!lacksBatches(error) && !isDenied(error)) throw error
    batching.recheckMs = clock.monotonicMs() + REFUSED_RECHECK_MS
    return (batching.isOn = false)
  }
  const enqueueOne = (value: Uint8Array): Operation<PushOutcome> => {
    const { read, ...enqueue } = enqueueOperation(records, batching, [value])
    return { ...enqueue, read: (response) => ({ id: read(response)[0] as string, isNew: true }) }
  }
  /** Pushes one segment, or one job with options. */
  const pushRun = async (run: readonly Push[]): Promise<readonly Pushed[]> => {
    const operation = enqueueOperation(
      records,
      batching,
      run.map(({ value }) => value),
    )
    const enqueued = run.every(isPackable) && (await merged(client).write(operation).catch(refused))
    if (enqueued !== false) return enqueued.result.map((id) => ({ id, isNew: true }))
    return pushInBatches(run, async (part) => (await pushAfter(observed().revision, part)) ?? [])
  }

  /**
   * Pushes jobs with ids based on `revision`. Resolves with undefined if `conditions` fail: another client has pushed
   * since, and these jobs would jump the queue.
   */
  const pushAfter = async (
    revision: number,
    pushes: readonly Push[],
    ...conditions: readonly Comparison[]
  ): Promise<readonly PushOutcome[] | undefined> => {
    const parts = ascendingParts(world, pushes.length)
    const additions = pushes.map(({ value, options }, i) =>
      addition(host, makeId(world, revision, {}, parts[i]), value, options),
    )
    const all = client
      .txn()
      .if(...conditions)
      .do(...additions)
    const { result } = await merged(client).write(all.nested())
    return result.succeeded ? result.results : undefined
  }
  const pushTogether = createBatcher(async (pushes: readonly Push[]): Promise<readonly Pushed[]> => {
    const kind = await readKind()
    if (kind.isBatched) {
      const runs = splitIntoSegments(pushes, isPackable)
      return (
        await Promise.all(runs.map(async (run) => pushRun(run).catch((error: unknown) => run.map(() => ({ error })))))
      ).flat()
    }
    const nowMs = clock.monotonicMs()
    const { revision, atMs } = observed()
    if (
      kind.revision === undefined &&
      pushes.length <= MAX_JOBS_PER_TXN &&
      nowMs - atMs < FRESH_MS &&
      nowMs >= contendedUntilMs
    ) {
      const pushed = await pushAfter(revision, pushes, nothingSince(records, revision))
      if (pushed !== undefined) return pushed
      contendedUntilMs = clock.monotonicMs() + CONTENTION_MS
    }
    const newest = kind.revision ?? (await readRevision(host))
    return pushInBatches(pushes, async (part) => (await pushAfter(newest, part)) ?? [])
  }, MAX_JOBS_IN_FLIGHT)

  const pushAlone = async (value: Uint8Array, options: CallOptions & PushOptions): Promise<PushOutcome> => {
    if (options.id !== undefined && (await isPackedId(host, options.id, options)))
      return { id: options.id, isNew: false }
    const kind = isPackable({ value, options }) ? await readKind(options) : undefined
    const enqueued =
      kind?.isBatched === true && (await commitUnconditionally(client, [enqueueOne(value)], options).catch(refused))
    if (enqueued !== false) return enqueued.results[0]
    // Delayed jobs are ordered by due time, so a stale revision in their id is harmless.
    const isNow = startOf(options, clock.wallMs()) === undefined
    const id =
      options.id ??
      makeId(world, isNow ? (kind?.revision ?? (await readRevision(host, options))) : observed().revision, options)
    const { results } = await client
      .txn()
      .do(addition(host, id, value, options))
      .commit(options)
    return results[0] as PushOutcome
  }

  /** Pushes jobs in the given order: as segments if all of them can be packed. */
  const pushSequence = async (pushes: readonly Push[], options?: CallOptions): Promise<PushedInOrder<PushOutcome>> => {
    if (pushes.length === 0) return { outcomes: [] }
    const kind = pushes.every(isPackable) ? await readKind(options) : undefined
    if (kind?.isBatched === true) {
      const enqueued = await enqueueInOrder(host, batching, pushes, options)
      if (enqueued.failure === undefined || enqueued.outcomes.length > 0) return enqueued
      refused(enqueued.failure.error)
    }
    if (clock.monotonicMs() - observed().atMs >= FRESH_MS) await readRevision(host, options)
    return addInOrder(host, { world, lastObserved: observed }, pushes, options)
  }

  // Grouped jobs are sent in order, and apart from the others, which must not fail if the servers lack groups.
  const pushGrouped = createBatcher(async (pushes: readonly Push[]): Promise<readonly Pushed[]> => {
    const { outcomes, failure: stopped } = await pushSequence(pushes)
    return pushes.map((_, i) => outcomes[i] ?? { error: stopped?.error })
  }, MAX_JOBS_IN_FLIGHT)

  const push: Pusher['push'] = async (value, options) => {
    const { id, priority, delayMs, at, signal, timeoutMs, group } = options
    const isPlain = [id, priority, options.front, delayMs, at, signal, timeoutMs].every(
      (option) => option === undefined,
    )
    if (!isPlain || value.length > SMALL_BYTES) return pushAlone(value, options)
    const batcher = group === undefined ? pushTogether : pushGrouped
    const pushed = await batcher({ value, options }).catch((error: unknown) => ({ error }))
    if (!('error' in pushed)) return pushed
    // A role may cover `jobs/`, but not the metadata that another push of the batch writes.
    if (isDenied(pushed.error) && isPackable({ value, options })) return pushAlone(value, options)
    throw pushed.error
  }

  return {
    pushMany: async (pushes, options) => pushMany(host, pushes, options, pushSequence),
    async push(value, options) {
      checkOptions(options, true)
      const pushed = options.replace === true ? replace(host, replacements, value, options) : push(value, options)
      return pushed.catch(async (error: unknown) => Promise.reject(explainRejection(records, [options], error)))
    },
    operation(value, options) {
      checkOptions(options)
      if (batching.isOn && isPackable({ value, options })) return enqueueOne(value)
      if (batching.isOn) rejectPackedId(options)
      const id = options.id ?? makeId(world, observed().revision, options)
      return addition(host, id, value, options)
    },
  }
}

async function replace(
  host: Host,
  replacements: LatestWins<boolean>,
  value: Uint8Array,
  options: SinglePushOptions,
): Promise<PushOutcome> {
  const { id } = options
  if (id === undefined || isGeneratedId(id))
    refuse('invalid-request', 'replace needs an id of your own, which names the job to replace')
  const job = newJobOf(host.records, id, options, host.clock.wallMs())
  const replacement = { ...job, id, value, addition: addition(host, id, value, options) }
  const { result: isNew, isFirst } = await replacements(id, async () => replaceJob(host, replacement, options), options)
  return { id, isNew: isNew && isFirst }
}

/** Names the option for which the servers have rejected a push. Returns other errors as they are. */
export function explainRejection(records: Records, options: readonly PushOptions[], error: unknown): unknown {
  if (options.some(isWidePlace))
    return explainLackOfOrder(records, 'a priority beyond ±9, or a push to the front', error)
  return options.some(({ group }) => group !== undefined) ? explainRefusal(records, error) : error
}

const isDenied = (error: unknown): boolean => error instanceof SkeinError && error.code === 'permission-denied'

async function addInOrder(
  host: Host,
  {
    world,
    lastObserved: observed,
  }: { readonly world: ClientEnvironment; readonly lastObserved: () => ObservedRevision },
  pushes: readonly Push[],
  options?: CallOptions,
): Promise<PushedInOrder<PushOutcome>> {
  return pushInOrder(pushes, MAX_JOBS_PER_TXN, async (run) => {
    const parts = ascendingParts(world, run.length)
    const additions = run.map(({ value, options: own }, i) =>
      addition(host, own.id ?? makeId(world, observed().revision, own, parts[i]), value, own),
    )
    return (await commitUnconditionally(host.client, additions, options)).results
  })
}

async function enqueueInOrder(
  { client, records }: Host,
  batching: Batching,
  pushes: readonly Push[],
  options?: CallOptions,
): Promise<PushedInOrder<PushOutcome>> {
  return pushInOrder(pushes, MAX_SEGMENT_JOBS, async (run) => {
    const values = run.map(({ value }) => value)
    const { results } = await commitUnconditionally(client, [enqueueOperation(records, batching, values)], options)
    return results[0].map((id) => ({ id, isNew: true }))
  })
}

async function readRevision({ client, records }: Host, options?: CallOptions): Promise<number> {
  return (await client.range({ key: keyIn(records.jobs, ''), countOnly: true }, options)).header?.revision ?? 0
}

/** Checks every job before the first is sent, and leaves out those whose id is taken by an earlier or a packed one. */
async function pushMany(
  host: Host,
  pushes: readonly Push[],
  options: CallOptions,
  pushSequence: (pushes: readonly Push[], options: CallOptions) => Promise<PushedInOrder<PushOutcome>>,
): Promise<readonly string[]> {
  const seen = new Set<string>()
  const fresh: Push[] = []
  for (const one of pushes) {
    const { id, group } = one.options
    checkOptions(one.options)
    if (id !== undefined) checkClaimable(host.records, id)
    if (id !== undefined && group !== undefined) checkGroupedId(host.records, id, group)
    const isDuplicate = id !== undefined && (seen.has(id) || (await isPackedId(host, id, options)))
    if (id !== undefined) seen.add(id)
    if (!isDuplicate) fresh.push(one)
  }
  const { outcomes, failure: stopped } = await pushSequence(fresh, options)
  const ids = new Map(outcomes.map(({ id }, i) => [fresh[i], id]))
  if (stopped === undefined) return pushes.map((one) => one.options.id ?? (ids.get(one) as string))
  const error = explainRejection(
    host.records,
    pushes.map((one) => one.options),
    stopped.error,
  )
  if (!(error instanceof SkeinError) || outcomes.length === 0) throw error
  const pushed = pushes.indexOf(fresh[outcomes.length] as Push)
  const { code, hint, details } = error
  const message = `only the first ${pushed} of ${pushes.length} jobs are known to be pushed: ${error.message}`
  // Not retryable: repeating the call would push those jobs a second time.
  throw new SkeinError({ code, message, hint, retryable: false, details: { ...details, pushed } }, { cause: error })
}

/** Deduplicates against packed jobs, which have no key that a transaction could compare. */
async function isPackedId({ client, records }: Host, id: string, { signal, timeoutMs }: CallOptions): Promise<boolean> {
  const options = { ...(signal && { signal }), ...(timeoutMs !== undefined && { timeoutMs }) }
  return isPacked(client, records, id, options).catch((error: unknown) => {
    // A producer of an ordinary queue needs no permission for these keys.
    if (isDenied(error)) return false
    throw error
  })
}

function rejectPackedId({ id }: PushOptions): void {
  if (id === undefined || locateJob(id) === undefined) return
  const message = `in a batched queue, op.push cannot deduplicate the generated id ${id}`
  throw new SkeinError({ ...failure('invalid-request', message), hint: 'Use push, omit the id, or give it a prefix.' })
}

/** Whether a job can share a key with others: it is small, and has no options. */
function isPackable({ value, options }: { readonly value: Uint8Array; readonly options: PushTimes }): boolean {
  return !hasPlace(options) && !hasRetryOptions(options) && value.length <= MAX_PACKED_JOB_BYTES
}

/** Pushes jobs in concurrent, independent batches. Sequential batches would time out one by one in an outage. */
async function pushInBatches(
  pushes: readonly Push[],
  push: (part: readonly Push[]) => Promise<readonly PushOutcome[]>,
): Promise<readonly Pushed[]> {
  const parts: Promise<readonly Pushed[]>[] = []
  for (let i = 0; i < pushes.length; i += MAX_JOBS_PER_TXN) {
    const part = pushes.slice(i, i + MAX_JOBS_PER_TXN)
    parts.push(push(part).catch((error: unknown) => part.map(() => ({ error }))))
  }
  return (await Promise.all(parts)).flat()
}

/** A compare that holds if no job id is based on this or a later revision, so that a new id sorts last. */
function nothingSince({ space, jobs }: Records, revision: number): Comparison {
  const interval = { key: keyIn(jobs, orderOf(revision)), rangeEnd: keyIn(jobs, '1') }
  const operand = { type: 'create', revision: 0 } as const
  return { space, compare: { ...interval, result: COMPARE_RESULT.equal, target: COMPARE_TARGET.create, operand } }
}

/** The operation that adds a job. It is a no-op if a caller-chosen id is in use. */
function addition(host: Host, id: string, value: Uint8Array, options: PushTimes): Operation<PushOutcome> {
  const { client, records, clock } = host
  const { jobs, later, about } = records
  const nowMs = clock.wallMs()
  const atMs = startOf(options, nowMs)
  const isUsual = !needsMetadata(options)
  if (isUsual && options.id === undefined) return { ...jobs.op.put(id, value), read: () => ({ id, isNew: true }) }
  const { metadata, before } = newJobOf(records, id, options, nowMs)
  const added =
    atMs !== undefined && atMs > nowMs ? delayOperations(records, id, value, atMs) : [jobs.op.put(id, value)]
  const isNew = options.id === undefined ? [] : [jobs.when(id).missing(), later.when(id).missing()]
  const { read, ...nested } = client
    .txn()
    .if(...isNew)
    // The metadata goes first, so that the servers index the job once, in its final place.
    .do(...before, ...(isUsual ? [] : [about.op.put(id, metadata)]), ...added)
    .nested()
  return { ...nested, read: (response) => ({ id, isNew: read(response).succeeded }) }
}

function newJobOf(records: Records, id: string, options: PushTimes, nowMs: number): NewJob {
  const { group, keepResult } = options
  if (options.id !== undefined) checkClaimable(records, id)
  if (group !== undefined) checkGroupedId(records, id, group)
  const metadata = metadataOfPush(id, options, nowMs)
  const { priority } = metadata
  // Older servers would ignore the group or the priority. They reject this operation instead.
  const guard =
    (group ?? priority) === undefined ? [] : [packedOperation(records, group === undefined ? 'check' : 'control')]
  if (isWidePlace(options)) guard.push(packedOperation(records, 'index'))
  const stale = keepResult === undefined || options.id === undefined ? [] : [records.results.op.delete(id)]
  return { metadata, before: [...guard, ...stale] }
}

/** A job that no worker can claim would wait for ever, although its push has succeeded. */
function checkClaimable(records: Records, id: string): void {
  if (!isUnclaimable(records, id)) return
  const message = 'the id of the job is too long: the key of a worker’s claim on it would exceed the size limit'
  throw new SkeinError({
    ...failure('invalid-request', message),
    hint: 'Use a shorter id, such as a hash of this one.',
  })
}
