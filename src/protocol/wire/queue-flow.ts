/**
 * The stored forms of a queue's flow control, which clients and servers share. All keys are under `QUEUE/`.
 *
 *   settings      its field `flow` has the default options and the limits
 *   about/ID      its field `group` names the job's group, and `slot` is set from the job's first claim
 *   groups/GROUP  a `GroupRecord`, which only servers write. Its mod revision is the group's last turn
 *
 * Any client can write these keys, so the decoders ignore a value that is not theirs.
 */
import { documentText, isWellFormedText, utf8 } from '../../platform/base/index.ts'

/** A sliding window: no `windowMs` of cluster time has more than `limit` job starts. */
export type StartRate = {
  /** The most starts in a window, retries included. */
  readonly limit: number
  /** The window's length, in milliseconds. */
  readonly windowMs: number
}

/** Limits that hold across all workers, for a queue or for each of its groups. */
export type QueueLimits = {
  /** The most jobs that are active at once. In a group, a job also counts while it waits for a retry. */
  readonly concurrency?: number | undefined
  /** The most jobs that start within a time. */
  readonly rate?: StartRate | undefined
}

/** The options of each job whose push did not give them. */
export type JobDefaults = {
  /** The maximum number of attempts before a job is dead-lettered. */
  readonly attempts?: number | undefined
  /** The retry backoff after a job's first failure, in milliseconds. */
  readonly backoffMs?: number | undefined
  /** The backoff multiplier for each further failure. */
  readonly backoffFactor?: number | undefined
  /** The time limit per attempt, in milliseconds. */
  readonly timeLimitMs?: number | undefined
}

/** A queue's default options and limits. */
export type FlowSettings = QueueLimits & {
  /** The options of each job whose push did not give them. */
  readonly defaults?: JobDefaults | undefined
  /** The limits for each group. They do not apply to jobs without a group. */
  readonly groups?: QueueLimits | undefined
}

/** Recent starts as `[time, count]`, oldest first. */
export type Starts = readonly (readonly [atMs: number, count: number])[]

/** The limits under which a group had its last turn, and its starts within their window. */
export type GroupRecord = QueueLimits & { readonly starts: Starts }

export const DEFAULT_NAMES = ['attempts', 'backoffMs', 'backoffFactor', 'timeLimitMs'] as const
export const MAX_LIMIT = 1_000_000_000
/** A year. */
export const MAX_WINDOW_MS = 31_536_000_000
/** A week. */
export const MAX_TIME_LIMIT_MS = 604_800_000
export const MAX_GROUP_BYTES = 256
/** The limit on a queue's name, a job's id and its group together, which share keys of the index. */
export const MAX_GROUPED_KEY_BYTES = 1_800
/** Servers ignore larger settings, because they send them with every `take` response. */
export const MAX_SETTINGS_BYTES = 1_024

/** The names under `groups/` of the queue's own starts, and of the turn of ungrouped jobs. No group is escaped to them. */
export const QUEUE_RATE = '%rate'
export const UNGROUPED = '%ungrouped'

const RECORD_FORMAT = 'group1'

type JsonObject = Readonly<Record<string, unknown>>

const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export const isWholeUpTo = (value: unknown, most: number): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= most

/** Parses a JSON object. Undefined for any other value. */
export function jsonObjectIn(bytes: Uint8Array): JsonObject | undefined {
  try {
    const parsed: unknown = JSON.parse(documentText(bytes))
    return isObject(parsed) ? parsed : undefined
  } catch {
    return undefined
  }
}

export function isValidDefault(name: keyof JobDefaults, value: unknown): value is number {
  if (typeof value !== 'number' || !Number.isFinite(value)) return false
  if (name === 'attempts') return isWholeUpTo(value, Number.MAX_SAFE_INTEGER)
  if (name === 'timeLimitMs') return value > 0 && value <= MAX_TIME_LIMIT_MS
  return value >= (name === 'backoffFactor' ? 1 : 0)
}

function limitsIn({ concurrency, rate }: JsonObject): QueueLimits {
  const { limit, windowMs } = isObject(rate) ? rate : ({} as JsonObject)
  return {
    ...(isWholeUpTo(concurrency, MAX_LIMIT) && { concurrency }),
    ...(isWholeUpTo(limit, MAX_LIMIT) && isWholeUpTo(windowMs, MAX_WINDOW_MS) && { rate: { limit, windowMs } }),
  }
}

/** The valid settings in the field `flow`. Undefined if there are none. */
export function flowIn(flow: unknown): FlowSettings | undefined {
  if (!isObject(flow)) return undefined
  const given = isObject(flow['defaults']) ? flow['defaults'] : {}
  const defaults = DEFAULT_NAMES.filter((name) => isValidDefault(name, given[name])).map((name) => [name, given[name]])
  const groups = isObject(flow['groups']) ? limitsIn(flow['groups']) : {}
  const valid: FlowSettings = {
    ...(defaults.length > 0 && { defaults: Object.fromEntries(defaults) as JobDefaults }),
    ...limitsIn(flow),
    ...(Object.keys(groups).length > 0 && { groups }),
  }
  return Object.keys(valid).length > 0 ? valid : undefined
}

export const hasLimits = (flow: FlowSettings | undefined): boolean =>
  (flow?.concurrency ?? flow?.rate ?? flow?.groups) !== undefined

/** The most claims that one `take` exempts from the queue's concurrency. */
export const MAX_PARKED_JOBS = 1_000

/** Prefetched jobs would use up a limit without running, and each loses an attempt if their worker is lost. */
export const allowsPrefetch = (flow: FlowSettings | undefined): boolean =>
  !hasLimits(flow) && flow?.defaults?.attempts !== 1

/** Whether this is the first attempt of a job that has metadata only for its nonce. Like a plain job, it may be prefetched. */
export const isPlainAttempt = (metadata: { isPlain?: unknown; run?: unknown }, attempt: number): boolean =>
  metadata.isPlain === true && metadata.run === undefined && attempt === 1

export function isGroupName(group: unknown): group is string {
  return typeof group === 'string' && group !== '' && isWellFormedText(group) && utf8(group).length <= MAX_GROUP_BYTES
}

/** A group's name in keys. Without slashes, its key cannot be mistaken for one of another queue. */
export const escapeGroup = (group: string): string =>
  group.replaceAll('%', '%25').replaceAll('/', '%2F').replaceAll('\0', '%00')

export const unescapeGroup = (name: string): string =>
  name.replaceAll('%00', '\0').replaceAll('%2F', '/').replaceAll('%25', '%')

/** Whether the fields of an `about/ID` key are a job's metadata, and not an application's value. */
export const isJobMetadata = (fields: JsonObject | undefined): fields is JsonObject =>
  typeof fields?.['attempts'] === 'number' && typeof fields['writes'] === 'number'

export const encodeGroupRecord = (record: GroupRecord): Uint8Array =>
  utf8(JSON.stringify({ format: RECORD_FORMAT, ...record }))

export function decodeGroupRecord(bytes: Uint8Array): GroupRecord | undefined {
  const fields = jsonObjectIn(bytes)
  if (fields?.['format'] !== RECORD_FORMAT) return undefined
  const { starts } = fields
  const isStart = (one: unknown): boolean =>
    Array.isArray(one) && isWholeUpTo(one[0], 10 ** 15) && isWholeUpTo(one[1], MAX_LIMIT)
  return Array.isArray(starts) && starts.every(isStart) ? { ...limitsIn(fields), starts: starts as Starts } : undefined
}
