/** The public types of stored schedules. */
import type { Duration } from '../../base/durations.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { PushOptions } from '../producer/push-options.ts'

/** The options of `Schedules.set`, which include those of each job. */
export type ScheduleOptions = Omit<PushOptions, 'id' | 'at' | 'delayMs' | 'delay' | 'replace'> & {
  /** Drops a tick that no worker has fired within this time, and within a minute. Default: no limit. */
  readonly catchUpMs?: number
  /** The same as a time, such as `'12h'`. */
  readonly catchUp?: Duration
  /** Pushes a job at every tick, also while the schedule's last job is unfinished. Default: false. */
  readonly overlap?: boolean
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
  /** How many ticks were skipped because the last job was unfinished. Undefined if none. */
  readonly skippedTicks?: number
}

/** One schedule of `Schedules.declare`, with the arguments of `set`. */
export type DeclaredSchedule<T> = {
  /** When it ticks. */
  readonly schedule: string | StoredSchedule<T>['schedule'] | { readonly every: Duration }
  /** The value of each job. */
  readonly value: T
  /** As for `set`. Default: none. */
  readonly options?: ScheduleOptions
}

/** The stored schedules of a queue, which its workers fire. */
export interface Schedules<T> {
  /**
   * Creates or replaces a schedule. Each tick pushes a job, unless the schedule's last job is unfinished and it has no
   * `overlap`. Writes only on a change, so every instance can call it at startup.
   *
   * ```ts
   * const reports = client.queue<{ user: string }>('reports')
   * await reports.schedules.set('digest-ada', { cron: '0 9 * * mon', zone: 'Europe/London' }, { user: 'ada' })
   * ```
   */
  set(
    name: string,
    schedule: DeclaredSchedule<T>['schedule'],
    value: T,
    options?: CallOptions & ScheduleOptions,
  ): Promise<void>
  /**
   * Sets the schedules that the application's code has for this queue, and deletes those that it has declared earlier and
   * has no more. Schedules from `set` stay. Raise `version` with each change: a lower one changes nothing, and warns.
   *
   * ```ts
   * const reports = client.queue<{ kind: string }>('reports')
   * await reports.schedules.declare({ digest: { schedule: '0 9 * * *', value: { kind: 'daily' } } }, { version: 1 })
   * ```
   */
  declare(
    schedules: Readonly<Record<string, DeclaredSchedule<T>>>,
    options: CallOptions & { readonly version: number },
  ): Promise<void>
  /** Resolves with a schedule, or with undefined if there is none. */
  get(name: string, options?: CallOptions): Promise<StoredSchedule<T> | undefined>
  /** Deletes a schedule. The jobs that it has pushed stay. Resolves with false if it does not exist. */
  delete(name: string, options?: CallOptions): Promise<boolean>
  /** Lists the schedules, in name order. */
  list(options?: CallOptions): AsyncIterable<StoredSchedule<T>>
}
