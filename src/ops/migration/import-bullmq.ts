/**
 * Moves the pending jobs of a BullMQ queue to the Skein queue of the same name, while workers of both are running. It
 * pauses the BullMQ queue, and returns when no job is active there and nothing more can be moved.
 */
import { EMPTY, failure, SkeinError } from '../../platform/base/index.ts'
import { ImportTarget } from '../../client/bullmq/index.ts'
import { codecs, type Client, type JobQueue, type Operation, type PushOptions } from '../../client/index.ts'
import { translateJob, type Translation } from './bullmq-job.ts'
import { configureCallOf } from './bullmq-limits.ts'
import { BullmqQueue, PENDING_STATES, type BullmqJob, type BullmqScheduler, type BullmqState } from './bullmq-queue.ts'
import { matchesReceipt, Receipts } from './bullmq-receipts.ts'
import { translateRecord } from './bullmq-record.ts'
import { rejectionOf } from './common.ts'
import { QuotaForecast } from './quota-forecast.ts'
import type { MigrationClock, RedisConnection, Reporter } from './types.ts'

export type BullmqImport = {
  readonly client: Client
  readonly redis: RedisConnection
  readonly clock: MigrationClock
  readonly reporter: Reporter
  readonly queue: string
  /** BullMQ's key prefix. */
  readonly prefix: string
  readonly dryRun: boolean
  /** What the quota of the space leaves, for a dry run. Default: unknown. */
  readonly freeBytes?: number | undefined
  /** Also move jobs that would lose a BullMQ option which the import drops (`--lossy`). */
  readonly lossy: boolean
  /** Fill the queue of `skein/bullmq` instead of a native one (`--backend`). */
  readonly toBackend?: boolean
  /** Called for each moved job whose id in Skein differs from its id in BullMQ. */
  readonly onRenamed: (bullmqId: string, skeinId: string) => void
}

export type BullmqResult = { readonly moved: number; readonly schedulers: readonly BullmqScheduler[] }

type Movable = Extract<Translation, { type: 'job' }>

type State = BullmqImport & {
  readonly source: BullmqQueue
  readonly target: JobQueue<Uint8Array>
  /** Only with `toBackend`. */
  readonly backend: ImportTarget | undefined
  readonly receipts: Receipts
  /** Only in a dry run. */
  readonly forecast: QuotaForecast | undefined
  /** How many moved jobs behave differently in each way. */
  readonly differences: Map<string, number>
  /** The jobs that the current scan of the BullMQ queue could not move: the reason, by job id. */
  readonly unmoved: Map<string, string>
  /** The ids of jobs that were pushed to Skein, but changed in Redis before they could be removed there. */
  readonly diverged: Set<string>
  readonly counts: { moved: number; renamed: number }
  /** The due time and id of the delayed job that was moved last, to keep delayed jobs in order in Skein. */
  previous: { readonly dueMs: number; readonly id: string }
}

const POLL_MS = 200
const MAX_CONFLICTS = 100
const DIVERGED =
  'it was changed, removed or started in BullMQ while it was being moved, and Skein has its earlier version: correct or cancel that one, and remove the job from BullMQ'
const HAS_SUCCESSOR = 'keepLastIfActive has kept another job behind it: let a BullMQ worker finish it, and import again'

export async function importBullmq(options: BullmqImport): Promise<BullmqResult> {
  const { client, redis, queue, dryRun, reporter } = options
  const source = new BullmqQueue(redis, options.prefix, queue)
  const nowMs = (): number => options.clock.now().getTime()
  const backend = options.toBackend
    ? new ImportTarget(client, `${options.prefix}:${queue}`, await source.lastId(), nowMs)
    : undefined
  const state: State = {
    ...options,
    source,
    target: client.queue(backend?.nativeName ?? queue, codecs.bytes),
    backend,
    receipts: new Receipts(client, queue, source.address),
    forecast: dryRun ? new QuotaForecast(options.freeBytes ?? Number.POSITIVE_INFINITY) : undefined,
    differences: new Map(),
    unmoved: new Map(),
    diverged: new Set(),
    counts: { moved: 0, renamed: 0 },
    previous: { dueMs: 0, id: '' },
  }
  const settings = await source.settings()
  await source.requireBullmq(settings, options.lossy)
  // Check both stores first, so that the BullMQ queue is not left paused by an import that cannot move anything.
  await source.requireWritable()
  await state.receipts.requireWritable(state.target.op.push(EMPTY, { id: 'probe', attempts: 1 }))
  if (settings.has('paused') && !(await state.target.settings()).paused)
    reporter.notice(
      'the BullMQ queue is already paused, and the Skein queue is not: its workers will run the moved jobs',
    )
  if (dryRun) await pass(state)
  else {
    await state.receipts.begin()
    await source.pause()
    await drain(state)
    await state.receipts.finish(async (id) => (await source.job(id)) !== undefined)
  }
  await reportRemainder(state, settings)
  return { moved: state.counts.moved, schedulers: await source.schedulers() }
}

