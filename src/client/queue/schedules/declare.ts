/**
 * `schedules.declare`. The declaration says which schedules belong to the application's code. It has a key of its own,
 * because workers of 0.10.0 erase unknown fields of a schedule's record.
 *
 * A call first adds its schedules to the declaration, then changes them, and at last drops the old ones from it. So after
 * a crash the next call still knows what to delete. Each change is guarded by the declaration, so an older release that
 * starts at the same time brings nothing back.
 */
import { concatBytes, crc32, refuse, unknownOption, utf8 } from '../../../platform/base/index.ts'
import { jsonObjectIn } from '../../../protocol/wire/index.ts'
import type { Codec } from '../../base/codec.ts'
import { CONFLICT, retryConflicts } from '../../keys/conflicts.ts'
import { Deadline } from '../../keys/deadline.ts'
import { checkTypes, type CallOptions } from '../../rpc/index.ts'
import type { Records } from '../key-layout.ts'
import type { DeclaredSchedule, ScheduleOptions } from './schedule-types.ts'
import { indexQueue, prepareSet, recordIn, tryDelete, trySet } from './stored.ts'
import type { Definition, PreparedSet, ScheduleAttempt, ScheduleHost } from './stored.ts'

/** In `timetable/`, after the entries that workers read. */
const DECLARATION_KEY = 'declared'
const MAX_DECLARED = 1_000
const FIELDS: readonly string[] = ['schedule', 'value', 'options']
export const SCHEDULE_OPTIONS: Readonly<Record<keyof ScheduleOptions, true>> = {
  attempts: true,
  backoff: true,
  backoffMs: true,
  backoffFactor: true,
  maxBackoff: true,
  maxBackoffMs: true,
  jitter: true,
  maxStalls: true,
  timeLimit: true,
  timeLimitMs: true,
  keepResult: true,
  group: true,
  priority: true,
  front: true,
  catchUp: true,
  catchUpMs: true,
  overlap: true,
}

/** A name, and the checksum of a definition that was declared under it. */
type OwnedSchedule = readonly [name: string, checksum: number]
type Declaration = { readonly version: number; readonly owned: readonly OwnedSchedule[] }
type Wanted = { readonly version: number; readonly schedules: ReadonlyMap<string, PreparedSet> }

const checksumOf = ({ schedule, options, value }: Definition): number =>
  crc32(concatBytes([utf8(JSON.stringify([schedule, options])), value]))

export async function declareSchedules<T>(
  host: ScheduleHost,
  codec: Codec<T>,
  declared: Readonly<Record<string, DeclaredSchedule<T>>>,
  given: CallOptions & { readonly version: number },
): Promise<void> {
  checkArguments(declared, given)
  const { version, ...options } = given
  const names = Object.keys(declared).toSorted()
  const schedules = new Map(
    names.map((name) => [name, prepareSet(host, codec, name, declared[name] as DeclaredSchedule<T>)]),
  )
  const deadline = new Deadline(host.transactions, options)
  const limits = (): CallOptions => deadline.limit(options)
  await host.time.synced(options)
  const retrying = { deadline, action: () => `declare the schedules of the queue ${host.records.name}` }
  await retryConflicts(retrying, async () => tryDeclare(host, { version, schedules }, limits))
}

function checkArguments(declared: unknown, given: unknown): void {
  const isObject = (value: unknown): value is object => Object.prototype.toString.call(value) === '[object Object]'
  const usage =
    "schedules.declare takes schedules by name, as in { digest: { schedule: '0 9 * * *', value } }, and { version }"
  // An empty set deletes every declared schedule, so a Map or a promise must not pass for one.
  if (!isObject(declared) || !isObject(given)) refuse('invalid-request', usage)
  const { version } = given as { readonly version?: unknown }
  if (!Number.isSafeInteger(version) || (version as number) < 0)
    refuse('invalid-request', `schedules.declare needs a version, a whole number from 0, not ${String(version)}`)
  if (Object.keys(declared).length > MAX_DECLARED)
    refuse(
      'invalid-request',
      `schedules.declare takes at most ${MAX_DECLARED} schedules`,
      'Use schedules.set for those of users.',
    )
  const problems = [unknownOption('schedules.declare', given, ['version', 'timeoutMs', 'signal'])]
  for (const [name, one] of Object.entries(declared)) {
    if (!isObject(one) || !('schedule' in one)) refuse('invalid-request', usage)
    const { options = {} } = one as DeclaredSchedule<unknown>
    if (!isObject(options)) refuse('invalid-request', usage)
    problems.push(
      unknownOption(`the schedule ${name}`, one, FIELDS),
      unknownOption(`the schedule ${name}`, options, Object.keys(SCHEDULE_OPTIONS)),
    )
    checkTypes(options)
  }
  const problem = problems.find((found) => found !== undefined)
  if (problem !== undefined) refuse('invalid-request', problem)
  checkTypes(given)
}

