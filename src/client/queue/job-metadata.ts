/**
 * A job's metadata, `about/ID`, and its transitions. All are pure: they return the value to write.
 *
 * Each claim rewrites the key, so that its version counts even the attempts that crash their worker. Any other write
 * bumps the version too, and `writes` makes up for that. Only `withAttempts` computes it.
 */
import { DEFAULT_ATTEMPTS } from '../../platform/base/index.ts'
import { DEFAULT_NAMES, type JobDefaults } from '../../protocol/wire/index.ts'
import type { RunMetadata } from './steps/metadata.ts'

/** A job's metadata, stored under `about/ID`. */
export type JobMetadata = RunMetadata & {
  readonly attempts: number
  /** The retry backoff after the job's first failure, and its multiplier for each further one. */
  readonly backoffMs: number
  readonly backoffFactor: number
  /** How many writes of the job's metadata key were not attempts. The attempt count is the key's version minus this. */
  readonly writes: number
  /** The cap on the backoff, and the fraction of it that may be drawn off. */
  readonly maxBackoffMs?: number
  readonly jitter?: number
  readonly timeLimitMs?: number
  /** The priority of a job whose id does not encode it. Servers order it by this and by `front`. */
  readonly priority?: number
  readonly front?: boolean
  /** The push time, if the id does not have it. */
  readonly pushedMs?: number
  /** What its idempotency keys derive from, unless that is its id (`job-nonce.ts`). */
  readonly nonce?: string
  /** Whether the push had no option but its id, so that the job is prefetched like one without metadata. */
  readonly isPlain?: boolean
  readonly group?: string
  /** Whether the job has a slot of its group. Servers set it at the first claim. */
  readonly slot?: boolean
  /** The options that the push did not give. Servers replace them with the queue's defaults at the first claim. */
  readonly fromDefaults?: readonly string[]
  /** How long the job's result is kept, such as `1h`. */
  readonly keepResult?: string
  /** Whether its worker should expect a follow-up (`state/claimed.ts`). */
  readonly afterActive?: boolean
  /** Whether it is a tick that may run beside earlier ones of its schedule. */
  readonly mayOverlap?: boolean
  /** The job's earliest start time, if any. */
  readonly atMs?: number
  /** The last attempt's error, and its time by the worker's clock. */
  readonly error?: string
  readonly failedMs?: number
  /** More about the failure at its own `failedMs` (`job-failure.ts`). */
  readonly trace?: Partial<Record<'failedMs' | 'attempt' | 'worker' | 'stack' | 'cause', unknown>>
  /** How often the job was requeued, without counting an attempt, because its worker stopped. */
  readonly interruptions?: number
  /** How many attempts that lose their worker do not count. With it, `failures` counts the attempts that failed. */
  readonly maxStalls?: number
  readonly failures?: number
}

/** The metadata of a job pushed without options. */
export const DEFAULT_METADATA: JobMetadata = {
  attempts: DEFAULT_ATTEMPTS,
  backoffMs: 1_000,
  backoffFactor: 2,
  writes: 0,
}

/** The same in a queue with these default options. */
export function plainMetadata(defaults: JobDefaults | undefined): JobMetadata {
  return defaults === undefined ? DEFAULT_METADATA : ({ ...DEFAULT_METADATA, ...defaults } as JobMetadata)
}

/** A dead-lettered job's metadata, enough to retry it, plus its attempt count. */
export type DeadJobMetadata = JobMetadata & { readonly tries: number }

/** The key `about/ID` as it was read. */
export type StoredMetadata = { readonly version: number; readonly value: JobMetadata }

/** The options of a push that say how a job is retried. A push stores them as they are. */
export const RETRY_OPTIONS = [
  'attempts',
  'backoffMs',
  'backoffFactor',
  'maxStalls',
  'maxBackoffMs',
  'jitter',
  'timeLimitMs',
] as const
export type AttemptOptions = Partial<Pick<JobMetadata, (typeof RETRY_OPTIONS)[number]>>

/** What a dead job keeps when it is retried. */
const LASTING = [
  ...RETRY_OPTIONS,
  'priority',
  'group',
  'pushedMs',
  'nonce',
  'keepResult',
  'afterActive',
  'run',
  'parent',
] as const

/** The number of attempts so far. */
export const attemptsOf = ({ version, value }: StoredMetadata): number => version - value.writes

/**
 * How many attempts before this one lost their worker, and do not count. A lost worker writes nothing, so they are those
 * that did not fail.
 */
export function freeStallsOf({ maxStalls = 0, failures = 0 }: JobMetadata, attempt: number): number {
  return Math.max(0, Math.min(maxStalls, attempt - 1 - failures))
}

