/** What the dispatcher needs of server-side and of client-side dispatch. Both write the same keys, so they can share a queue. */
import type { Lease } from '../../lease-types.ts'
import type { ClaimRequest, Taken } from '../claims.ts'

/** Jobs with their own keys claimed per transaction; their values share one size-limited response. */
export const MAX_JOBS_PER_TAKE = 16

export type Demand = {
  readonly lease: Lease
  /** Unique to this request, and written into its claims. */
  readonly mark: string
  readonly most: number
  /** How many more jobs may be prefetched, if they have no metadata. */
  readonly spare: number
}

export interface ClaimSource {
  /** Resolves with false if it has just read the queue, and found no free job. */
  findJobs(): Promise<boolean>
  /** Looks for jobs in the background, for slots that claim with their completions and never call `findJobs`. */
  readAhead?(): void
  /** Builds the operations that claim jobs. Undefined if it knows of none to try. */
  request(demand: Demand): ClaimRequest<readonly Taken[]> | undefined
  /** Whether the last claim has shown that no job is free. */
  isEmpty(): boolean
  /** Resolves when a job may be free, or the signal aborts. */
  awaitJob(signal: AbortSignal, spare: number): Promise<void>
  /** Forgets which jobs are free, because this client has freed another. */
  invalidate(): void
}
