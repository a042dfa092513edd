/** The state of client-side dispatch: the cached list of free jobs. */

export type FreeList = {
  /** Ids of the jobs to try to claim, in order. */
  free: Set<string>
  /** Jobs that an in-flight transaction may claim. */
  readonly asked: Set<string>
  /** Jobs that this client has claimed since the last read of the free jobs began. */
  readonly recent: Set<string>
  /** The background refresh of the list of free jobs, if one is running. */
  reading: Promise<void> | undefined
  /** The monotonic time and the revision at which the free jobs were last read. */
  readMs: number
  revision: number
  /** The mod revision of the queue's settings key when the free jobs were last read. */
  setAt: number
  /** When the next full read of the queue is due, and the job id from which partial reads start until then. */
  readonly whole: { againMs: number; first: string }
  /** The number of claimed jobs, and of other clients claiming jobs, seen at the last read of the queue. */
  claims: number
  competitors: number
  /** Wall-clock time at which the next delayed job is due. */
  nextDueMs: number | undefined
  /** Maximum jitter before re-reading a changed queue. It grows with the number of waiting clients. */
  jitterMs: number
}

export function createFreeList(): FreeList {
  return {
    free: new Set(),
    asked: new Set(),
    recent: new Set(),
    reading: undefined,
    readMs: 0,
    revision: 0,
    setAt: 0,
    whole: { againMs: 0, first: '' },
    claims: 0,
    competitors: 0,
    nextDueMs: undefined,
    jitterMs: 0,
  }
}
