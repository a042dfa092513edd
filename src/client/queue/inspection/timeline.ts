/** A run's steps as `get` reports them, and the compact form in which `keepDone` retains them. All of it is pure. */
import { utf8 } from '../../../platform/base/index.ts'
import type { JobFailure } from '../job-failure.ts'
import type { StepRecord } from '../steps/format.ts'
import type { RunMetadata } from '../steps/metadata.ts'

/** One step on a job's timeline. Times are Unix milliseconds. */
export type StepStatus = {
  /** The step's name. */
  readonly name: string
  /** The method that the handler has called. */
  readonly kind: 'step' | 'sleep' | 'waitFor' | 'map' | 'race' | 'all'
  /** A step is listed as `running` after a second. It is `interrupted` if its worker is lost, or its job or branch ends first. */
  readonly state: 'running' | 'waiting' | 'retrying' | 'completed' | 'timed-out' | 'failed' | 'interrupted'
  /** When its first attempt started. */
  readonly startedMs: number
  /** When it completed, timed out or failed. */
  readonly endedMs?: number
  /** When a sleep ends, or a `waitFor` times out. */
  readonly deadlineMs?: number
  /** When a `retrying` step runs again. */
  readonly retryMs?: number
  /** How many attempts have started, not counting those of lost workers. */
  readonly attempts: number
  /** The last three failed attempts, oldest first. */
  readonly failures: readonly JobFailure[]
  /** The jobs of a `map`. */
  readonly children?: {
    /** Their queue's name. */
    readonly queue: string
    /** A child's id is this prefix and its index, from 0. */
    readonly prefix: string
    /** Their number. */
    readonly count: number
    /** How many of them ended with an error. Absent until all have ended. */
    readonly failed?: number
  }
  /** The branch that has won a `race`, or failed an `all`. */
  readonly winner?: string
  /** The key of the event that a `timed-out` wait has ignored, because it was written after the deadline. */
  readonly ignoredKey?: string
  /** The step's result, until its job completes. */
  readonly result?: unknown
}

/** An unfinished job that has begun its steps. */
export type RunStatus = {
  /** The first three calls for which it is suspended. Empty unless its state is `delayed`. A `step` awaits its retry. */
  readonly waitsFor: readonly Pick<StepStatus, 'name' | 'kind'>[]
}

/** What `get` reports about durable steps. Listings have only `run` and `parent`. */
export type JobTimeline = {
  /** Present if the job has begun its steps, and has not completed. */
  readonly run?: RunStatus
  /** The job's steps, in the order in which they started. Absent if it has called none. */
  readonly steps?: readonly StepStatus[]
  /** How many steps of a completed job did not fit the 512 KiB that are retained. */
  readonly omittedSteps?: number
  /** The job whose `map` has pushed this one. */
  readonly parent?: {
    /** Its queue's name. */
    readonly queue: string
    /** Its id. */
    readonly id: string
  }
}

/** A `StepStatus` without its result. `offsetMs` is its start after that of the step before it. */
type RetainedStep = readonly [name: string, offsetMs: number, durationMs: number | null, unusual?: Partial<StepStatus>]
export type RetainedTimeline = { readonly steps?: readonly RetainedStep[]; readonly omittedSteps?: number }

/** They share a request of 1.5 MiB with the job's value, its result and the application's writes. */
const MAX_RETAINED_BYTES = 524_288
/** The fields that a retained step leaves out. */
const USUAL = { kind: 'step', state: 'completed', attempts: 1, failures: [] } as const

type JobPhase = 'active' | 'waiting' | 'delayed' | 'dead' | 'done'

/** The field `run` of a delayed job. A worker of 0.9.0 has not listed what it waits for. */
export function suspensionIn(metadata: RunMetadata | undefined): Pick<JobTimeline, 'run'> {
  return metadata?.run === undefined ? {} : { run: { waitsFor: metadata.suspension?.waitsFor ?? [] } }
}

export function timelineOf(records: Iterable<readonly [string, StepRecord]>, job: JobPhase): readonly StepStatus[] {
  const orderOf = ({ order }: StepRecord): number => order ?? Number.MAX_SAFE_INTEGER
  const started = [...records].filter(([, { isReset }]) => isReset !== true)
  const lost = new Set(started.flatMap(([, { order, interrupted = [] }]) => (order === undefined ? [] : interrupted)))
  return started
    .sort(([, a], [, b]) => a.startedMs - b.startedMs || orderOf(a) - orderOf(b))
    .map(([name, record]) => stepOf(name, record, lost.has(name) ? 'done' : job))
}