async function tryDeclare(
  host: ScheduleHost,
  wanted: Wanted,
  limits: () => CallOptions,
): Promise<void | typeof CONFLICT> {
  const { client, records, world } = host
  const { version, schedules } = wanted
  const entry = await records.timetable.get(DECLARATION_KEY, limits())
  const before = entry && declarationIn(records, entry.bytes)
  if (before !== undefined && before.version > version) {
    const versions = `version ${version} of the queue ${records.name}, which has version ${before.version}`
    return world.warn?.('schedules-outdated', `schedules.declare has changed nothing: it was called with ${versions}`)
  }

  let stored = { text: entry?.value, revision: entry?.modRevision ?? 0 }
  const guards = (): ScheduleAttempt['guards'] => [
    records.timetable.when(DECLARATION_KEY).modRevision.equals(stored.revision),
  ]
  const store = async (owned: readonly OwnedSchedule[]): Promise<boolean> => {
    const text = JSON.stringify({ version, owned } satisfies Declaration)
    if (text === stored.text) return true
    const put = records.timetable.op.put(DECLARATION_KEY, text)
    const { succeeded, revision } = await client
      .txn()
      .if(...guards())
      .do(put)
      .commit(limits())
    stored = { text, revision }
    return succeeded
  }
  const own = Array.from(schedules, ([name, prepared]): OwnedSchedule => [name, checksumOf(prepared.wanted)])
  const current = new Set(own.map(String))
  const earlier = (before?.owned ?? []).filter((owned) => !current.has(String(owned)))

  if (!(await store([...own, ...earlier]))) return CONFLICT
  const attempt = { guards: guards(), limits }
  // First, so that a renamed schedule never fires under both names.
  for (const name of new Set(earlier.map(([one]) => one).filter((one) => !schedules.has(one))))
    if ((await tryRemove(host, name, earlier, attempt)) === CONFLICT) return CONFLICT
  const outcomes = await Promise.all(Array.from(schedules, async ([name, one]) => trySet(host, name, one, attempt)))
  if (outcomes.includes(true)) await indexQueue(host, limits())
  if (outcomes.includes(CONFLICT)) return CONFLICT
  return (await store(own)) ? undefined : CONFLICT
}

async function tryRemove(
  host: ScheduleHost,
  name: string,
  earlier: readonly OwnedSchedule[],
  attempt: ScheduleAttempt,
): Promise<unknown> {
  const { records, world } = host
  const entry = await records.schedules.get(name, attempt.limits())
  if (entry === undefined) return undefined
  const checksum = checksumOf(recordIn(records, entry))
  if (earlier.some(([one, declared]) => one === name && declared === checksum)) return tryDelete(host, entry, attempt)
  const what = `the schedule ${name} of the queue ${records.name} is no longer declared`
  return world.warn?.('schedule-kept', `${what}, but stays, because schedules.set has changed it since`)
}

function declarationIn({ name }: Records, bytes: Uint8Array): Declaration {
  const { version, owned } = jsonObjectIn(bytes) ?? {}
  const isOwned = (item: unknown): boolean =>
    Array.isArray(item) && typeof item[0] === 'string' && typeof item[1] === 'number'
  if (typeof version === 'number' && Array.isArray(owned) && owned.every(isOwned))
    return { version, owned: owned as OwnedSchedule[] }
  const message = `the key ${name}/timetable/${DECLARATION_KEY} has a value that is not a declaration of schedules`
  return refuse('invalid-request', message, 'Move that value to another key.')
}
