/**
 * Job schedulers. Each has one pending job, and the worker that starts it adds the next. BullMQ computes the ticks of
 * a cron pattern, and the back end those of `every`.
 */
import type { JobsOptions, RepeatableOptions, RepeatOptions, RepeatStrategy } from 'bullmq'
import { text } from '../../platform/base/index.ts'
import { checkAddition, insertJob } from './add.ts'
import { deleteJob, loadJob, type Job } from './job-store.ts'
import { idAfter, type QueueKeys } from './keys.ts'
import { numeric, withNumbers } from './numbers.ts'
import type { BoundQueue, Session } from './session.ts'
import { transact, type Transaction } from './transaction.ts'

type Scheduler = Omit<RepeatableOptions, 'offset'> & {
  readonly offset?: number | undefined
  /** The number in the pending job's id. It is the job's tick, unless an earlier job has that id. */
  readonly nextMs: number
  readonly tickMs?: number | undefined
  readonly iterations: number
  readonly template: { readonly data: unknown; readonly opts: JobsOptions }
}
export type Tick = {
  readonly id: string
  /** The next tick of a cron pattern. */
  readonly nextMs: number
  readonly jobOptions: JobsOptions & { readonly repeat?: RepeatOptions }
  /** The application's own way to compute the ticks of a pattern. */
  readonly strategy: RepeatStrategy | undefined
}
type Upsert = Tick & { readonly repeat: RepeatableOptions; readonly template: Scheduler['template'] }

/** How many ticks of `every` an upsert skips because their jobs exist. */
const MAX_SKIPPED_TICKS = 32
/** The resolution of a cron pattern. */
const SECOND_MS = 1_000

const jobIdOf = (id: string, tickMs: number): string => `repeat:${id}:${tickMs}`

/** Workers of 0.7.0 advance `nextMs`, and leave `tickMs` behind. */
const tickOf = ({ nextMs, tickMs = nextMs }: Scheduler): number => (nextMs - tickMs < SECOND_MS / 2 ? tickMs : nextMs)

const withNumericTimes = <Repeat extends Pick<Scheduler, 'every' | 'offset'>>(repeat: Repeat): Repeat =>
  withNumbers(repeat, ['every', 'offset'])

async function readScheduler(tx: Transaction, queue: QueueKeys, id: string): Promise<Scheduler | undefined> {
  const scheduler = await tx.get<Scheduler>(queue.own('schedulers', id))
  return scheduler && withNumericTimes(scheduler)
}

/** Whether a scheduler depends on this job to continue. */
export async function isScheduled(tx: Transaction, { queue, id, record: { repeatJobKey } }: Job): Promise<boolean> {
  if (repeatJobKey === undefined) return false
  const scheduler = await readScheduler(tx, queue, repeatJobKey)
  return scheduler !== undefined && id === jobIdOf(repeatJobKey, scheduler.nextMs)
}

/** Missed ticks are skipped. Ticks fall `offset` after the multiples of `every`. */
function nextTick(
  every: number,
  { offset, startDate }: Pick<Scheduler, 'offset' | 'startDate'>,
  lastMs: number | undefined,
  nowMs: number,
): number {
  const inThisPeriodMs = nowMs - (nowMs % every) + (offset ?? 0)
  const upcomingMs = Math.floor(inThisPeriodMs > nowMs ? inThisPeriodMs : inThisPeriodMs + every)
  if (lastMs !== undefined) return lastMs + every >= nowMs ? Math.floor(lastMs + every) : upcomingMs
  if (startDate) return Math.max(startDate, nowMs)
  return (offset ?? 0) > 0 ? upcomingMs : nowMs
}

/** The next tick of a pattern. If BullMQ has computed it from a wrong clock, it is computed again. */
async function patternTick(session: Session, tick: Tick, name: string, lastMs: number | undefined): Promise<number> {
  const { nextMs, jobOptions } = tick
  const correctionMs = session.correctionMs()
  if (correctionMs === 0) return nextMs
  // BullMQ does not pass on the option `immediately`.
  if (lastMs === undefined && nextMs <= (jobOptions.timestamp ?? 0)) return session.nowMs()
  const fromMs = Math.max(session.nowMs(), lastMs ?? 0)
  const bullmq = session.loadBullmq('') as { readonly defaultRepeatStrategy?: RepeatStrategy } | undefined
  const strategy = tick.strategy ?? bullmq?.defaultRepeatStrategy
  const computedMs = jobOptions.repeat && (await strategy?.(fromMs, jobOptions.repeat, name))
  // Without BullMQ's code, one tick is off the pattern, but the schedule does not stand still.
  return computedMs ?? Math.max(nextMs + Math.min(0, correctionMs), fromMs + SECOND_MS)
}

/** Stores the scheduler with its next job. Resolves with that job's id and delay. */
async function schedule(
  tx: Transaction,
  queue: QueueKeys,
  id: string,
  scheduler: Scheduler,
  options: JobsOptions,
): Promise<[string, number]> {
  const timestamp = tx.session.nowMs()
  const [jobId, delay] = [jobIdOf(id, scheduler.nextMs), Math.max(0, tickOf(scheduler) - timestamp)]
  const { name, template } = scheduler
  // BullMQ computes the following tick of a pattern from `prevMillis`.
  const opts = { ...options, jobId, delay, ...(!scheduler.every && { prevMillis: tickOf(scheduler) }) }
  const priority = numeric('priority', opts.priority ?? 0)
  const record = { name, data: template.data, opts, timestamp, delay, priority, repeatJobKey: id }
  checkAddition({ queue, id: jobId, record })
  tx.put(queue.own('schedulers', id), scheduler)
  await insertJob(tx, { queue, id: jobId, record, state: undefined })
  return [jobId, delay]
}