async function drain(state: State): Promise<void> {
  for (let hasWaited = false; ;) {
    // Count BullMQ's active jobs before moving the pending ones, because an active job that fails becomes pending
    // again.
    let active = 0
    for await (const id of allIds(state.source, 'active')) if (await state.source.isLocked(id)) active++
    const before = state.counts.moved
    await pass(state)
    if (state.counts.moved > before) continue
    if (active === 0) return
    if (!hasWaited) state.reporter.notice(`waiting for ${active} active jobs of BullMQ to finish`)
    hasWaited = true
    await state.clock.sleep(POLL_MS)
  }
}

/** Tries once to move each pending BullMQ job. One that changes state meanwhile may be missed until the next call. */
async function pass(state: State): Promise<void> {
  state.unmoved.clear()
  state.previous = { dueMs: 0, id: '' }
  for (const from of PENDING_STATES) {
    for (
      let offset = 0, ids = await state.source.ids(from, 0);
      ids.length > 0;
      ids = await state.source.ids(from, offset)
    )
      for (const id of ids) if (!(await visit(state, id))) offset++
  }
}

/** Moves one BullMQ job to Skein if possible, and resolves with whether it was removed from Redis. */
async function visit(state: State, id: string): Promise<boolean> {
  const { source, receipts, clock } = state
  const job = await source.job(id)
  if (job === undefined || job.isNextOfScheduler) return false
  if (!job.isQueuePaused && !state.dryRun) {
    const hint = 'Stop what calls queue.resume(), and run the import again.'
    throw new SkeinError({ ...failure('contended', 'the BullMQ queue was resumed during the import'), hint })
  }
  const problem = await ensurePushed(state, job).catch(rejectionOf)
  if (problem !== undefined) state.unmoved.set(id, problem)
  else if (state.dryRun) state.counts.moved++
  else if (await source.remove(job, clock.now().getTime())) {
    state.diverged.delete(id)
    state.counts.moved++
    await receipts.release(job)
    return true
  } else state.diverged.add(id)
  return false
}

/**
 * Pushes a job to Skein unless an earlier import did. Resolves with the reason if the job must stay in Redis instead.
 */
async function ensurePushed(state: State, job: BullmqJob): Promise<string | undefined> {
  const receipt = await state.receipts.find(job)
  if (receipt !== undefined) return matchesReceipt(job, receipt, state.clock.now().getTime()) ? undefined : DIVERGED
  if (job.hasSuccessor) return HAS_SUCCESSOR
  if (state.backend !== undefined) return pushToBackend(state, state.backend, job)
  const translation = translateJob(job)
  if (translation.type === 'unmovable') return translation.reason
  const losses = translation.losses.join(', and ')
  if (losses !== '' && !state.lossy) return `it would lose ${losses}; --lossy accepts that`
  const problem = await push(state, job, translation)
  if (problem !== undefined) return problem
  if (losses !== '') state.reporter.notice(`job ${JSON.stringify(job.id)} loses ${losses}`)
  for (const difference of translation.differences) countDifference(state, difference)
  return undefined
}

function countDifference({ differences }: State, difference: string): void {
  differences.set(difference, (differences.get(difference) ?? 0) + 1)
}

async function pushToBackend(state: State, backend: ImportTarget, job: BullmqJob): Promise<string | undefined> {
  const translation = translateRecord(job, await state.source.history(job.id))
  if (translation.type === 'unmovable') return translation.reason
  let { id } = translation.imported
  for (let attempt = 0; attempt < MAX_CONFLICTS; attempt++) {
    const operation = await backend.plan({ ...translation.imported, id })
    if (operation === undefined && translation.isIdChosen) return idInUse(job.id)
    if (operation === undefined) id = undefined
    else if (await commitPush(state, job, operation, id)) {
      if (job.hasLogs) countDifference(state, 'lose their logs')
      return undefined
    }
  }
  return `other clients changed the Skein queue before each of ${MAX_CONFLICTS} attempts`
}

