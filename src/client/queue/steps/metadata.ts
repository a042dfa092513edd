/** The fields that steps add to a job's metadata, `about/ID`. */

export type StepKind = 'step' | 'sleep' | 'waitFor' | 'map' | 'race' | 'all'

export type RunMetadata = {
  readonly run?: string
  /** Why the job was last delayed. It is current only while the job is delayed. */
  readonly suspension?: Suspension
  /** The job whose `map` has pushed this one. */
  readonly parent?: { readonly queue: string; readonly id: string }
  /** How long the handler may await something other than a step before the run is suspended. */
  readonly lingerMs?: number
  /** Asks the worker to cancel this run. If it `wasActive`, a body may still be running elsewhere. */
  readonly cancellation?: { readonly run: string; readonly wasActive: boolean }
  /** Since when workers have found no header. */
  readonly headerMissingMs?: number
}

type Suspension = {
  /** Whether the run is in `waitFor` or `map`, so that `op.wake` applies. */
  readonly isWakeable: boolean
  /** The earliest sleep or backoff, which `promote` ends. */
  readonly timer?: { readonly name: string; readonly untilMs: number }
  readonly isPromoted?: boolean
  /** When it ends by itself. Missing before 0.11.0. */
  readonly dueMs?: number
  /** For listings. Missing before 0.10.0. */
  readonly waitsFor?: readonly { readonly name: string; readonly kind: StepKind }[]
  /** How many suspensions in a row have found that what their checks had read has changed. */
  readonly conflicts?: number
}