/**
 * Whether a job's key was created by its push, so that its create revision dates the push. A delay or a retry creates it
 * again.
 */
export const hasFirstKey = (metadata: JobMetadata | undefined): boolean =>
  (metadata?.atMs ?? metadata?.error) === undefined

/** The value to write over `version` of the key, which is 0 if it is missing, so that it counts `attempts`. */
export function withAttempts(metadata: JobMetadata, version: number, attempts: number): JobMetadata {
  return { ...metadata, writes: version + 1 - attempts }
}

/** A new job's metadata. `place` has the fields beside its retry options. */
export function pushed(options: AttemptOptions, place: Partial<JobMetadata>): JobMetadata {
  const given = RETRY_OPTIONS.filter((name) => typeof options[name] === 'number')
  const fromDefaults = DEFAULT_NAMES.filter((name) => !given.includes(name))
  const retries = Object.fromEntries(given.map((name) => [name, options[name]]))
  return withAttempts(
    { ...DEFAULT_METADATA, ...retries, ...place, ...(fromDefaults.length > 0 && { fromDefaults }) },
    0,
    0,
  )
}

/** The job waits until `atMs` after an attempt, and then joins the back. */
export function delayedUntil(
  { front: _front, suspension: _suspension, headerMissingMs: _missingMs, ...metadata }: JobMetadata,
  atMs: number,
): JobMetadata {
  return { ...metadata, atMs }
}

/** The running attempt counts. `stored` is undefined for a plain job, whose first claim has written nothing. */
export function failed(metadata: JobMetadata, stored: StoredMetadata | undefined): JobMetadata {
  return withAttempts(metadata, stored?.version ?? 0, stored === undefined ? 1 : attemptsOf(stored))
}

/** The running attempt does not count. */
export function requeued(metadata: JobMetadata, stored: StoredMetadata | undefined): JobMetadata {
  return withAttempts(metadata, stored?.version ?? 0, stored === undefined ? 0 : attemptsOf(stored) - 1)
}

/** A delayed job becomes ready. With its start time, the next claim would delay it again. */
export function promoted(stored: StoredMetadata): JobMetadata {
  const { atMs: _atMs, ...metadata } = stored.value
  if (metadata.suspension !== undefined) metadata.suspension = { ...metadata.suspension, isPromoted: true }
  return withAttempts(metadata, stored.version, attemptsOf(stored))
}

/** A step has finished, so the running attempt counts as the first. Undefined if it does already. */
export function progressed(stored: StoredMetadata | undefined): JobMetadata | undefined {
  if (stored === undefined) return undefined
  const { failures: _failures, interruptions, ...metadata } = stored.value
  return attemptsOf(stored) === 1 && interruptions === undefined ? undefined : withAttempts(metadata, stored.version, 1)
}

/** The run has reached a wait, so its earlier attempts no longer count: a poll may lose many workers over months. */
export function suspended(
  { failures: _failures, interruptions: _interruptions, ...metadata }: JobMetadata,
  version: number,
): JobMetadata {
  return withAttempts(metadata, version, 0)
}

/** The job starts again at `atMs` without its run, and without the mark by which that would be found. */
export function continued(
  { run: _run, pushedMs, slot, ...metadata }: JobMetadata,
  version: number,
  atMs: number,
  nonce: string,
): JobMetadata {
  const kept = {
    nonce,
    ...(pushedMs !== undefined && { pushedMs: Math.floor(pushedMs) }),
    ...(slot !== undefined && { slot }),
  }
  return replaced({ ...revived({ ...metadata, tries: 0 }), ...kept }, version, atMs)
}

/** Another job takes over the key, and waits until `atMs`. */
export function replaced(metadata: JobMetadata, version: number, atMs: number): JobMetadata {
  return withAttempts({ ...metadata, atMs }, version, 0)
}

/** The value that has waited behind an active job takes over the key, with that job's options and no attempts. */
export function inherited(
  { run: _run, ...metadata }: JobMetadata,
  version: number,
  pushedMs: number,
  nonce: string,
): JobMetadata {
  return withAttempts({ ...revived({ ...metadata, tries: 0 }), pushedMs, nonce, afterActive: true }, version, 0)
}

/** A dead job starts afresh. Without its record, it gets one attempt. */
export function revived(dead: DeadJobMetadata | undefined): JobMetadata {
  const kept = Object.fromEntries(LASTING.flatMap((name) => (dead?.[name] === undefined ? [] : [[name, dead[name]]])))
  return withAttempts({ attempts: 1, backoffMs: 0, backoffFactor: 1, writes: 0, ...kept }, 0, 0)
}