/** Resolves with false if a condition of the push does not hold, as when its id is taken. */
async function commitPush(
  state: State,
  job: BullmqJob,
  operation: Operation<string>,
  id: string | undefined,
): Promise<boolean> {
  if (state.forecast !== undefined) {
    const isFree = await state.receipts.rehearsePush(job, operation, state.forecast)
    if (isFree && id !== job.id) state.counts.renamed++
    return isFree
  }
  const pushed = await state.receipts.pushWithReceipt(job, operation)
  if (pushed === undefined || pushed === job.id) return pushed !== undefined
  state.counts.renamed++
  state.onRenamed(job.id, pushed)
  return true
}

async function push(
  state: State,
  job: BullmqJob,
  { value, options, isIdChosen }: Movable,
): Promise<string | undefined> {
  const { id, ...withoutId } = options
  const startMs = startOf(state, job.dueMs, id ?? '')
  const attempt = async (base: PushOptions): Promise<boolean> =>
    commitPush(state, job, state.target.op.push(value, { ...base, ...startMs }), base.id)
  // An id from BullMQ's counter may belong to an unrelated job in Skein: if it is taken, push again with a generated
  // id.
  return (await attempt(options)) || (!isIdChosen && (await attempt(withoutId))) ? undefined : idInUse(id)
}

/**
 * Returns a delayed job's due time in Skein, which orders jobs due in the same millisecond by id rather than by arrival
 * as BullMQ does. A job whose id would overtake its predecessor is due a millisecond later.
 */
function startOf(state: State, dueMs: number, id: string): Pick<PushOptions, 'at'> {
  const now = state.clock.now()
  if (dueMs <= now.getTime()) return {}
  const { previous } = state
  // An empty id is generated by Skein. Generated ids ascend, but their order relative to explicit ids is unknown.
  const isInOrder = id === '' ? previous.id === '' : previous.id !== '' && id > previous.id
  state.previous = { id, dueMs: dueMs > previous.dueMs ? dueMs : previous.dueMs + (isInOrder ? 0 : 1) }
  now.setTime(state.previous.dueMs)
  return { at: now }
}

const idInUse = (id: string | undefined): string =>
  `the Skein queue already has a job with the id ${JSON.stringify(id)}`

async function reportRemainder(state: State, settings: ReadonlyMap<string, string>): Promise<void> {
  const { source, reporter, unmoved, counts } = state
  for (const id of state.diverged) unmoved.set(id, DIVERGED)
  for await (const id of allIds(source, 'waiting-children'))
    unmoved.set(id, `it is the parent of a flow, and ${state.backend ? 'flows are not moved' : 'Skein has no flows'}`)
  for await (const id of allIds(source, 'active'))
    if (!(await source.isLocked(id)))
      unmoved.set(id, 'it is stalled: run a BullMQ worker, which requeues it, and import again')
  for (const [id, reason] of unmoved) reporter.problem(`job ${JSON.stringify(id)}`, reason)
  for (const id of source.binaryIds) reporter.problem(`job ${id}`, 'its id is not UTF-8')
  if (await source.hasGroups()) reporter.problem('every job in a group', 'BullMQ Pro added groups during the import')

  const failed = await source.failedCount()
  if (failed > 0)
    reporter.notice(`${failed} failed jobs stay in Redis: to move them, call queue.retryJobs() and import again`)
  if (counts.renamed > 0) reporter.notice(`${counts.renamed} jobs have another id in Skein`)
  for (const [difference, count] of state.differences) reporter.notice(`${count} jobs ${difference}`)
  state.forecast?.warnIfTight(reporter)
  const call = configureCallOf(state.queue, settings)
  if (call === undefined) return
  const remedy = state.backend ? 'setGlobalConcurrency or setGlobalRateLimit' : call
  reporter.notice(`the queue's limits are not moved; to set them in Skein, call ${remedy}`)
}

async function* allIds(source: BullmqQueue, state: BullmqState): AsyncGenerator<string> {
  for (let offset = 0; ;) {
    const ids = await source.ids(state, offset)
    if (ids.length === 0) return
    yield* ids
    offset += ids.length
  }
}
