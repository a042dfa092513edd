/**
 * Per-client state for job dispatch. Skein servers assign jobs (`server-dispatch.ts`). On etcd, or before a cluster's upgrade is
 * finalized, the client reads the free jobs and claims them itself (`client-dispatch.ts`).
 */
import type { SkeinError } from '../../../platform/base/index.ts'

/** Client state for server-side job dispatch. */
export type ServerDispatchState = {
  /** Whether the last response showed that the servers can dispatch jobs. */
  isOn: boolean
  /** Whether the last response showed that the servers apply the queue's defaults and limits. */
  isControlled: boolean
  /** The servers' reason for the last fallback to client-side dispatch. */
  refusal: SkeinError | undefined
  /** Use client-side dispatch until this monotonic time. */
  notBeforeMs: number
  /** Whether the servers' last response to a job claim said that no job was free. */
  isEmpty: boolean
  /** How many more unclaimed jobs the servers' last response reported, up to a limit. */
  waiting: number
  /** How many packed jobs a worker prefetches even from a short queue, because its last ones were so quick. */
  quickJobs: number
  /** Complete jobs one per transaction until this time, because a batched completion failed. */
  aloneUntilMs: number
  /** Counts the requests for jobs, to make each request's claim marker unique. */
  asked: number
  /** Claim markers of requests with an unknown outcome, each with the time until which its claims may appear. */
  readonly lost: Map<string, number>
}

export function createServerDispatchState(): ServerDispatchState {
  return {
    isOn: false,
    isControlled: false,
    refusal: undefined,
    notBeforeMs: 0,
    isEmpty: false,
    waiting: 0,
    quickJobs: 0,
    aloneUntilMs: 0,
    asked: 0,
    lost: new Map(),
  }
}

/** Client state for client-side job dispatch: the cached list of free jobs. */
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
