/**
 * What is stored of a run, which is a job that has called a step. All values are JSON, below `QUEUE/`:
 *
 *   about/ID        `RunMetadata`. Its `run` names the other keys, so a later job with this id inherits nothing
 *   steps/RUN/NAME  a `StepRecord`
 *   workflows/RUN   the `RunHeader`. It sorts last, so an undo restores it last, and no run resumes without it
 *
 * Every checkpoint compares the claim and the header. So deleting them with the job cancels an active run.
 */
import { crc32, toHex, utf8 } from '../../../platform/base/index.ts'
import { jsonObjectIn } from '../../../protocol/wire/index.ts'
import type { JobFailure } from '../job-failure.ts'
import type { StepKind } from './metadata.ts'

export type RunHeader = {
  readonly id: string
  /** The job's push time, marked by `markPushTime`. */
  readonly pushedMs: number
  /** The job's nonce, with which its idempotency keys start. Without it, they start with the run's name. */
  readonly keyPrefix?: string
  /** The queues in which the run has pushed children. Their ids start with `childPrefix(run)`. */
  readonly childQueues?: readonly string[]
  /** The job is gone. Its header stays until its descendants are too. */
  readonly isCancelled?: boolean
}

export type { StepKind }

/** The record of `job.race` or `job.all` is their decision. */
export const isDecision = ({ kind }: { readonly kind: StepKind }): boolean => kind === 'race' || kind === 'all'

/** The name of each `job.race` or `job.all`, and the key of its branch, outermost first. */
export type EnclosingBranches = readonly (readonly [call: string, key: string])[]

export type StepRecord = {
  readonly kind: StepKind
  /** A step is stored as `running` only once it has taken a second, and stays so if its worker is lost. */
  readonly state: 'running' | 'waiting' | 'retrying' | 'completed' | 'timed-out' | 'failed'
  /**
   * The position among the run's outcomes. No worker changes a record that has one. A `failed` step gets it only once the
   * handler has continued, and otherwise starts afresh after `dead.retry`. That of an inserted step is a fraction.
   */
  readonly order?: number
  /** The branches around the call. */
  readonly branch?: EnclosingBranches
  readonly startedMs: number
  readonly endedMs?: number
  /** When a prompt worker would have had this outcome, if that is earlier (`event-clock.ts`). */
  readonly eventMs?: number
  /** When a sleep ends, or a `waitFor` times out. */
  readonly deadlineMs?: number
  /** Whether the idempotency key of an unfinished step has the header's prefix, which a worker before 0.11.0 ignores. */
  readonly hasKeyPrefix?: boolean
  /** When the backoff of a `retrying` step ends. */
  readonly retryMs?: number
  /** How many attempts have thrown, and the last `MAX_KEPT_FAILURES` of them, oldest first. */
  readonly failedAttempts?: number
  readonly failures?: readonly JobFailure[]
  /** The ids of a map's children are `prefix` and an index below `count`. The first `pushed` have been pushed. */
  readonly children?: {
    readonly queue: string
    readonly prefix: string
    readonly count: number
    readonly pushed: number
    /** The checksum of their values. */
    readonly digest?: number
    /** When their outcomes so far were last copied to `result`. */
    readonly savedMs?: number
  }
  readonly result?: unknown
  /** Whether writes have committed with the outcome of a `waitFor`, which may have consumed its event. */
  readonly hasWritten?: boolean
  /** The key of an event that a `waitFor` has found after its deadline. */
  readonly ignoredKey?: string
  /** The branch that has ended a `race` or an `all`, and the unfinished calls of the others. */
  readonly winner?: string
  readonly interrupted?: readonly string[]
  /** The other calls that were unfinished at this outcome, unless an earlier one lists them. */
  readonly concurrent?: readonly string[]
  /** The stored steps that a replay has given up waiting for. */
  readonly passed?: readonly string[]
  /** The unfinished steps that the handler had left out when this one started, and that count as removed. */
  readonly overtaken?: readonly string[]
  /** Its former name, which its idempotency key keeps. */
  readonly was?: string
  /** Whether it has `failed` because its job was cancelled. */
  readonly isCancelled?: boolean
  /** Whether it first started before the end of a replay, as a step does that a deploy has added. */
  readonly isInserted?: boolean
  /** How often `dead.retry` has reset the step. With `isReset`, it has not started since. */
  readonly generation?: number
  readonly isReset?: boolean
  /** The outcome that a reset wait has again, without a check, because it `hasWritten`. */
  readonly kept?: Pick<StepRecord, 'state' | 'result'> & { readonly eventMs: number }
}

export const MAX_KEPT_FAILURES = 3
export const RUN_RANDOM_BYTES = 12

/** What the names of all runs with this job id start with. */
export const runPrefix = (id: string): string => (crc32(utf8(id)) >>> 0).toString(16).padStart(8, '0')

export const runName = (id: string, random: Uint8Array): string => runPrefix(id) + toHex(random)

/** An application may have keys of its own in `steps/` and `workflows/`. */
export const isRunName = (name: unknown): name is string => typeof name === 'string' && /^[0-9a-f]{32}$/.test(name)

/** The run that a value of `about/` or `why/` names. */
export function runNamedBy(metadata: Uint8Array | undefined): string | undefined {
  const run = metadata && jsonObjectIn(metadata)?.['run']
  return isRunName(run) ? run : undefined
}

/** A key of `steps/`, or without `name` the prefix of the run's keys there. */
export const stepKey = (run: string, name = ''): string => `${run}/${name}`

/** Names a step in its idempotency key and its children's ids, which a reset must not reuse. */
export const stepLabel = (name: string, generation?: number): string =>
  encodeURIComponent(name) + (generation === undefined ? '' : `@${generation}`)

/** What the ids of one map's children start with, or without `name` those of all the run's children. */
export const childPrefix = (run: string, name?: string, generation?: number): string =>
  name === undefined ? `${run}:` : `${run}:${stepLabel(name, generation)}:`

/**
 * `dead.retry` of a client before 0.9.0 drops `run` but keeps `pushedMs`, by which the header is found again. Two jobs can
 * share a push time, so a run adds a random fraction, which no push has. `Math.floor` restores the time.
 */
export const markPushTime = (pushedMs: number, fraction: number): number =>
  Math.floor(pushedMs) + 0.001 + 0.998 * fraction

export const isMarkedPushTime = (pushedMs: number | undefined): boolean =>
  typeof pushedMs === 'number' && !Number.isInteger(pushedMs)
