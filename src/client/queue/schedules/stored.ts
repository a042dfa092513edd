/**
 * The writes of stored schedules. Any worker of the queue fires them (`scheduler.ts`).
 *
 * Every write is a compare-and-swap on the schedule's record, and moves its entry in the index `timetable/` in the same
 * transaction. No job carries the chain of ticks, so no failure, `cancel` or `purge` can end it.
 */
import { EMPTY, equalBytes, refuse, SkeinError, type Warn } from '../../../platform/base/index.ts'
import { decodeScheduleRecord, encodeScheduleRecord, type ScheduleRecord } from '../../../protocol/wire/index.ts'
import { encodeValue, type Codec } from '../../base/codec.ts'
import type { Entry } from '../../keys/entry.ts'
import { inMilliseconds, inOneUnit } from '../../base/durations.ts'
import type { Comparison, Operation } from '../../keys/transaction.ts'
import type { ClusterTime } from '../../primitives/cluster-time.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import type { ClientEnvironment } from '../../base/wait-scope.ts'
import { encodeWritableName } from '../../base/well-formed-names.ts'
import { dueKey, keyIn, type Records } from '../key-layout.ts'
import { checkBoolean, MAY_OVERLAP } from '../producer/push-options.ts'
import { CONFLICT, retryConflicts } from '../../keys/conflicts.ts'
import { Deadline, type DeadlineHost } from '../../keys/deadline.ts'
import type { Pusher } from '../producer/push.ts'
import type { DeclaredSchedule, ScheduleOptions } from './schedule-types.ts'
import { LATE_MS, refuseAbbreviation, tickOf, tickOptions, type Schedule, type TickAfter } from './schedule.ts'

export type ScheduleHost = {
  /** Its wall clock is the cluster time. */
  readonly world: ClientEnvironment
  readonly client: StoreCalls
  readonly time: ClusterTime
  readonly records: Records
  readonly pusher: Pusher
  readonly transactions: DeadlineHost
  readonly warnSparingly: Warn
}

export type Definition = Pick<ScheduleRecord, 'schedule' | 'options' | 'value'>

/** A tick writes the value twice in one request: to the job, and to the record. */
const MAX_VALUE_BYTES = 262_144
const PER_JOB_OPTIONS = ['id', 'at', 'delayMs', 'replace'] as const

function checkName(name: unknown): void {
  if (typeof name !== 'string' || name === '') refuse('invalid-request', 'the name of a schedule is a non-empty string')
  encodeWritableName('the name of the schedule', name)
}

function definitionOf(schedule: Schedule, value: Uint8Array, options: ScheduleOptions): Definition {
  if (typeof schedule !== 'string' && (typeof schedule !== 'object' || (schedule as unknown) === null)) {
    const message = 'a stored schedule is a cron expression, { cron, zone } or { everyMs }'
    refuse('invalid-request', message)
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
  checkBoolean('overlap', options.overlap)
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
export function prepareSet<T>(
  host: ScheduleHost,
  codec: Codec<T>,
  name: string,
  { schedule, value, options = {} }: DeclaredSchedule<T>,
): PreparedSet {
  const { world, client, records } = host
  checkName(name)
  const bytes = encodeValue(codec, keyIn(records.schedules, name), value)
  const wanted = definitionOf(inMilliseconds(schedule, ['every']), bytes, inMilliseconds(options))
  const tickAfter = tickOf(wanted.schedule as Schedule, world)
  refuseAbbreviation(wanted.schedule as Schedule)
  // Never executed, but validated: what workers could not push, or this user may not, is refused now.
  const trialPush = client
    .txn()
    .if(records.schedules.when(name).missing(), records.schedules.when(name).exists())
    .do(pushOperation(host, name, { ...wanted, value: EMPTY }, 0))
    .nested()
  return { wanted, tickAfter, trialPush }
}

export type PreparedSet = {
  readonly wanted: Definition
  readonly tickAfter: TickAfter
  readonly trialPush: Operation<unknown>
}

/** One attempt to change a schedule. It is a conflict unless the `guards` hold. */
export type ScheduleAttempt = { readonly guards: readonly Comparison[]; readonly limits: () => CallOptions }

export async function setSchedule(
  host: ScheduleHost,
  name: string,
  prepared: PreparedSet,
  options: CallOptions,
): Promise<void> {
  const deadline = new Deadline(host.transactions, options)
  const attempt = { guards: [], limits: () => deadline.limit(options) }
  await host.time.synced(options)
  const isWritten = await retryConflicts({ deadline, action: () => `set the schedule ${name}` }, async () =>
    trySet(host, name, prepared, attempt),
  )
  if (isWritten) await indexQueue(host, attempt.limits())
}

/** Resolves with whether it had to write. */
export async function trySet(
  { client, time, records }: ScheduleHost,
  name: string,
  { wanted, tickAfter, trialPush }: PreparedSet,
  { guards, limits }: ScheduleAttempt,
): Promise<boolean | typeof CONFLICT> {
  const entry = await records.schedules.get(name, limits())
  const before = entry && recordIn(records, entry)
  const nextMs = nextTickOf(wanted, tickAfter, before, time.wallMs())
  const record = { ...wanted, nextMs, lastMs: before?.lastMs, skippedTicks: before?.skippedTicks }
  const isSame = entry !== undefined && equalBytes(entry.bytes, encodeScheduleRecord(record))
  if (isSame && (await records.timetable.get(dueKey(nextMs, name), limits())) !== undefined) return false
  const { succeeded } = await client
    .txn()
    .if(records.schedules.when(name).unchangedSince(entry), ...guards)
    .do(...writeOperations(records, name, record, before?.nextMs), trialPush)
    .commit(limits())
  return succeeded || CONFLICT
}

/** The schedule is stored even if the servers refuse this, and the queue's first push or worker repeats it. */
export async function indexQueue({ pusher }: ScheduleHost, options: CallOptions): Promise<void> {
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

export async function deleteSchedule(host: ScheduleHost, name: string, options: CallOptions = {}): Promise<boolean> {
  const deadline = new Deadline(host.transactions, options)
  const attempt = { guards: [], limits: () => deadline.limit(options) }
  return retryConflicts({ deadline, action: () => `delete the schedule ${name}` }, async () => {
    const entry = await host.records.schedules.get(name, attempt.limits())
    return entry !== undefined && tryDelete(host, entry, attempt)
  })
}

export async function tryDelete(
  { client, records }: ScheduleHost,
  entry: Entry<Uint8Array>,
  { guards, limits }: ScheduleAttempt,
): Promise<true | typeof CONFLICT> {
  const { schedules, timetable } = records
  const name = entry.key
  const { succeeded } = await client
    .txn()
    .if(schedules.when(name).unchangedSince(entry), ...guards)
    .do(schedules.op.delete(name), timetable.op.delete(dueKey(recordIn(records, entry).nextMs, name)))
    .commit(limits())
  return succeeded || CONFLICT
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
  const given = options as ScheduleOptions
  return pusher.operation(value, {
    ...given,
    ...tickOptions(records, name, atMs),
    [MAY_OVERLAP]: given.overlap === true,
  })
}