function stepOf(name: string, record: StepRecord, job: JobPhase): StepStatus {
  const { kind, state, endedMs, deadlineMs, retryMs, failedAttempts = 0, failures = [], children, winner } = record
  // An unfinished map has its children's outcomes so far.
  const result = state === 'completed' ? record.result : undefined
  const isInterrupted = state === 'running' ? job !== 'active' : isPending(record) && (job === 'done' || job === 'dead')
  const isLastAttemptFailed = state === 'retrying' || state === 'failed'
  return {
    name,
    kind,
    state: isInterrupted ? 'interrupted' : state,
    startedMs: Math.round(record.startedMs),
    ...(endedMs !== undefined && { endedMs: Math.round(endedMs) }),
    ...(deadlineMs !== undefined && { deadlineMs: Math.round(deadlineMs) }),
    ...(retryMs !== undefined && state === 'retrying' && { retryMs: Math.round(retryMs) }),
    attempts: isLastAttemptFailed ? Math.max(1, failedAttempts) : failedAttempts + 1,
    failures,
    ...(children !== undefined && { children: childrenOf(children, result) }),
    ...(winner !== undefined && { winner }),
    ...(record.ignoredKey !== undefined && { ignoredKey: record.ignoredKey }),
    ...(result !== undefined && { result }),
  }
}

type StepChildren = NonNullable<StepStatus['children']>

function childrenOf({ queue, prefix, count }: StepChildren, outcomes: unknown): StepChildren {
  if (!Array.isArray(outcomes)) return { queue, prefix, count }
  const failed = (outcomes as readonly { readonly error?: string }[]).filter(({ error }) => error !== undefined)
  return { queue, prefix, count, failed: failed.length }
}

/** Whether the run waits for this step. */
export const isPending = ({ state }: Pick<StepStatus, 'state'>): boolean =>
  state === 'running' || state === 'waiting' || state === 'retrying'

/** The `limit` steps that explain a run best, in order: failed and unfinished ones, those with errors, and the latest. */
export function notableSteps(steps: readonly StepStatus[], limit: number): readonly StepStatus[] {
  if (steps.length <= limit) return steps
  const rankOf = (step: StepStatus): number => {
    if (step.state === 'failed' || isPending(step)) return 0
    return step.state !== 'completed' || step.attempts > 1 || (step.children?.failed ?? 0) > 0 ? 1 : 2
  }
  const chosen = new Set(
    steps
      .toReversed()
      .sort((a, b) => rankOf(a) - rankOf(b))
      .slice(0, limit),
  )
  return steps.filter((step) => chosen.has(step))
}

/** A timeline that is too large loses its stack traces, and then its least notable steps. */
export function retainTimeline(all: readonly StepStatus[]): RetainedTimeline {
  const sizeOf = (steps: readonly RetainedStep[]): number => utf8(JSON.stringify(steps)).length
  const whole = compact(all)
  if (sizeOf(whole) <= MAX_RETAINED_BYTES) return { steps: whole }
  const brief = all.map(withoutStacks)
  for (let limit = all.length; ; limit = Math.floor(limit * 0.75)) {
    const steps = compact(notableSteps(brief, limit))
    if (sizeOf(steps) <= MAX_RETAINED_BYTES)
      return { steps, ...(limit < all.length && { omittedSteps: all.length - limit }) }
  }
}

function withoutStacks(step: StepStatus): StepStatus {
  return { ...step, failures: step.failures.map(({ stack: _stack, ...failure }) => failure) }
}

function compact(steps: readonly StepStatus[]): readonly RetainedStep[] {
  const usual: Readonly<Record<string, unknown>> = USUAL
  return steps.map(({ name, startedMs, endedMs, result: _result, ...rest }, i) => {
    const offsetMs = startedMs - (steps[i - 1]?.startedMs ?? 0)
    const durationMs = endedMs === undefined ? null : endedMs - startedMs
    const unusual = Object.entries(rest).filter(([field, value]) =>
      field === 'failures' ? rest.failures.length > 0 : value !== usual[field],
    )
    return unusual.length === 0
      ? [name, offsetMs, durationMs]
      : [name, offsetMs, durationMs, Object.fromEntries(unusual)]
  })
}

export function expandTimeline({ steps: retained, omittedSteps }: RetainedTimeline): JobTimeline {
  if (retained === undefined) return {}
  const steps: StepStatus[] = []
  let startedMs = 0
  for (const [name, offsetMs, durationMs, unusual] of retained) {
    startedMs += offsetMs
    steps.push({
      name,
      ...USUAL,
      startedMs,
      ...(durationMs !== null && { endedMs: startedMs + durationMs }),
      ...unusual,
    })
  }
  return { steps, ...(omittedSteps !== undefined && { omittedSteps }) }
}