export async function upsertScheduler({ session, queue }: BoundQueue, upsert: Upsert): Promise<[string, number]> {
  const { id, template, jobOptions } = upsert
  const repeat = withNumericTimes(upsert.repeat)
  const { every } = repeat
  const upsertIn = async (tx: Transaction): Promise<[string, number]> => {
    const old = await readScheduler(tx, queue, id)
    // An application upserts its schedulers at each start, before its workers can drain a full store.
    tx.isClaimed = old !== undefined
    const pending = old && (await loadJob(tx, queue, jobIdOf(id, old.nextMs)))
    const isReplaced = pending !== undefined && ['delayed', 'waiting', 'prioritized'].includes(pending.state)
    const lastMs = old?.every === every ? old?.nextMs : undefined
    let nextMs = every
      ? nextTick(every, repeat, lastMs, session.nowMs())
      : await patternTick(session, upsert, repeat.name, undefined)
    const phase = every ? Math.floor(nextMs % every) : 0
    const offset = repeat.offset || (isReplaced ? old?.offset : phase)
    if (isReplaced && every && lastMs !== undefined) nextMs = lastMs
    if (isReplaced) deleteJob(tx, pending)
    const tickMs = nextMs
    for (let skipped = 0; (await loadJob(tx, queue, jobIdOf(id, nextMs))) !== undefined; skipped++) {
      const details = { command: 'addJobScheduler', jobId: jobIdOf(id, nextMs) }
      if (every ? skipped === MAX_SKIPPED_TICKS : !isReplaced || skipped === SECOND_MS / 2 - 1)
        throw session.wording.error(every ? 'ticksTaken' : 'tickTaken', details)
      // The job of this tick was promoted. Redis overwrites it, even while it runs. Here the new one gets the next id.
      nextMs += every || 1
    }
    return schedule(
      tx,
      queue,
      id,
      { ...repeat, offset, nextMs, tickMs: every ? undefined : tickMs, iterations: old?.iterations ?? 1, template },
      jobOptions,
    )
  }
  return session.inOrder(queue.own('schedulers', id), async () => transact(session, upsertIn))
}

/** Adds the job after `producerId`, unless that is no longer the scheduler's. Resolves with its id. */
export async function advanceScheduler(
  { session, queue }: BoundQueue,
  tick: Tick,
  producerId: string | undefined,
  persists: () => boolean,
): Promise<string | null> {
  const { id, jobOptions } = tick
  const advance = async (tx: Transaction): Promise<string | null> => {
    const old = await readScheduler(tx, queue, id)
    if (old === undefined || producerId !== jobIdOf(id, old.nextMs)) return null
    const nextMs = old.every
      ? nextTick(old.every, old, old.nextMs, session.nowMs())
      : await patternTick(session, tick, old.name, old.nextMs)
    if ((await loadJob(tx, queue, jobIdOf(id, nextMs))) !== undefined) {
      tx.emit(queue, { event: 'duplicated', jobId: jobIdOf(id, nextMs) })
      return null
    }
    return (
      await schedule(tx, queue, id, { ...old, nextMs, tickMs: undefined, iterations: old.iterations + 1 }, jobOptions)
    )[0]
  }
  return transact(session, advance, { persists, isClaimed: true })
}

/** Resolves with whether the scheduler existed. Its job is removed with it if that is still delayed. */
export async function removeScheduler({ session, queue }: BoundQueue, id: string): Promise<boolean> {
  return transact(session, async (tx) => {
    const scheduler = await readScheduler(tx, queue, id)
    if (scheduler === undefined) return false
    tx.delete(queue.own('schedulers', id))
    const pending = await loadJob(tx, queue, jobIdOf(id, scheduler.nextMs))
    if (pending?.state !== 'delayed') return true
    deleteJob(tx, pending)
    tx.emit(queue, { event: 'removed', jobId: pending.id, prev: 'delayed' })
    return true
  })
}

/** A scheduler as the strings that BullMQ parses. */
export async function describeScheduler(
  { session, queue }: BoundQueue,
  id: string,
): Promise<{ readonly fields: Record<string, string>; readonly nextMs: number } | undefined> {
  const scheduler = await transact(session, async (tx) => readScheduler(tx, queue, id))
  if (scheduler === undefined) return undefined
  const { nextMs: _, tickMs: __, iterations, template, ...repeat } = scheduler
  const [data, opts] = [template.data, template.opts]
    .map((value) => JSON.stringify(value))
    .map((json) => (json === '{}' ? undefined : json))
  const entries = Object.entries({ ...repeat, ic: iterations, data, opts }).filter(
    ([, value]) => (value ?? undefined) !== undefined,
  )
  return {
    fields: Object.fromEntries(entries.map(([name, value]) => [name, String(value)])),
    nextMs: tickOf(scheduler),
  }
}

/** Each scheduler's id and next tick, soonest first. */
export async function listSchedulers({ session, queue }: BoundQueue): Promise<readonly (readonly [string, number])[]> {
  const prefix = queue.own('schedulers')
  const found = await session.client.scan({ prefix }).all()
  return found
    .map(({ key, value }) => [idAfter(prefix, key), tickOf(JSON.parse(text(value)) as Scheduler)] as const)
    .toSorted(([, a], [, b]) => a - b)
}
