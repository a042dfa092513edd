/**
 * Stored schedules, as applications set, read and delete them. Any worker of the queue fires them (`scheduler.ts`).
 *
 * Every write is a compare-and-swap on the schedule's record, and moves its entry in the index `timetable/` in the same
 * transaction. No job carries the chain of ticks, so no failure, `cancel` or `purge` can end it.
 */
import { EMPTY, equalBytes, refuse, SkeinError } from '../../../platform/base/index.ts'
import { decodeScheduleRecord, encodeScheduleRecord, type ScheduleRecord } from '../../../protocol/wire/index.ts'
import { decodeValue, encodeValue, type Codec } from '../../codec.ts'
import type { Entry } from '../../keys/entry.ts'
import { inMilliseconds, inOneUnit, type Duration } from '../../durations.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { ClusterTime } from '../../primitives/cluster-time.ts'
import { checkTypes, type CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { ClientEnvironment } from '../../wait-scope.ts'
import { encodeWritableName } from '../../well-formed-names.ts'
import { dueKey, keyIn, type Records } from '../key-layout.ts'
import type { PushOptions } from '../producer/push-options.ts'
import { CONFLICT, retryConflicts } from '../../keys/conflicts.ts'
import { Deadline, type DeadlineHost } from '../../keys/deadline.ts'
import type { LatestWins } from '../contention.ts'
import { explainRejection } from '../producer/addition.ts'
import type { Pusher } from '../producer/push.ts'
import { LATE_MS, tickOf, tickOptions, type Schedule, type TickAfter } from './schedule.ts'

/** The options of `Schedules.set`, which include those of each job. */
export type ScheduleOptions = Omit<PushOptions, 'id' | 'at' | 'delayMs' | 'delay' | 'replace'> & {
  /** Drops a tick that no worker has fired within this time, and within a minute. Default: no limit. */
  readonly catchUpMs?: number
  /** The same as a time, such as `'12h'`. */
  readonly catchUp?: Duration
}

/** A schedule that `Schedules.set` has stored. */
export type StoredSchedule<T> = {
  /** The name that was given to `set`. */
  readonly name: string
  /** When it ticks. A cron expression that was given as a string is `{ cron }`. */
  readonly schedule: { readonly cron: string; readonly zone?: string } | { readonly everyMs: number }
  /** The value of each job. Throws `codec-failed` if decoding fails. */
  readonly value: T
  /** The options that were given to `set`. */
  readonly options: ScheduleOptions
  /** The last tick that pushed a job, in Unix milliseconds. Undefined before the first. */
  readonly lastMs: number | undefined
  /** The next tick, in Unix milliseconds. It lies in the past while the queue has no worker. */
  readonly nextMs: number
}

/** The stored schedules of a queue, which its workers fire. */
export interface Schedules<T> {
  /**
   * Creates or replaces a schedule. Each tick pushes a job, unless the schedule's last job is still waiting, active or
   * delayed. Writes only on a change, so every instance can call it at startup.
   *
   * ```ts
   * const reports = client.queue<{ user: string }>('reports')
   * await reports.schedules.set('digest-ada', { cron: '0 9 * * mon', zone: 'Europe/London' }, { user: 'ada' })
   * ```
   */
  set(
    name: string,
    schedule: string | StoredSchedule<T>['schedule'] | { readonly every: Duration },
    value: T,
    options?: CallOptions & ScheduleOptions,
  ): Promise<void>
  /** Resolves with a schedule, or with undefined if there is none. */
  get(name: string, options?: CallOptions): Promise<StoredSchedule<T> | undefined>
  /** Deletes a schedule. The jobs that it has pushed stay. Resolves with false if it does not exist. */
  delete(name: string, options?: CallOptions): Promise<boolean>
  /** Lists the schedules, in name order. */
  list(options?: CallOptions): AsyncIterable<StoredSchedule<T>>
}

export type ScheduleHost = {
  /** Its wall clock is the cluster time. */
  readonly world: ClientEnvironment
  readonly client: StoreCalls
  readonly time: ClusterTime
  readonly records: Records
  readonly pusher: Pusher
  readonly transactions: DeadlineHost
}

type Definition = Pick<ScheduleRecord, 'schedule' | 'options' | 'value'>

/** A tick writes the value twice in one request: to the job, and to the record. */
const MAX_VALUE_BYTES = 262_144
const PAGE = 100
const PER_JOB_OPTIONS = ['id', 'at', 'delayMs', 'replace'] as const

export function schedulesOf<T>(host: ScheduleHost, codec: Codec<T>, changes: LatestWins<unknown>): Schedules<T> {
  const { schedules } = host.records
  return {
    async set(name, schedule, value, given) {
      checkName(name)
      checkTypes(given)
      const { signal, timeoutMs, ...options } = inMilliseconds(given) ?? {}
      const definition = definitionOf(
        inMilliseconds(schedule, ['every']),
        encodeValue(codec, keyIn(schedules, name), value),
        options,
      )
      const callOptions = { ...(signal && { signal }), ...(timeoutMs !== undefined && { timeoutMs }) }
      const write = prepareSet(host, name, definition, callOptions)
      await changes(`the schedule ${name}`, write, callOptions).catch((error: unknown) => {
        throw explainRejection(host.records, [options], error)
      })
    },
    async get(name, options) {
      const entry = await schedules.get(name, options)
      return entry && describe(entry, codec)
    },
    async delete(name, options) {
      const write = async (): Promise<boolean> => deleteSchedule(host, name, options)
      return (await changes(`the schedule ${name}`, write, { ...options, isAlwaysSent: true })).result === true
    },
    async *list(options) {
      for await (const entry of schedules.scan({ ...options, pageSize: PAGE })) {
        const stored = describe(entry, codec)
        if (stored !== undefined) yield stored
      }
    },
  }
}

function checkName(name: unknown): void {
  if (typeof name !== 'string' || name === '') refuse('invalid-request', 'the name of a schedule is a non-empty string')
  encodeWritableName('the name of the schedule', name)
}

function definitionOf(schedule: Schedule, value: Uint8Array, options: ScheduleOptions): Definition {
  if (typeof schedule !== 'string' && (typeof schedule !== 'object' || (schedule as unknown) === null)) {
    const message = 'a stored schedule is a cron expression, { cron, zone } or { everyMs }'
    refuse('invalid-request', message, 'Only queue.repeat takes a function.')
  }
  if (
    typeof schedule === 'object' &&
    'everyMs' in schedule &&
    (schedule as { readonly zone?: unknown }).zone !== undefined
  )
    refuse('invalid-request', 'a schedule with everyMs has no zone', 'Use { cron, zone } for local times.')
  if (value.length > MAX_VALUE_BYTES) {
    const message = `the value of a schedule has at most ${MAX_VALUE_BYTES} bytes, not ${value.length}`
    refuse('request-too-large', message, 'Store the data under a key, and schedule that key’s name.')
  }
  const stored = canonical({ ...options, keepResult: inOneUnit(options.keepResult) })
  for (const name of PER_JOB_OPTIONS)
    if (name in stored) refuse('invalid-request', `a schedule has no option ${name}: each tick pushes a new job`)
  if ((options.catchUpMs ?? 0) < 0) refuse('invalid-request', `catchUpMs is 0 or more, not ${options.catchUpMs}`)
  return { schedule: canonical(typeof schedule === 'string' ? { cron: schedule } : schedule), options: stored, value }
}

/** The fields that are given, in name order, so that equal definitions have equal JSON. JSON has no infinity. */
function canonical(given: object): Readonly<Record<string, unknown>> {
  const fields = Object.entries(given).filter(([, value]) => value !== undefined && value !== null)
  const finite = fields.map(([name, value]) => [name, value === Infinity ? Number.MAX_SAFE_INTEGER : value] as const)
  return Object.fromEntries(finite.toSorted(([a], [b]) => (a < b ? -1 : 1)))
}

/** Validates at once, so that an invalid call fails even if a later one makes its write unnecessary. */
function prepareSet(host: ScheduleHost, name: string, wanted: Definition, options: CallOptions): () => Promise<void> {
  const { world, client, records } = host
  const tickAfter = tickOf(wanted.schedule as Schedule, world)
  // Never executed, but validated: what workers could not push, or this user may not, is refused now.
  const trialPush = client
    .txn()
    .if(records.schedules.when(name).missing(), records.schedules.when(name).exists())
    .do(pushOperation(host, name, { ...wanted, value: EMPTY }, 0))
    .nested()
  return async () => setSchedule(host, name, { wanted, tickAfter, trialPush }, options)
}

type PreparedSet = {
  readonly wanted: Definition
  readonly tickAfter: TickAfter
  readonly trialPush: Operation<unknown>
}

async function setSchedule(
  host: ScheduleHost,
  name: string,
  { wanted, tickAfter, trialPush }: PreparedSet,
  options: CallOptions,
): Promise<void> {
  const { client, time, records } = host
  const deadline = new Deadline(host.transactions, options)
  await time.synced(options)
  const isWritten = await retryConflicts({ deadline, action: () => `set the schedule ${name}` }, async () => {
    const entry = await records.schedules.get(name, deadline.limit(options))
    const before = entry && recordIn(records, entry)
    const nextMs = nextTickOf(wanted, tickAfter, before, time.wallMs())
    const record = { ...wanted, nextMs, lastMs: before?.lastMs }
    const isSame = entry !== undefined && equalBytes(entry.bytes, encodeScheduleRecord(record))
    if (isSame && (await records.timetable.get(dueKey(nextMs, name), deadline.limit(options))) !== undefined)
      return false
    const { succeeded } = await client
      .txn()
      .if(records.schedules.when(name).unchangedSince(entry))
      .do(...writeOperations(records, name, record, before?.nextMs), trialPush)
      .commit(deadline.limit(options))
    return succeeded || CONFLICT
  })
  if (isWritten) await indexQueue(host, deadline.limit(options))
}

/** The schedule is stored even if the servers refuse this, and the queue's first push or worker repeats it. */
async function indexQueue({ pusher }: ScheduleHost, options: CallOptions): Promise<void> {
  try {
    await pusher.index(options)
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
  }
}

/** A schedule with the same times keeps its next tick, even an overdue one. Any other starts now. */
function nextTickOf(
  wanted: Definition,
  tickAfter: TickAfter,
  before: ScheduleRecord | undefined,
  nowMs: number,
): number {
  if (before === undefined) return tickAfter(nowMs) ?? noTick()
  const hasSameTimes = JSON.stringify(before.schedule) === JSON.stringify(wanted.schedule)
  // A worker whose clock was far ahead must not stall the schedule.
  const isPlausible = before.nextMs <= (tickAfter(nowMs + LATE_MS) ?? 0)
  if (hasSameTimes && isPlausible) return before.nextMs
  // A worker whose clock is a little ahead may have fired a tick that both schedules have.
  const lastMs = before.lastMs ?? 0
  return tickAfter(lastMs <= nowMs + LATE_MS ? Math.max(nowMs, lastMs) : nowMs) ?? noTick()
}

export function noTick(): never {
  refuse('invalid-request', 'the schedule has no further tick')
}

async function deleteSchedule(
  { client, records, transactions }: ScheduleHost,
  name: string,
  options?: CallOptions,
): Promise<boolean> {
  const { schedules, timetable } = records
  const deadline = new Deadline(transactions, options)
  return retryConflicts({ deadline, action: () => `delete the schedule ${name}` }, async () => {
    const entry = await schedules.get(name, deadline.limit(options))
    if (entry === undefined) return false
    const { succeeded } = await client
      .txn()
      .if(schedules.when(name).unchangedSince(entry))
      .do(schedules.op.delete(name), timetable.op.delete(dueKey(recordIn(records, entry).nextMs, name)))
      .commit(deadline.limit(options))
    return succeeded || CONFLICT
  })
}

/** Throws if the key is an application's own, which must be neither overwritten nor deleted. */
export function recordIn({ name }: Records, { key, bytes }: Entry<Uint8Array>): ScheduleRecord {
  const message = `the key ${name}/schedules/${key} has a value that is not a schedule`
  return decodeScheduleRecord(bytes) ?? refuse('invalid-request', message, 'Move that value to another key.')
}

/** The operations that write a record, and move its index entry from `beforeMs`. */
export function writeOperations(
  { schedules, timetable }: Records,
  name: string,
  record: ScheduleRecord,
  beforeMs: number | undefined,
): readonly Operation<unknown>[] {
  const hasMoved = beforeMs !== undefined && beforeMs !== record.nextMs
  return [
    schedules.op.put(name, encodeScheduleRecord(record)),
    timetable.op.put(dueKey(record.nextMs, name), ''),
    ...(hasMoved ? [timetable.op.delete(dueKey(beforeMs, name))] : []),
  ]
}

/** The operation that pushes the job for the tick at `atMs`. */
export function pushOperation(
  { pusher, records }: ScheduleHost,
  name: string,
  { value, options }: Definition,
  atMs: number,
): Operation<unknown> {
  return pusher.operation(value, { ...(options as ScheduleOptions), ...tickOptions(records, name, atMs) })
}

function describe<T>(entry: Entry<Uint8Array>, codec: Codec<T>): StoredSchedule<T> | undefined {
  const record = decodeScheduleRecord(entry.bytes)
  if (record === undefined) return undefined
  return {
    name: entry.key,
    schedule: record.schedule as StoredSchedule<T>['schedule'],
    get value() {
      return decodeValue(codec, entry.keyBytes, entry.modRevision, record.value)
    },
    options: record.options,
    lastMs: record.lastMs,
    nextMs: record.nextMs,
  }
}
